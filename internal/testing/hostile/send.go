// SPDX-License-Identifier: Apache-2.0

package hostile

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"time"
)

// connTimeout bounds a connection. It exceeds every server's timeout for useless connections, so reaching
// it is the server's fault.
const connTimeout = 2 * time.Minute

// maxResponse is how many bytes of a response are read.
const maxResponse = 1 << 20

// Send opens a connection, sends the stream and returns what came back until the other side closed. A
// connection that is cut is no error; one that is still there after two minutes is.
func Send(ctx context.Context, addr string, conf *tls.Config, s Stream) (answer []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, connTimeout)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("hostile: %w", err)
	}
	defer func() { _ = c.Close() }() // what comes of it does not matter
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return nil, fmt.Errorf("hostile: %w", err)
	}
	if conf != nil {
		t := tls.Client(c, conf)
		if err := t.HandshakeContext(ctx); err != nil {
			return nil, timeoutError(ctx, err) // kept out
		}
		c = t
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		// The server may close the connection mid-write; the read below notices.
		if _, err := c.Write(s.Bytes); err == nil {
			if half, ok := c.(interface{ CloseWrite() error }); ok {
				_ = half.CloseWrite()
			}
		}
	}()
	answer, err = io.ReadAll(io.LimitReader(c, maxResponse))
	if len(answer) == maxResponse {
		err = nil
	}
	_ = c.Close()
	<-sent
	return answer, timeoutError(ctx, err)
}

// timeoutError returns err only if the connection ended by timeout.
func timeoutError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("hostile: the connection was not closed: %w", err)
	}
	return nil
}
