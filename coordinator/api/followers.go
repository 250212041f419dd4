// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"sync"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// followers tracks the open calls that follow a job, see AwaitFollowers.
type followers struct {
	mu   sync.Mutex
	open map[*followCall]struct{}
	// gone is closed and replaced whenever a call ends.
	gone chan struct{}
}

// followCall is one such call. task is nil if it follows a whole job.
type followCall struct {
	job  uint64
	task *uint64
}

func newFollowers() *followers {
	return &followers{open: map[*followCall]struct{}{}, gone: make(chan struct{})}
}

func (f *followers) begin(job uint64, task *uint64) (end func()) {
	one := &followCall{job: job}
	if task != nil {
		index := *task // copy it: the caller may change its variable
		one.task = &index
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open[one] = struct{}{}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.open, one)
		close(f.gone)
		f.gone = make(chan struct{})
	}
}

func (f *followers) list() (open []followCall, gone <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for one := range f.open {
		open = append(open, *one)
	}
	return open, f.gone
}

// AwaitFollowers blocks until all calls that follow an ended job or task have returned, or ctx
// ends. They are about to deliver the last output or state, which would be lost with the
// connection. Calls that follow running jobs are not waited for.
func (s *WatchService) AwaitFollowers(ctx context.Context) {
	for {
		open, gone := s.followers.list()
		left := false
		if len(open) > 0 && s.engine.View(ctx, func(st *state.State) {
			for _, one := range open {
				left = left || one.ended(st)
			}
		}) != nil {
			return
		}
		if !left {
			return
		}
		select {
		case <-gone:
		case <-s.hub.closed:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Followed reports whether any call follows the job or one of its tasks.
func (s *WatchService) Followed(job uint64) bool {
	open, _ := s.followers.list()
	return slices.ContainsFunc(open, func(one followCall) bool { return one.job == job })
}

// ended reports whether the job or task has ended, so the call will return
// soon.
func (one *followCall) ended(st *state.State) bool {
	j := st.Job(one.job)
	if j == nil || j.Terminal() {
		return true
	}
	// A rank that has ended runs again if the job is retried.
	return one.task != nil && j.Spec.GetMultiNode() == nil && taskEnded(st.Task(j, *one.task).GetState())
}

func taskEnded(s volleyv1.JobState) bool {
	return s == succeeded || s == volleyv1.JobState_JOB_STATE_FAILED
}
