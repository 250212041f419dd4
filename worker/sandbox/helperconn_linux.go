// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// helperSetup is the first message to a helper. The reply has its thread.
type helperSetup struct {
	Site imageSite
	// Outside are the user and group ids of the worker, and Inside what they become.
	Outside, Inside [2]uint32
}

// helperRequest asks to reap a process, to end a loan, or else to start a process. That comes with its three
// standard descriptors, and with that of its cgroup if it has one of version 2. Each request ends a loan.
type helperRequest struct {
	Reap int // a pid
	// Borrow asks for the layout of the reaped process, if that has left it as it was.
	Borrow bool
	// EndLoan asks for nothing else. With WantRemark the reply has the remark on the last task of the loan.
	EndLoan, WantRemark bool

	Plan      *imagePlan // nil: that of the last request
	Paths     taskPaths
	Path, Dir string // without a Path the layout is only built
	Args, Env []string
	DataLimit int64
	Beside    int
}

type helperReply struct {
	Error  string
	PID    int
	Status syscall.WaitStatus
	Usage  *syscall.Rusage
	Remark string
	Found  string // see runner.Program
	Loan   *layoutLoan
}

const (
	// maxHelperFDs is how many descriptors a message has at most.
	maxHelperFDs = 16
	// shortWait is how long a message is waited for without telling Go's scheduler.
	shortWait = 10 * time.Millisecond
)

// helperConn is one end of the blocking connection to a helper. Both ends are the same program, so the
// messages need no versions. They are in gob, which keeps strings that are not UTF-8.
type helperConn struct {
	fd      int
	out     bytes.Buffer
	encoder *gob.Encoder
	decoder *gob.Decoder
	rights  []byte
	// received are the descriptors that have arrived. Whoever receives a message takes them.
	received []int
}

func newHelperConn(fd int) *helperConn {
	c := &helperConn{fd: fd, rights: make([]byte, unix.CmsgSpace(4*maxHelperFDs))}
	c.encoder, c.decoder = gob.NewEncoder(&c.out), gob.NewDecoder(c)
	return c
}

func (c *helperConn) send(message any, fds ...int) error {
	c.out.Reset()
	if err := c.encoder.Encode(message); err != nil {
		return err
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	for b := c.out.Bytes(); len(b) > 0; {
		switch n, err := unix.SendmsgN(c.fd, b, rights, nil, unix.MSG_NOSIGNAL); {
		case err == nil:
			b, rights = b[n:], nil
		case !errors.Is(err, unix.EINTR):
			return err
		}
	}
	return nil
}

func (c *helperConn) receive(message any) error { return c.decoder.Decode(message) }

// closeReceived closes the descriptors that nobody has taken.
func (c *helperConn) closeReceived() {
	for _, fd := range c.received {
		closeFD(fd)
	}
	c.received = c.received[:0]
}

// awaitMessage may return early. A thread that waits in recvmsg is also woken when the other end takes a
// message; one in poll is not (Linux 6.18, net/unix/af_unix.c: unix_write_space, unix_stream_data_wait).
func (c *helperConn) awaitMessage() {
	// The scheduler's signal ends a poll every 10 ms.
	for began := time.Now(); time.Since(began) < shortWait; {
		ready, polled := runner.PollKeepingProc(c.fd, shortWait)
		if ready {
			return
		}
		if !polled {
			break
		}
	}
	_, _ = unix.Poll([]unix.PollFd{{Fd: int32(c.fd), Events: unix.POLLIN}}, -1)
}

// Read is for the decoder.
func (c *helperConn) Read(p []byte) (int, error) {
	for {
		c.awaitMessage()
		n, length, _, _, err := unix.Recvmsg(c.fd, p, c.rights, unix.MSG_CMSG_CLOEXEC)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.EOF
		}
		messages, err := unix.ParseSocketControlMessage(c.rights[:length])
		for i := range messages {
			fds, _ := unix.ParseUnixRights(&messages[i]) // the receiver counts them
			c.received = append(c.received, fds...)
		}
		return n, err
	}
}
