// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/cluster/idempotency"
	"github.com/volley-batch/volley/internal/sys/clock"
)

// waitNoticeDelay is how long a call waits before Options.Waiting is called.
const waitNoticeDelay = 1500 * time.Millisecond

// retryWait paces the retries of a call while no coordinator answers: with full jitter, from
// 20 ms up to a second, until limit has passed since the last answer.
type retryWait struct {
	limit time.Duration
	since time.Time
	next  clock.Backoff
	// onWait is called once in each outage that lasts longer than
	// waitNoticeDelay; may be nil.
	onWait   func(why error, left time.Duration)
	notified bool
}

// reset starts over after a response.
func (p *retryWait) reset() { p.since, p.notified = time.Time{}, false }

// wait blocks until the next try after an error. It returns false if there should be none.
func (p *retryWait) wait(ctx context.Context, why error) bool {
	if errors.Is(why, idempotency.ErrReconnected) && p.limit > 0 {
		p.reset()
		return ctx.Err() == nil
	}
	now := time.Now()
	if p.since.IsZero() {
		p.since, p.next = now, clock.NewJitteredBackoff(20*time.Millisecond, time.Second, clock.FullJitter)
	}
	waited := now.Sub(p.since)
	if waited >= p.limit || ctx.Err() != nil {
		return false
	}
	if waited >= min(waitNoticeDelay, p.limit/2) && !p.notified && p.onWait != nil {
		p.notified = true
		p.onWait(why, p.limit-waited)
	}
	return clock.Sleep(ctx, min(p.next.Next(), p.limit-waited)) == nil
}

// retryConn retries idempotent unary calls.
type retryConn struct {
	grpc.ClientConnInterface
	client *Client
}

// Invoke implements grpc.ClientConnInterface.
func (r retryConn) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	invoke := func() error { return r.ClientConnInterface.Invoke(ctx, method, req, reply, opts...) }
	if r.client.sendsKeys && idempotency.Writes(method) {
		return r.invokeWithKey(ctx, method, req, reply, opts)
	}
	if !idempotency.Repeatable(method, req) {
		return invoke()
	}
	return r.client.retry(ctx, invoke)
}

// invokeWithKey repeats any call, for as long as a coordinator would recognise it.
func (r retryConn) invokeWithKey(ctx context.Context, method string, req, reply any, opts []grpc.CallOption) error {
	ctx = idempotency.WithNewKey(ctx)
	begin := time.Now().Round(0) // by the wall clock, which goes on while the machine sleeps
	return r.client.retry(ctx, func() error {
		if time.Since(begin) > idempotency.RepeatFor && !idempotency.Repeatable(method, req) {
			return &Error{Kind: Unreachable, Err: idempotency.ErrDoNotRepeat, Msg: "the coordinator did not answer, and may have made the change: look before you repeat the command"}
		}
		return r.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
	})
}

// call makes a unary call and wraps its error. op is the operation, for example
// "list jobs".
func call[Req, Resp any](ctx context.Context, c *Client, op string, method func(context.Context, *Req, ...grpc.CallOption) (*Resp, error), req *Req) (*Resp, error) {
	r, err := method(ctx, req)
	return r, c.wrap(ctx, op, err)
}

// isTemporary reports whether no coordinator answered but one may soon. An
// unknown host name, or a server with another protocol, means a wrong address,
// and retrying does not help.
func isTemporary(err error) bool {
	if Kind(err) != Unreachable || errors.Is(err, idempotency.ErrDoNotRepeat) {
		return false
	}
	for _, wrong := range []string{"no such host", "frame too large", "malformed HTTP", "unexpected HTTP status code", "unexpected content-type"} {
		if strings.Contains(err.Error(), wrong) {
			return false
		}
	}
	return true
}
