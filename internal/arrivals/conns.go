// SPDX-License-Identifier: Apache-2.0

package arrivals

import (
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// ServeConns notes the TCP connections that come, each as a use that lasts until the other side
// closes it, and blocks until the listener is closed and all of them have ended.
//
// One that has ended before another begins is never counted with it, however late this
// process gets to know: on a busy machine it is told of both at once, in any order.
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
