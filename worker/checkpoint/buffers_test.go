// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
)

// TestBuffers: there are never more than may be used at once, who waits for one lets go with
// its context, and a worker that rests keeps one.
func TestBuffers(t *testing.T) {
	t.Parallel()
	b := newBufferPool()
	var users, most atomic.Int64
	var all sync.WaitGroup
	for range 5 * maxStreams {
		all.Go(func() {
			err := b.withBuffer(t.Context(), 1000, func(data []byte) error {
				n := users.Add(1)
				m := most.Load()
				for n > m && !most.CompareAndSwap(m, n) {
					m = most.Load()
				}
				if len(data) != 1000 {
					t.Errorf("%d bytes", len(data))
				}
				users.Add(-1)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := most.Load(); n > int64(maxStreams) {
		t.Errorf("%d were in use at once", n)
	}
	if len(b.idle) != 1 {
		t.Errorf("%d are left", len(b.idle))
	}

	ctx, cancel := context.WithCancel(t.Context())
	var take func(n int) error
	take = func(n int) error {
		if n > maxStreams {
			cancel()
			return b.withBuffer(ctx, 1, func([]byte) error { return nil })
		}
		return b.withBuffer(t.Context(), 1, func([]byte) error { return take(n + 1) })
	}
	if err := take(1); !errors.Is(err, context.Canceled) {
		t.Errorf("one more than there are: %v", err)
	}
}
