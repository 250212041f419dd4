// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
)

// acceptTunnel answers a CONNECT, and returns the client's end of the tunnel.
func acceptTunnel(w http.ResponseWriter) (*bufferedConn, error) {
	conn, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 200 Connection established\r\n\r\n") // the next read fails too
	return newBufferedConn(conn, buffers.Reader), nil
}

// splice copies in both directions, until both have ended or ctx has.
func splice(ctx context.Context, a, b net.Conn) {
	defer context.AfterFunc(ctx, func() {
		_ = a.Close() // ends both copy loops
		_ = b.Close()
	})()
	var wg sync.WaitGroup
	wg.Go(func() { copyAndCloseWrite(a, b) })
	copyAndCloseWrite(b, a)
	wg.Wait()
}

func copyAndCloseWrite(to net.Conn, from io.Reader) {
	_, _ = io.Copy(to, from) // the other side sees an end, as without a proxy
	if buffered, ok := to.(*bufferedConn); ok {
		to = buffered.Conn
	}
	if half, ok := to.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}

// tunnelContent is the protocol that a client speaks in a tunnel.
type tunnelContent int

const (
	unknownContent tunnelContent = iota
	tlsContent
	httpContent // Node's fetch also tunnels plain HTTP
)

// contentHeadBytes is how much contentOf needs.
const contentHeadBytes = 4

func contentOf(head []byte) tunnelContent {
	const tlsHandshakeRecord = 0x16
	switch {
	case head[0] == tlsHandshakeRecord:
		return tlsContent
	case slices.Contains([]string{"GET ", "HEAD", "POST", "PUT ", "PATC", "DELE", "OPTI"}, string(head)):
		return httpContent
	}
	return unknownContent
}

// bufferedConn is a connection of which something may have been read ahead.
type bufferedConn struct {
	net.Conn
	in        *bufio.Reader
	closed    chan struct{}
	closeOnce sync.Once
}

func newBufferedConn(conn net.Conn, in *bufio.Reader) *bufferedConn {
	return &bufferedConn{Conn: conn, in: in, closed: make(chan struct{})}
}

// Read goes past an empty buffer: the HTTP server's would end the CONNECT's context at any deadline or half-close.
func (c *bufferedConn) Read(p []byte) (int, error) {
	if c.in.Buffered() > 0 {
		return c.in.Read(p)
	}
	return c.Conn.Read(p)
}

func (c *bufferedConn) Close() error {
	defer c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// singleListener gives one connection to a server, and ends the server when that is closed.
type singleListener struct {
	conn       net.Conn
	closed     <-chan struct{}
	isAccepted bool
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.isAccepted {
		<-l.closed
		return nil, net.ErrClosed
	}
	l.isAccepted = true
	return l.conn, nil
}

func (l *singleListener) Close() error   { return nil }
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }
