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
	mu sync.Mutex
	// byKey has inputs by their digest, and outputs by their name.
	byKey map[string]*transfer
}

// transfer is guarded by transfers.mu.
type transfer struct {
	ctx       context.Context // its end means that no try follows
	movedAt   time.Time
	lastError string
}

// watchPut returns put, with its calls followed.
func (ts *transfers) watchPut(put outputfiles.PutFunc) outputfiles.PutFunc {
	return func(ctx context.Context, files []outputfiles.File) error {
		return ts.watchTry(ctx, files[0].Name, func(moved func()) error {
			for i := range files {
				files[i].Content = watchedReader{files[i].Content, moved}
			}
			return put(ctx, files)
		})
	}
}

// watchSource returns read, with its calls followed until tries ends.
func (ts *transfers) watchSource(tries context.Context, read stage.Source) stage.Source {
	return func(ctx context.Context, digest []byte, write func([]byte) error) error {
		return ts.watchTry(tries, string(digest), func(moved func()) error {
			return read(ctx, digest, func(b []byte) error {
				moved()
				return write(b)
			})
		})
	}
}

func (ts *transfers) watchTry(ctx context.Context, key string, try func(moved func()) error) error {
	t := &transfer{ctx: ctx, movedAt: time.Now()}
	ts.mu.Lock()
	if ts.byKey == nil {
		ts.byKey = map[string]*transfer{}
	}
	if before := ts.byKey[key]; before != nil && before.ctx.Err() == nil {
		t.lastError = before.lastError
	}
	ts.byKey[key] = t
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
		delete(ts.byKey, key)
	}
	return err
}

// trouble says why some transfer does not get on; empty: all do.
func (ts *transfers) trouble() string {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	maps.DeleteFunc(ts.byKey, func(_ string, t *transfer) bool { return t.ctx.Err() != nil })
	lastError, stalled := "", false
	for _, t := range ts.byKey {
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
