// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Limits for all unidentified callers together: connections in their handshake,
// and connections without a client certificate. The latter end after
// anonymousTimeout or anonymousBytes. A machine that joins the cluster needs
// one connection, for a few kilobytes and a fraction of a second.
const (
	maxHandshakes    = 1024
	maxAnonymous     = 128
	anonymousTimeout = 30 * time.Second
	anonymousBytes   = 256 << 10
)

var errAnonymousBytes = errors.New("a connection without a certificate has sent more than a join needs")

// connLimiter bounds the number of connections. When full, it closes the oldest
// connection of the address with the most, so a client that opens many loses
// its own and others can still connect.
type connLimiter struct {
	limit   int
	timeout time.Duration // of an anonymous connection

	mu    sync.Mutex
	hosts map[netip.Addr][]*limitedConn
	n     int
}

// limitedConn is a connection that a connLimiter counts.
type limitedConn struct {
	limiter *connLimiter
	host    netip.Addr
	conn    net.Conn
}

func newConnLimiter(most int) *connLimiter {
	return &connLimiter{limit: most, timeout: anonymousTimeout, hosts: map[netip.Addr][]*limitedConn{}}
}

// add counts a connection, until release is called on the result.
func (c *connLimiter) add(conn net.Conn) *limitedConn {
	p := &limitedConn{limiter: c, host: hostOf(conn), conn: conn}
	c.mu.Lock()
	var out *limitedConn
	if c.n >= c.limit {
		for _, list := range c.hosts {
			if out == nil || len(list) > len(c.hosts[out.host]) {
				out = list[0]
			}
		}
		c.remove(out)
	}
	c.hosts[p.host] = append(c.hosts[p.host], p)
	c.n++
	c.mu.Unlock()
	if out != nil {
		_ = out.conn.Close() // no data on it matters
	}
	return p
}

// release stops counting the connection. It may be called twice.
func (p *limitedConn) release() {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	p.limiter.remove(p)
}

// remove is called with mu held.
func (c *connLimiter) remove(p *limitedConn) {
	list := c.hosts[p.host]
	for i, q := range list {
		if q != p {
			continue
		}
		c.n--
		if len(list) == 1 {
			delete(c.hosts, p.host)
			return
		}
		c.hosts[p.host] = append(list[:i:i], list[i+1:]...)
		return
	}
}

func hostOf(conn net.Conn) netip.Addr {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// anonymousConn is a connection without a client certificate. It ends after a time, or a
// number of bytes read.
type anonymousConn struct {
	net.Conn
	slot      *limitedConn
	timer     *time.Timer
	bytesLeft atomic.Int64
}

// newAnonymousConn wraps the TLS connection c. To end it, it closes raw, the connection
// below TLS: closing c would wait for a peer that does not read.
func newAnonymousConn(c, raw net.Conn, in *connLimiter) *anonymousConn {
	g := &anonymousConn{Conn: c}
	g.bytesLeft.Store(anonymousBytes)
	g.slot = in.add(raw)
	g.timer = time.AfterFunc(in.timeout, func() { _ = raw.Close() }) // unblocks the reader
	return g
}

func (a *anonymousConn) Read(b []byte) (int, error) {
	n, err := a.Conn.Read(b)
	if a.bytesLeft.Add(-int64(n)) < 0 {
		return 0, errAnonymousBytes
	}
	return n, err
}

func (a *anonymousConn) Close() error {
	a.timer.Stop()
	a.slot.release()
	return a.Conn.Close()
}
