// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"io"
	"iter"

	"google.golang.org/grpc"
)

// resumableStream yields the messages of a stream, and opens a new one after an
// outage of the coordinator. open must continue after the last message.
// received is called for each message before it is yielded, and returns false
// if the stream cannot be resumed from there.
func resumableStream[T any](ctx context.Context, c *Client, op string, open func(context.Context) (grpc.ServerStreamingClient[T], error), received func(*T) bool) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for p := c.newRetryWait(); ; {
			var lost error
			more := false // before the first message, serverStream has already retried
			for m, err := range serverStream(ctx, c, op, open) {
				if err != nil {
					lost = err
					break
				}
				p.reset()
				more = received(m)
				if !yield(m, nil) {
					return
				}
			}
			if lost == nil {
				return
			}
			if !more || !isTemporary(lost) || !p.wait(ctx, lost) {
				yield(nil, c.wrap(ctx, op, lost))
				return
			}
		}
	}
}

// serverStream yields the messages of a server stream. It retries only until
// the first message, since a second stream would repeat what the caller has
// seen.
func serverStream[T any](ctx context.Context, c *Client, op string, open func(context.Context) (grpc.ServerStreamingClient[T], error)) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var s grpc.ServerStreamingClient[T]
		var m *T
		err := c.retry(ctx, func() (err error) {
			if s, err = open(ctx); err != nil {
				return err
			}
			if m, err = s.Recv(); errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
		if err != nil {
			yield(nil, c.wrap(ctx, op, err))
			return
		}
		for m != nil {
			if !yield(m, nil) {
				return
			}
			m, err = s.Recv()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(nil, c.wrap(ctx, op, err))
				return
			}
		}
	}
}

// pages joins pages into one sequence. An error is the last element.
func pages[T any](page func() ([]*T, string, error)) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for {
			items, next, err := page()
			if err != nil {
				yield(nil, err)
				return
			}
			for _, it := range items {
				if !yield(it, nil) {
					return
				}
			}
			if next == "" {
				return
			}
		}
	}
}
