// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// answeredStore holds each Put until the test answers it, whatever its context says.
type answeredStore struct {
	Store
	answers       chan error
	puts, deletes atomic.Int32
}

func (s *answeredStore) Put(context.Context, string, io.ReadSeeker, Condition) (Object, error) {
	s.puts.Add(1)
	return Object{}, <-s.answers
}

func (s *answeredStore) Delete(context.Context, ...string) error {
	s.deletes.Add(1)
	return nil
}

func TestWriteChecker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &answeredStore{answers: make(chan error)}
		defer close(store.answers)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var checker WriteChecker
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			checker.Run(ctx, store, time.Minute)
		}()
		wantFailure := func(want string) {
			t.Helper()
			synctest.Wait()
			if got := checker.Failure(); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		wantFailure("")
		store.answers <- ErrDenied
		wantFailure("access denied")
		store.answers <- nil
		wantFailure("")
		<-time.After(30 * time.Minute)
		wantFailure("no answer in 30s")
		<-ended
		if store.puts.Load() != 3 || store.deletes.Load() != 1 {
			t.Errorf("%d puts and %d deletes, want 3 and 1", store.puts.Load(), store.deletes.Load())
		}
	})
}
