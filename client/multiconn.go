// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
)

// Addrs splits a comma-separated list of addresses. A socket path may contain
// commas and is never split.
func Addrs(list string) []string {
	if strings.HasPrefix(list, "unix:") {
		return []string{list}
	}
	parts := strings.Split(list, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// multiConn uses the coordinators of a cluster as one connection. Each accepts
// every call, so it stays with one until that is UNAVAILABLE, and then moves to
// the next. It retries nothing: only the caller knows which calls are
// idempotent.
type multiConn struct {
	conns []*grpc.ClientConn

	mu sync.Mutex
	at int
}

// keepalivePing detects a coordinator that vanished, so that calls go on to the next one.
var keepalivePing = keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}

func connectAll(o Options) (*multiConn, error) {
	s := &multiConn{}
	for _, addr := range Addrs(o.Addr) {
		one := o
		one.Addr = addr
		c, err := Connect(one, grpc.WithKeepaliveParams(keepalivePing))
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
		s.conns = append(s.conns, c)
	}
	return s, nil
}

func (s *multiConn) close() error {
	var errs []error
	for _, c := range s.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

func (s *multiConn) current() (*grpc.ClientConn, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns[s.at], s.at
}

// noteLeaderRedirect switches to the next coordinator if a call to number at was UNAVAILABLE. It
// returns err.
func (s *multiConn) noteOutcome(at int, err error) error {
	if status.Code(err) != codes.Unavailable {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// Calls that failed together advance only once.
	if s.at == at {
		s.at = (at + 1) % len(s.conns)
	}
	return err
}

// Invoke implements grpc.ClientConnInterface.
func (s *multiConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	c, at := s.current()
	return s.noteOutcome(at, c.Invoke(ctx, method, args, reply, opts...))
}

// NewStream implements grpc.ClientConnInterface.
func (s *multiConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	c, at := s.current()
	cs, err := c.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, s.noteOutcome(at, err)
	}
	return &notedStream{ClientStream: cs, note: func(err error) error { return s.noteOutcome(at, err) }}, nil
}

// notedStream is a stream that passes its errors to noteLeaderRedirect.
type notedStream struct {
	grpc.ClientStream
	note func(error) error
}

func (n *notedStream) RecvMsg(m any) error { return n.note(n.ClientStream.RecvMsg(m)) }

// firstReachable calls ask for one coordinator after another until one answers.
func (s *multiConn) firstReachable(ask func() error) error {
	var errs []string
	for range s.conns {
		err := ask()
		if Kind(err) != Unreachable || err == nil {
			return err
		}
		errs = append(errs, err.Error())
	}
	return &Error{Kind: Unreachable, Msg: fmt.Sprintf("none of %d coordinators serves: %s", len(errs), strings.Join(errs, "; "))}
}
