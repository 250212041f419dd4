// SPDX-License-Identifier: Apache-2.0

package arrivals

import (
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// ServeConns accepts TCP connections and records each as a use that lasts until the peer closes it. It
// blocks until the listener and all connections are closed.
//
// A connection that was closed before another was opened never counts as concurrent with it, even if a
// busy machine delivers the two events in the opposite order.
func (l *Log) ServeConns(from net.Listener) {
	var (
		mu   sync.Mutex
		held = map[*net.TCPConn]bool{}
		wg   sync.WaitGroup
	)
	defer wg.Wait()
	end := func(c *net.TCPConn) { // called under mu
		if held[c] {
			delete(held, c)
			l.End()
		}
	}
	for {
		conn, err := from.Accept()
		if err != nil {
			return
		}
		c := conn.(*net.TCPConn)
		mu.Lock()
		for o := range held {
			if over(o) {
				end(o)
			}
		}
		held[c] = true
		l.Begin()
		mu.Unlock()
		wg.Go(func() {
			for b := make([]byte, 512); ; {
				if _, err := c.Read(b); err != nil {
					break
				}
			}
			mu.Lock()
			end(c)
			mu.Unlock()
			_ = c.Close() // only read from
		})
	}
}

// over says whether the other side has closed a connection, without reading from it.
func over(c *net.TCPConn) (is bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		var b [1]byte
		n, _, err := unix.Recvfrom(int(fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		is = err == nil && n == 0 || err != nil && err != syscall.EAGAIN && err != syscall.EINTR //nolint:errorlint // it is a number
	})
	return is || err != nil
}
