// SPDX-License-Identifier: Apache-2.0

package grower

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// plainEngine applies entries at once.
type plainEngine struct {
	request.Engine

	mu    *sync.Mutex
	state *state.State
}

func (e plainEngine) Do(_ context.Context, entry *journalv1.Entry) (state.Result, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	result, _, err := e.state.Apply(entry)
	return result, err
}

func (e plainEngine) View(_ context.Context, f func(*state.State)) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	f(e.state)
	return nil
}

func TestAbandonedListingEndsItsJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		eng := plainEngine{mu: new(sync.Mutex), state: state.New()}
		isLive := func() (live bool) {
			_ = eng.View(t.Context(), func(s *state.State) { live = s.Job(1).Live() })
			return live
		}
		apply := func(entry *journalv1.Entry) {
			if _, err := eng.Do(t.Context(), entry); err != nil {
				t.Fatal(err)
			}
		}
		data := &volleyv1.DataSet{Records: 1, Tasks: 1, Layout: []byte("layout"), Units: &volleyv1.UnitPlan{IsOpen: true}}
		spec := &volleyv1.JobSpec{Name: "labels", Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Serve: true, Data: data}}}}
		apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 1, Array: true}}})
		go watchListing(t.Context(), eng, 1)
		time.Sleep(listingPatience * 5 / 2)
		synctest.Wait()
		if !isLive() {
			t.Fatal("the job has ended before its task")
		}
		apply(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 1, Index: new(uint64)}}})
		if !isLive() {
			t.Fatal("the job has not waited for its listing")
		}
		time.Sleep(listingPatience)
		synctest.Wait()
		if isLive() {
			t.Error("the job waits for good")
		}
	})
}
