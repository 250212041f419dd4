// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"io"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/stage"
)

const (
	// stalledAfter is how long a transfer may move no byte before its task counts as waiting.
	stalledAfter = 10 * time.Second
	// maxTrouble bounds the text of an error, in bytes.
	maxTrouble = 300
)

// transfers follows files on their way to or from the coordinator, over all their tries, to tell why they do not
// get on. The zero value is ready. It is safe for concurrent use.
type transfers struct {
	mu       sync.Mutex
	byDigest map[string]*transfer
}

// transfer is guarded by transfers.mu.
type transfer struct {
	ctx       context.Context // its end means that no try follows
	movedAt   time.Time
	lastError string
}

// watchPut returns put, with its calls followed.
func (ts *transfers) watchPut(put outputfiles.PutFunc) outputfiles.PutFunc {
	return func(ctx context.Context, digest []byte, content io.Reader) error {
		return ts.watchTry(ctx, digest, func(moved func()) error { return put(ctx, digest, watchedReader{content, moved}) })
	}
}

// watchSource returns read, with its calls followed until tries ends.
func (ts *transfers) watchSource(tries context.Context, read stage.Source) stage.Source {
	return func(ctx context.Context, digest []byte, write func([]byte) error) error {
		return ts.watchTry(tries, digest, func(moved func()) error {
			return read(ctx, digest, func(b []byte) error {
				moved()
				return write(b)
			})
		})
	}
}

func (ts *transfers) watchTry(ctx context.Context, digest []byte, try func(moved func()) error) error {
	t := &transfer{ctx: ctx, movedAt: time.Now()}
	ts.mu.Lock()
	if ts.byDigest == nil {
		ts.byDigest = map[string]*transfer{}
	}
	if before := ts.byDigest[string(digest)]; before != nil && before.ctx.Err() == nil {
		t.lastError = before.lastError
	}
	ts.byDigest[string(digest)] = t
	ts.mu.Unlock()

	err := try(func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		t.movedAt = time.Now()
	})

	ts.mu.Lock()
	defer ts.mu.Unlock()
	if answer, isOfCall := status.FromError(err); err != nil && isOfCall && answer.Code() != codes.InvalidArgument {
		t.lastError = text.Clip(answer.Message(), maxTrouble)
	} else {
		delete(ts.byDigest, string(digest))
	}
	return err
}

// trouble says why some transfer does not get on; empty: all do.
func (ts *transfers) trouble() string {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	maps.DeleteFunc(ts.byDigest, func(_ string, t *transfer) bool { return t.ctx.Err() != nil })
	lastError, stalled := "", false
	for _, t := range ts.byDigest {
		lastError = max(lastError, t.lastError) // the same in any order
		stalled = stalled || time.Since(t.movedAt) >= stalledAfter
	}
	if lastError == "" && stalled {
		return "the coordinator or its store has not answered"
	}
	return lastError
}

type watchedReader struct {
	io.Reader
	onRead func()
}

func (r watchedReader) Read(b []byte) (int, error) {
	r.onRead()
	return r.Reader.Read(b)
}
