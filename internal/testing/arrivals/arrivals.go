// SPDX-License-Identifier: Apache-2.0

package arrivals

import (
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Log records the times of uses, relative to its start.
type Log struct {
	start time.Time
	mu    sync.Mutex
	uses  []time.Duration
	// held at once, now and at most.
	held, peak int
}

// New starts a log.
func New() *Log { return &Log{start: time.Now()} }

// Add notes a use now.
func (l *Log) Add() {
	at := l.Age()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uses = append(l.uses, at)
}

// Begin notes a use that lasts until End.
func (l *Log) Begin() {
	l.Add()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held++
	l.peak = max(l.peak, l.held)
}

// End ends a use that was started with Begin.
func (l *Log) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held--
}

// Held returns the number of uses in progress.
func (l *Log) Held() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held
}

// Peak returns the largest number of concurrent uses.
func (l *Log) Peak() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.peak
}

// Age is how long ago the log was started.
func (l *Log) Age() time.Duration { return time.Since(l.start) }

// Len is how many uses there were.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.uses)
}

// All are the uses, ascending.
func (l *Log) All() []time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(slices.Values(l.uses))
}

// MaxInWindow is the largest number of uses in any interval of the length.
func (l *Log) MaxInWindow(window time.Duration) int {
	uses := l.All()
	most, first := 0, 0
	for i, t := range uses {
		for t-uses[first] >= window {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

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
			if closedByPeer(o) {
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

// closedByPeer says whether the other side has closed a connection, without reading from it.
func closedByPeer(c *net.TCPConn) (is bool) {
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
