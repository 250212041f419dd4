// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)


// rankOfJob is one task of a multi-node job, on any worker.
type rankOfJob struct {
	worker uint32
	task   TaskRef
}

// idleCandidate is a task, or a multi-node job, that may have been idle for long enough.
type idleCandidate struct {
	lease uint64
	index *uint64 // nil: the multi-node job of the lease
	// others are the ranks of the multi-node job, which must all be idle.
	others  []rankOfJob
	idle    time.Duration
	limit   time.Duration
	devices int
	queue   string
}

func (d *idleCandidate) reason() string {
	return fmt.Sprintf("it held %s for %s and did nothing with it; the queue %s gives %s", render.Plural(d.devices, "GPU"),
		render.Duration(d.idle.Truncate(time.Second)), d.queue, render.Duration(d.limit))
}

// reclaimEvery is how often a session's idle tasks are checked. Workers send no
// samples while nothing changes, so any message triggers the check.
const reclaimEvery = time.Second

// reclaimIfDue calls reclaim at most once per reclaimEvery, if tasks are idle.
func (s *session) reclaimIfDue(ctx context.Context) error {
	s.samples.mu.Lock()
	none := len(s.samples.idle) == 0
	s.samples.mu.Unlock()
	if none {
		s.reclaimed = nil
		return nil
	}
	now := time.Now()
	if now.Sub(s.reclaimedAt) < reclaimEvery {
		return nil
	}
	s.reclaimedAt = now
	return s.reclaim(ctx)
}

// reclaim proposes to preempt this worker's tasks that have left their devices
// idle for longer than their queue allows, once per task and lease. This is
// decided here and not in the state because device samples are not journaled.
func (s *session) reclaim(ctx context.Context) error {
	idle := s.d.Activity(s.worker).Idle
	for t := range s.reclaimed {
		if _, still := idle[t]; !still {
			delete(s.reclaimed, t) // it is busy again, or has ended
		}
	}
	for t := range idle {
		if s.reclaimed[t] {
			delete(idle, t)
		}
	}
	if len(idle) == 0 || !s.isCurrent() {
		return nil
	}
	var list []idleCandidate
	if err := s.d.engine.View(ctx, func(st *state.State) { list = s.overdueIdleTasks(st, idle) }); err != nil {
		return s.d.unavailable(err)
	}
	for _, d := range list {
		if !s.d.allIdle(d.others, d.limit) {
			continue
		}
		op := &journalv1.Preempt{LeaseId: d.lease, Index: d.index, Reason: d.reason(), Idle: true}
		if err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}}, s.logPreemptError); err != nil {
			return s.d.unavailable(err)
		}
		if s.reclaimed == nil {
			s.reclaimed = map[TaskRef]bool{}
		}
		for t := range idle {
			if t.Lease == d.lease && (d.index == nil || t.Index == *d.index) {
				s.reclaimed[t] = true
			}
		}
	}
	return nil
}

// overdueIdleTasks returns a worker's tasks that have been idle for longer than
// their queue allows.
func (s *session) overdueIdleTasks(st *state.State, idle map[TaskRef]time.Duration) (list []idleCandidate) {
	multiNodeJobs := map[uint64]bool{}
	for t, since := range idle {
		l := st.Lease(t.Lease)
		if l == nil || l.Worker != s.worker || !l.Holds(t.Index) {
			continue
		}
		j := st.Job(l.Job)
		limit := time.Duration(st.Queue(j.Spec.GetQueue()).GetGpuIdleReclaimMs()) * time.Millisecond
		if limit <= 0 || since < limit {
			continue
		}
		d := idleCandidate{lease: l.ID, idle: since, limit: limit, devices: int(l.Need().GPU), queue: j.Spec.GetQueue()}
		if j.MultiNode() == nil {
			d.index = &t.Index
			list = append(list, d)
			continue
		}
		// A rank that waits for other ranks is not idle while they work: a
		// multi-node job is idle only as a whole.
		if multiNodeJobs[j.ID] {
			continue
		}
		multiNodeJobs[j.ID] = true
		d.devices = 0
		for _, id := range j.Leases() {
			other := st.Lease(id)
			for k := range st.TasksOf(other) {
				if len(k.Devices) > 0 {
					d.others = append(d.others, rankOfJob{other.Worker, TaskRef{id, k.Index}})
					d.devices += len(k.Devices)
				}
			}
		}
		list = append(list, d)
	}
	return list
}

// allIdle reports whether the samples show every rank idle for at least limit.
func (d *Dispatcher) allIdle(ranks []rankOfJob, limit time.Duration) bool {
	said := map[uint32]map[TaskRef]time.Duration{}
	for _, r := range ranks {
		idle, ok := said[r.worker]
		if !ok {
			idle = d.Activity(r.worker).Idle
			said[r.worker] = idle
		}
		if idle[r.task] < limit {
			return false
		}
	}
	return true
}

// logPreemptError is called when a Preempt is durable or refused. ErrNotFound: the task
// has ended meanwhile.
func (s *session) logPreemptError(_ state.Result, err error) {
	if err != nil && !errors.Is(err, state.ErrNotFound) && !errors.Is(err, engine.ErrNotLeader) && !errors.Is(err, engine.ErrStopped) {
		s.d.log.Warn("cannot preempt a task", "worker", s.hello.GetName(), "error", err)
	}
}
