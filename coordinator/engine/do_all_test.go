// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/volley-batch/volley/coordinator/state"
)

// TestDoAll: a command that was refused keeps its error, whatever becomes of the others.
func TestDoAll(t *testing.T) {
	t.Parallel()
	errRefused := errors.New("refused")
	for _, want := range []error{nil, context.Canceled, ErrStopped} {
		synctest.Test(t, func(t *testing.T) {
			e, _, stop := start(t, want != nil)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			done := make(chan []Outcome, 1)
			go func() {
				done <- e.DoAll(ctx, []Command{
					{Entry: submit("a")},
					{Entry: submit("b"), Views: Views{Before: func(*state.State) error { return errRefused }}},
					{Entry: submit("c")},
				})
			}()
			synctest.Wait()
			if answered := len(done) > 0; answered != (want == nil) {
				t.Errorf("answered: %t; the disk has synced: %t", answered, want == nil)
			}
			if errors.Is(want, context.Canceled) {
				cancel()
				synctest.Wait()
			}
			_ = stop()
			o := <-done
			if !errors.Is(o[0].Err, want) || !errors.Is(o[1].Err, errRefused) || !errors.Is(o[2].Err, want) || want == nil && o[2].Result.Job != 2 {
				t.Errorf("outcomes %+v, want the error %v", o, want)
			}
		})
	}
}
