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

// Connect returns a client for a program that is not a task. open opens its stream, and is called again
// whenever the stream ends. A permanent error, such as a wrong certificate, is passed to fail and closes
// the client. end closes it too, and waits up to a second for the coordinator to learn what was released.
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
			err := runStream(ctx, c, open, wake)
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
func runStream(ctx context.Context, c *Client, open func(context.Context) (Stream, error), wake <-chan struct{}) error {
	// The stream outlives ctx, for the final request.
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
			return <-ended // Recv has the reason
		}
		select {
		case <-wake:
		case err := <-ended:
			return err
		case <-ctx.Done():
			c.ReturnPrefetched()
			if s.Send(c.finalRequest()) == nil && s.CloseSend() == nil {
				select {
				case <-ended: //nolint:errcheck // the stream ends as requested
				case <-time.After(finalSendTimeout):
				}
			}
			return ctx.Err()
		}
	}
}

// finalSendTimeout is how long a program that ends waits for the coordinator to get its last message.
const finalSendTimeout = time.Second
