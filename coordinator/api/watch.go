// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WatchService serves WatchJob, and knows which jobs clients are following.
type WatchService struct {
	engine    Engine
	secrets   *secret.Keeper
	hub       *hub
	followers *followers
}

// Bounds of WatchJobRequest.min_interval_ms. Shorter intervals are raised to
// the minimum, to limit the load on the engine.
const (
	defaultInterval = 100 * time.Millisecond
	minInterval     = 10 * time.Millisecond
	maxInterval     = time.Hour
)

func watchInterval(ms int32) (time.Duration, error) {
	if ms < 0 {
		return 0, status.Errorf(codes.InvalidArgument, "min_interval_ms %d is negative", ms)
	}
	if ms == 0 {
		return defaultInterval, nil
	}
	return min(max(time.Duration(ms)*time.Millisecond, minInterval), maxInterval), nil
}

// WatchJob implements JobService.
func (s *WatchService) WatchJob(req *volleyv1.WatchJobRequest, stream grpc.ServerStreamingServer[volleyv1.WatchJobResponse]) error {
	ctx := stream.Context()
	every, err := watchInterval(req.GetMinIntervalMs())
	if err != nil {
		return err
	}
	var w *watcher
	var r jobReading
	var access request.Access
	var mask reasonMask
	end := func() {}
	err = request.ViewWholeJob(ctx, s.engine, req.GetJobId(), func(st *state.State, j *state.Job) {
		w, r = s.hub.watch(st, j, every)
		access = request.RightsOf(ctx).AccessTo(st, j)
		mask = maskOfSpec(s.secrets, j.Spec)
		end = s.followers.begin(j.ID, nil)
	})
	if w != nil {
		defer end()
		defer w.close() // also if the view failed after f had run
	}
	if err != nil {
		return err
	}
	for {
		job := withFailure(ctx, s.engine, s.secrets, presentJob(access, r.job))
		if len(mask()) > 0 {
			job = proto.CloneOf(job) // all watchers share a reading
			mask.maskJob(job)
		}
		if err := stream.Send(&volleyv1.WatchJobResponse{Job: job}); err != nil {
			return err
		}
		if r.terminal {
			return nil
		}
		// The end is sent at once, other changes at most once per interval.
		pause := time.NewTimer(every)
		for sent, due := r.number, false; ; {
			next, published := w.newest()
			if next.err != nil {
				pause.Stop()
				return next.err
			}
			// A reading that began before this watch is older than what was
			// sent, though it was published after.
			if next.number > sent && (due || next.terminal) {
				r = next
				break
			}
			select {
			case <-published:
			case <-pause.C:
				due = true
			case <-ctx.Done():
				pause.Stop()
				return request.ToStatus(ctx.Err())
			case <-s.hub.closed:
				pause.Stop()
				return errStopping
			}
		}
		pause.Stop()
	}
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

// ended reports whether the job or task has ended, so the call will return
// soon.
func (one *followCall) ended(st *state.State) bool {
	j := st.Job(one.job)
	if j == nil || j.Terminal() {
		return true
	}
	// A rank that has ended runs again if the job is retried.
	return one.task != nil && j.MultiNode() == nil && taskEnded(st.Task(j, *one.task).GetState())
}
