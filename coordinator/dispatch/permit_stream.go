// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/permit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// programs numbers the permit sources that are not workers. Their numbers are
// above firstProgram, which no worker reaches.
var programs atomic.Uint64

const firstProgram = 1 << 32

// ServePermits grants permits to a user's program that is not a task, until its
// stream ends.
func (d *Dispatcher) ServePermits(user string, stream grpc.BidiStreamingServer[volleyv1.PermitRequest, volleyv1.PermitResponse]) error {
	ctx, over := stream.Context(), d.permits.leadershipEnded()
	var mu sync.Mutex
	var next *volleyv1.PermitResponse
	wake := make(chan struct{}, 1)
	peer := &permitPeer{user: user, send: func(r *volleyv1.PermitResponse) {
		mu.Lock()
		next = joinPermits(next, r)
		mu.Unlock()
		select {
		case wake <- struct{}{}:
		default:
		}
	}}
	src := permit.Source(firstProgram + programs.Add(1))
	defer d.permits.leave(src, peer)
	ended := make(chan error, 1)
	go func() {
		for {
			m, err := stream.Recv()
			if err == nil {
				err = d.permits.request(ctx, src, peer, m)
				if err != nil {
					err = d.unavailable(err)
				}
			}
			if err != nil {
				ended <- err
				return
			}
		}
	}()
	for {
		select {
		case <-wake:
			mu.Lock()
			r := next
			next = nil
			mu.Unlock()
			if r == nil {
				continue // sent with the previous response
			}
			if err := stream.Send(r); err != nil {
				return err
			}
		case err := <-ended:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-over:
			return d.unavailable(engine.ErrNotLeader)
		}
	}
}
