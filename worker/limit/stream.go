// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Stream is a stream of LimitService.Permit.
type Stream = grpc.BidiStreamingClient[volleyv1.PermitRequest, volleyv1.PermitResponse]

// reopenDelay is how long after a stream has ended the next one is opened.
const reopenDelay = 50 * time.Millisecond

// Connect makes a client for a program that is no task: open makes the stream that it
// speaks on, and is called again when that has ended. An error that trying again does
// not mend, as a wrong certificate, is passed to fail, and closes the client. end closes
// it too, and returns when what was given back has been said, a second later at most.
func Connect(open func(context.Context) (Stream, error), fail func(error)) (client *Client, end func()) {
	wake := make(chan struct{}, 1)
	c := New(func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer c.Close()
		for ctx.Err() == nil {
			err := c.runStream(ctx, open, wake)
			switch status.Code(err) {
			case codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented, codes.InvalidArgument:
				fail(err)
				return
			}
			select {
			case <-ctx.Done():
			case <-time.After(reopenDelay):
			}
		}
	}()
	return c, func() { cancel(); <-done }
}

// runStream carries messages until a stream has ended.
func (c *Client) runStream(ctx context.Context, open func(context.Context) (Stream, error), wake <-chan struct{}) error {
	// The last words come after the end of ctx.
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	opening := context.AfterFunc(ctx, cancel)
	s, err := open(own)
	if err != nil {
		return err
	}
	if !opening() {
		return ctx.Err()
	}
	c.Reset()
	ended := make(chan error, 1)
	go func() {
		for {
			m, err := s.Recv()
			if err != nil {
				ended <- err
				return
			}
			c.Handle(m)
		}
	}()
	for {
		if m := c.NextRequest(); m != nil && s.Send(m) != nil {
			return <-ended // it says why
		}
		select {
		case <-wake:
		case err := <-ended:
			return err
		case <-ctx.Done():
			if s.Send(c.finalRequest()) == nil && s.CloseSend() == nil {
				select {
				case <-ended: //nolint:errcheck // as was asked for
				case <-time.After(finalSendTimeout):
				}
			}
			return ctx.Err()
		}
	}
}

// finalSendTimeout is how long a program that ends waits for the coordinator to get its last message.
const finalSendTimeout = time.Second

// finalRequest lists the slots that are still held: none, if all were released.
func (c *Client) finalRequest() *volleyv1.PermitRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	return &volleyv1.PermitRequest{Sent: int64(now), Heard: c.heard, Epoch: c.clock.epoch, Held: c.listHeldSlots(now), Signals: c.takeSignals(now)}
}
