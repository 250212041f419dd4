// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// nodeLogTimeout is how long the node that ran a task has to start its
	// response before other workers are asked. A partitioned node counts as
	// connected until its lease expires.
	nodePatience = 5 * time.Second
	// storeLogTimeout is the same for a worker that reads from an object store,
	// which may be busy.
	storePatience = 30 * time.Second
	// reconnectGrace is how long after its start a coordinator waits for workers
	// that it has not heard from yet. Readers may reconnect faster than workers.
	workerReturn = 15 * time.Second
)

var errLate = errors.New("the worker did not answer in time")

// readStream sends one stream of an attempt. It reads from the node that ran it
// or, if that is gone or does not respond, from another worker with the same
// object store.
func (f *logFetcher) readStream(ctx context.Context, at attemptPlace, r *volleyv1.LogRequest, send func([]byte) error) error {
	patience := nodePatience
	if r.GetFollow() {
		patience = 0 // a task may write nothing for hours
	}
	f.awaitWorker(ctx, at.worker)
	begun, err := f.readLogWithin(ctx, at.worker, r, patience, send)
	late := errors.Is(err, errLate)
	if begun || ctx.Err() != nil || !late && status.Code(err) != codes.FailedPrecondition {
		return err
	}
	kept := proto.CloneOf(r)
	kept.NodeId, kept.Follow = at.node, false
	stores := f.workers.OutputStores(at.worker)
	var missed error
	for _, worker := range stores {
		begun, missed = f.readLogWithin(ctx, worker, kept, storePatience, send)
		if missed == nil || begun || ctx.Err() != nil {
			return missed
		}
	}
	switch {
	case late:
		_, err = f.readLogWithin(ctx, at.worker, r, 0, send) // only this node can have it
		return err
	case len(stores) == 0:
		return status.Errorf(codes.FailedPrecondition, "the output is on node %s, which is not connected: see `volley nodes`. "+
			"What workers with a store have run (`volley worker --store`) can be read without them", at.name)
	case status.Code(missed) == codes.NotFound:
		return status.Errorf(codes.FailedPrecondition, "the output is on node %s, which is not connected, and had not stored it before it went: see `volley nodes`", at.name)
	}
	return status.Errorf(codes.FailedPrecondition, "node %s, which has the output, is not connected, and the store cannot be read: %s", at.name, status.Convert(missed).Message())
}

// awaitWorker blocks while a worker may not have connected yet since the coordinator started.
func (f *logFetcher) awaitWorker(ctx context.Context, worker uint32) {
	for time.Since(f.started) < workerReturn {
		if connected, at := f.workers.LastHeard(worker); connected || !at.IsZero() || clock.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
}

// readStreamFrom is readStream without the first skip bytes.
func (f *logFetcher) readStreamFrom(ctx context.Context, at attemptPlace, r *volleyv1.LogRequest, skip int64, send func([]byte) error) error {
	if skip > 0 {
		behind := proto.CloneOf(r)
		behind.Streams, behind.Stream, behind.SkipBytes = []volleyv1.LogStream{r.GetStream()}, volleyv1.LogStream_LOG_STREAM_UNSPECIFIED, skip
		begun := false
		err := f.readStream(ctx, at, behind, func(b []byte) error {
			begun = true
			return send(b)
		})
		if begun || status.Code(err) != codes.NotFound {
			return err
		}
	}
	return f.readStream(ctx, at, r, func(b []byte) error { // an older worker cannot skip, and sends everything
		n := min(skip, int64(len(b)))
		if skip -= n; n > 0 && n == int64(len(b)) {
			return nil
		}
		return send(b[n:])
	})
}

// readLogWithin is ReadLog with a timeout for the start of the response; 0
// means none. begun reports whether anything was sent. After errLogTimeout
// nothing was.
func (f *logFetcher) readLogWithin(ctx context.Context, worker uint32, r *volleyv1.LogRequest, patience time.Duration, send func([]byte) error) (begun bool, err error) {
	asking, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var late *time.Timer
	if patience > 0 {
		late = time.AfterFunc(patience, func() { cancel(errLate) })
		defer late.Stop()
	}
	// Pass a copy: the session numbers the request, and may still be sending it
	// when this returns.
	err = f.workers.ReadLog(asking, worker, proto.CloneOf(r), func(b []byte) error {
		if !begun && late != nil && !late.Stop() {
			return errLate
		}
		begun = true
		return send(b)
	})
	if err != nil && !begun && ctx.Err() == nil && errors.Is(context.Cause(asking), errLate) {
		err = errLate
	}
	return begun, err
}
