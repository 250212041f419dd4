// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// MaxLine is the longest line that a warm program may write, in bytes.
const MaxLine = 64 << 20

// maxBacklog is how many bytes a program may leave unread. Batches alone stay below it.
const maxBacklog = 2 * maxPartBatchBytes

var errLongLine = fmt.Errorf("a line is longer than %d MiB", MaxLine>>20)

// Conn is a connection of a warm program. One goroutine reads lines from it and passes them to Serve.
//
// Write never blocks. A program that asks ahead may be writing a long answer while the worker writes a long
// batch, and if neither read, both would wait for ever.
type Conn struct {
	net.Conn
	session *Session
	request request // of the reading goroutine
	midLine bool    // the last byte read was no newline; of the reading goroutine
	batch   []byte  // lines that dispatch is about to write; guarded by session.mu

	mu       sync.Mutex // taken after session.mu
	raw      syscall.RawConn
	writeNow func(fd uintptr) bool // writes as much of rest as fits; a field, to save an allocation
	rest     []byte
	backlog  []byte // what did not fit
	draining bool   // a goroutine writes the backlog
	drained  sync.WaitGroup
	closed   bool
}

func newConn(s *Session, conn net.Conn) *Conn {
	c := &Conn{Conn: conn, session: s}
	if sc, ok := conn.(syscall.Conn); ok {
		c.raw, _ = sc.SyscallConn() // without it, all is written as backlog
	}
	c.writeNow = func(fd uintptr) bool {
		if n, _ := syscall.Write(int(fd), c.rest); n > 0 { // drain meets an error again
			c.rest = c.rest[n:]
		}
		return true
	}
	return c
}

// Serve serves a line of the protocol, and returns false for other lines.
func (c *Conn) Serve(line []byte) bool {
	ours, err := c.request.parse(line)
	switch {
	case err != nil:
		c.session.reject(c, err)
	case ours:
		c.session.serveRequest(c, &c.request)
	}
	return ours
}

// Reject deals with a line that nobody has accepted. It returns false if the line reports results or
// metrics, and is none of its business.
func (c *Conn) Reject(line []byte) bool {
	err := checkOtherLine(line)
	if err != nil {
		c.session.reject(c, err)
	}
	return err != nil
}

// RejectLong deals with a line of more than MaxLine bytes.
func (c *Conn) RejectLong() { c.session.reject(c, errLongLine) }

// Read first flushes the rows of the lines so far, and answers them.
func (c *Conn) Read(p []byte) (int, error) {
	c.session.catchUp()
	if c.midLine {
		c.session.setMidLine(c, true)
		defer c.session.setMidLine(c, false)
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.midLine = p[n-1] != '\n'
	}
	return n, err
}

// Write writes p, or keeps it until the program reads.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.backlog) > maxBacklog {
		return 0, net.ErrClosed
	}
	c.rest = p
	if !c.draining && c.raw != nil {
		_ = c.raw.Write(c.writeNow) // drain meets an error again
	}
	c.backlog, c.rest = append(c.backlog, c.rest...), nil
	if len(c.backlog) > 0 && !c.draining {
		c.draining = true
		c.drained.Go(c.drain)
	}
	return len(p), nil
}

// SetWriteDeadline does nothing, since Write does not block.
func (c *Conn) SetWriteDeadline(time.Time) error { return nil }

// Close closes the connection. Records that were handed out on it may be answered on another.
func (c *Conn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	err := c.Conn.Close()
	c.drained.Wait()
	c.session.dropAsks(c)
	return err
}

// isBehind reports whether the program has so much to read that it gets no further batch for now.
func (c *Conn) isBehind() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.backlog) >= maxBatchBytes
}

func (c *Conn) drain() {
	var writing []byte
	for {
		c.mu.Lock()
		writing, c.backlog = c.backlog, writing[:0]
		c.draining = len(writing) > 0
		c.mu.Unlock()
		if len(writing) == 0 {
			return
		}
		if _, err := c.Conn.Write(writing); err == nil {
			c.session.catchUp() // asks may have waited for this
		}
	}
}
