// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/rsh"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Call is the caller's end of a program that runs beside a rank.
type Call struct {
	worker  string // that runs the program
	ctx     context.Context
	cancel  context.CancelFunc
	stream  clientStream
	release func() // frees what is behind stream, after cancel
}

// clientStream is the caller's end of PeerService.Exec.
type clientStream interface {
	Send(*volleyv1.ExecRequest) error
	Recv() (*volleyv1.ExecResponse, error)
	CloseSend() error
}

func newCall(ctx context.Context, to *volleyv1.GangNode) *Call {
	c := &Call{worker: to.GetWorker()}
	c.ctx, c.cancel = context.WithCancel(ctx)
	return c
}

// ExecLocal is Server.Exec for a node on this worker, and needs no Server.
func ExecLocal(ctx context.Context, to *volleyv1.GangNode, start *volleyv1.ExecStart, find FindRank) *Call {
	call := newCall(ctx, to)
	ctx, cancel := context.WithCancel(call.ctx)
	s := &localStream{ctx: ctx, requests: make(chan *volleyv1.ExecRequest), responses: make(chan *volleyv1.ExecResponse), closed: make(chan struct{})}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		_ = runProgram((*localServerStream)(s), start, find) // an error: the caller has gone
	}()
	call.stream, call.release = s, func() { <-ended }
	return call
}

// Close ends the program if it still runs.
func (c *Call) Close() {
	c.cancel()
	c.release()
}

// Relay connects the program to `volley rsh` at the other end of conn, until either ends. The caller must
// pass an error on to `volley rsh`.
func (c *Call) Relay(conn net.Conn) error {
	if err := rsh.Write(conn, rsh.Ready, nil); err != nil {
		return err
	}
	defer context.AfterFunc(c.ctx, func() { _ = conn.Close() })()
	go c.relayInput(conn)
	for begun := false; ; begun = true {
		m, err := c.stream.Recv()
		if err != nil {
			return &DisconnectError{Worker: c.worker, Interrupted: begun && c.ctx.Err() == nil, err: err}
		}
		if len(m.GetStdout()) > 0 {
			err = rsh.Write(conn, rsh.Stdout, m.GetStdout())
		}
		if err == nil && len(m.GetStderr()) > 0 {
			err = rsh.Write(conn, rsh.Stderr, m.GetStderr())
		}
		if n := m.GetStdinTaken(); err == nil && n > 0 {
			err = rsh.WriteStdinAck(conn, n)
		}
		if end := m.GetEnd(); err == nil && end != nil {
			if end.GetError() != "" {
				return errors.New(end.GetError())
			}
			return rsh.Write(conn, rsh.Exit, []byte{byte(min(end.GetExitCode(), 255))})
		}
		if err != nil {
			return err
		}
	}
}

// relayInput passes on input and signals, and ends the call when conn ends.
func (c *Call) relayInput(conn net.Conn) {
	buf := make([]byte, rsh.MaxFrame)
	for {
		kind, data, err := rsh.Read(conn, buf)
		m := &volleyv1.ExecRequest{}
		switch {
		case err != nil:
			c.cancel()
			_ = c.stream.CloseSend()
			return
		case kind == rsh.Stdin:
			m.Stdin = append([]byte(nil), data...)
		case kind == rsh.StdinEnd:
			m.StdinEnd = true
		case kind == rsh.Signal && len(data) == 1:
			m.Signal = uint32(data[0])
		default:
			continue
		}
		if c.stream.Send(m) != nil {
			return // Recv says why
		}
	}
}

// DisconnectError says that a call has ended before its program.
type DisconnectError struct {
	// Worker is the name of the worker that was called.
	Worker string
	// Interrupted: the program had begun, and the caller still waited for it.
	Interrupted bool
	err         error
}

func (e *DisconnectError) Error() string {
	return fmt.Sprintf("worker %s: %s", e.Worker, status.Convert(e.err).Message())
}

// clientConn is a connection to another worker.
type clientConn struct {
	*grpc.ClientConn
	// ctx is for its calls. It ends when the certificate of the other worker is revoked.
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// close ends the connection and its calls.
func (c *clientConn) close() {
	c.cancel(nil)
	_ = c.Close() // an error: it was closed before
}

// remoteStream is a clientStream to another worker that names a revocation as the reason of its end.
type remoteStream struct {
	volleyv1.PeerService_ExecClient
	conn *clientConn
}

func (s *remoteStream) Recv() (*volleyv1.ExecResponse, error) {
	m, err := s.PeerService_ExecClient.Recv()
	if cause := revocationOf(s.conn.ctx); cause != nil {
		return nil, cause
	}
	return m, err
}

// localStream is a clientStream to a program of this worker.
type localStream struct {
	ctx       context.Context
	requests  chan *volleyv1.ExecRequest
	responses chan *volleyv1.ExecResponse
	closed    chan struct{} // by CloseSend
	once      sync.Once
}

func (s *localStream) Send(m *volleyv1.ExecRequest) error {
	select {
	case s.requests <- m:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s *localStream) Recv() (*volleyv1.ExecResponse, error) {
	select {
	case m := <-s.responses:
		return m, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *localStream) CloseSend() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

// localServerStream is the program's end of a localStream.
type localServerStream localStream

func (s *localServerStream) Context() context.Context { return s.ctx }

func (s *localServerStream) Recv() (*volleyv1.ExecRequest, error) {
	select {
	case m := <-s.requests:
		return m, nil
	case <-s.closed:
		return nil, io.EOF
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *localServerStream) Send(m *volleyv1.ExecResponse) error {
	// The sender uses its buffers again when this returns.
	c := proto.CloneOf(m)
	select {
	case s.responses <- c:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}
