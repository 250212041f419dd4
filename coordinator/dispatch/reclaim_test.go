// SPDX-License-Identifier: Apache-2.0

package dispatch_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func (c *cluster) queue(q *volleyv1.Queue) {
	c.Helper()
	c.do(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: q}}})
}

func onGPU(queue string) func(*volleyv1.JobSpec) {
	return func(s *volleyv1.JobSpec) {
		s.Queue = queue
		s.Resources = &volleyv1.Resources{CpuMilli: 100, Gpu: 1}
		s.Retry = &volleyv1.Retry{Attempts: 1}
	}
}

// leaseOf waits until an index of a job runs, and says under which lease.
func (c *cluster) leaseOf(job, index uint64) (id uint64) {
	c.Helper()
	c.Until("the index runs", func(s *state.State) bool {
		for _, l := range s.Job(job).Leases() {
			for t := range s.TasksOf(s.Lease(l)) {
				if t.Index == index {
					id = l
					return true
				}
			}
		}
		return false
	})
	return id
}

func (c *cluster) task(job, index uint64) (p *volleyv1.Child) {
	c.Helper()
	c.View(func(s *state.State) { p = s.Task(s.Job(job), index) })
	return p
}

// idle says for how long tasks of a worker have done nothing.
func idle(w *workertest.Worker, tasks ...*volleyv1.IdleTask) {
	w.Send(&volleyv1.ConnectRequest{Samples: &volleyv1.DeviceSamples{Idle: tasks}})
}

// beating is until while workers say now and then that they live, as they do: idle
// tasks are looked at with whatever is heard of them, once a second.
func (c *cluster) beating(what string, ok func(*state.State) bool, workers ...*workertest.Worker) {
	c.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for done := false; !done; {
		select {
		case <-tick.C:
		case <-c.Ctx.Done():
			c.Fatalf("never: %s", what)
		}
		for _, w := range workers {
			w.Send(&volleyv1.ConnectRequest{Heartbeat: true})
		}
		c.View(func(s *state.State) { done = ok(s) })
	}
}

// TestIdleDevicesAreTakenBack: once, then the task fails; and only where the queue
// says so, and not before its time.
func TestIdleDevicesAreTakenBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.queue(&volleyv1.Queue{Name: "strict", GpuIdleReclaimMs: 600_000})
	w := c.Worker(workertest.Options{NodeID: "a", Devices: workertest.Devices("a", "NVIDIA H200", 3, 1<<30), Run: dispatchtest.Hold})
	lax := c.submit(1, onGPU("lax"))
	early := c.submit(1, onGPU("strict"))
	late := c.submit(1, onGPU("strict"))
	laxLease, earlyLease, lateLease := c.leaseOf(lax, 0), c.leaseOf(early, 0), c.leaseOf(late, 0)
	say := func(lateLease uint64) {
		idle(w, &volleyv1.IdleTask{LeaseId: laxLease, IdleMs: 90_000_000}, &volleyv1.IdleTask{LeaseId: earlyLease, IdleMs: 1000},
			&volleyv1.IdleTask{LeaseId: lateLease, IdleMs: 661_000}, &volleyv1.IdleTask{LeaseId: 999, IdleMs: 661_000},
			&volleyv1.IdleTask{LeaseId: lateLease, Index: 77, IdleMs: 661_000})
	}
	say(lateLease)
	c.beating("it runs again", func(s *state.State) bool {
		for _, l := range s.Job(late).Leases() {
			if l != lateLease && s.Lease(l).Running() == 1 {
				return true
			}
		}
		return false
	}, w)
	first := c.task(late, 0).GetAttempts()[0]
	const want = "Preempted: it held 1 GPU for 11m"
	if got := first.GetStatusReason(); !strings.HasPrefix(got, want) || !strings.Contains(got, "the queue strict gives 10m") {
		t.Errorf("the first attempt: %q", got)
	}
	// Of the old lease nothing more comes of it.
	say(lateLease)
	second := c.leaseOf(late, 0)
	say(second)
	c.beating("it has ended", func(s *state.State) bool { return s.Job(late).Terminal() }, w)
	j := c.job(late)
	if got := c.task(late, 0); j.GetState() != volleyv1.JobState_JOB_STATE_FAILED || len(got.GetAttempts()) != 2 || !strings.HasSuffix(got.GetStatusReason(), "for the second time") {
		t.Errorf("%v\n%v", j, got)
	}
	for _, job := range []uint64{lax, early} {
		if got := c.task(job, 0); got.GetState() != volleyv1.JobState_JOB_STATE_RUNNING || len(got.GetAttempts()) != 1 {
			t.Errorf("job %d: %v", job, got)
		}
	}
	// The queue changes its mind: what is idle by then goes.
	c.queue(&volleyv1.Queue{Name: "lax", GpuIdleReclaimMs: 1000})
	say(0)
	c.beating("the task of the lax queue has gone", func(s *state.State) bool { return s.Lease(laxLease) == nil }, w)
}

// TestIdleWithoutNews: a worker with nothing new to say of its devices is silent,
// but for its heartbeats. Idle tasks become older all the same.
func TestIdleWithoutNews(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.queue(&volleyv1.Queue{Name: "strict", GpuIdleReclaimMs: 600_000})
	w := c.Worker(workertest.Options{NodeID: "a", Devices: workertest.Devices("a", "NVIDIA H200", 1, 1<<30), Run: dispatchtest.Hold})
	job := c.submit(1, onGPU("strict"))
	lease := c.leaseOf(job, 0)
	idle(w, &volleyv1.IdleTask{LeaseId: lease, IdleMs: 599_900})
	c.beating("the task has gone", func(s *state.State) bool { return s.Lease(lease) == nil }, w)
}

// TestIdleMultiNode: a rank that waits is not idle while others work; when all are,
// all go.
func TestIdleMultiNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	c.queue(&volleyv1.Queue{Name: "strict", GpuIdleReclaimMs: 600_000})
	workers := map[uint32]*workertest.Worker{}
	for _, id := range []string{"a", "b"} {
		w := c.Worker(workertest.Options{NodeID: id, Devices: workertest.Devices(id, "NVIDIA H200", 1, 1<<30), Run: dispatchtest.Hold})
		c.View(func(s *state.State) { workers[s.WorkerByNode(id).Num] = w })
	}
	job := c.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 2, Spec: &volleyv1.JobSpec{
		Name: "train", Queue: "strict", Command: []string{"x"}, Resources: &volleyv1.Resources{CpuMilli: 100, Gpu: 1},
		Retry: &volleyv1.Retry{Attempts: 1}, MultiNode: &volleyv1.MultiNode{Nodes: 2},
	}}}}).Job
	grant := &journalv1.GangGrant{Job: job, Attempt: 1, Nodes: 2, Members: []*journalv1.GangMember{
		{NodeId: "a", Numbers: []uint32{0}, Devices: []uint32{0}}, {NodeId: "b", Numbers: []uint32{1}, Devices: []uint32{0}},
	}}
	// The scheduler may have been first.
	if _, err := c.Engine.Do(c.Ctx, &journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: grant}}); err != nil && !errors.Is(err, state.ErrConflict) {
		t.Fatal(err)
	}
	c.Until("both ranks run", func(s *state.State) bool { return s.Job(job).Counts().GetRunning() == 2 })
	leases := map[uint64]*workertest.Worker{}
	nums := map[uint64]uint32{}
	index := map[uint64]uint64{}
	c.View(func(s *state.State) {
		for _, l := range s.Job(job).Leases() {
			leases[l], nums[l] = workers[s.Lease(l).Worker], s.Lease(l).Worker
			for k := range s.TasksOf(s.Lease(l)) {
				index[l] = k.Index
			}
		}
	})
	if len(leases) != 2 {
		t.Fatalf("%d leases", len(leases))
	}
	for l, w := range leases {
		say := func(ms int64) {
			idle(w, &volleyv1.IdleTask{LeaseId: l, Index: index[l], IdleMs: ms})
			c.Until("it is heard", func(*state.State) bool {
				for _, d := range c.Dispatch.Activity(nums[l]).Idle {
					return d.Milliseconds() >= ms && (ms > 1 || d.Milliseconds() < 700_000)
				}
				return false
			})
		}
		say(700_000)
		// What comes of it is on its way when the next message is answered.
		w.Send(&volleyv1.ConnectRequest{Heartbeat: true})
		c.message(w, "a heartbeat", (*volleyv1.ConnectResponse).GetHeartbeat)
		if a := c.job(job); a.GetGangAttempt() != 1 {
			t.Fatalf("one of its ranks works: %v", a)
		}
		say(1)
	}
	for l, w := range leases {
		idle(w, &volleyv1.IdleTask{LeaseId: l, Index: index[l], IdleMs: 700_000})
	}
	c.beating("both have ended", func(s *state.State) bool {
		for l := range leases {
			if s.Lease(l) != nil {
				return false
			}
		}
		return true
	}, slices.Collect(maps.Values(leases))...)
	if j := c.job(job); j.GetStoppedAt() != 0 {
		t.Errorf("it does not run again: %v", j)
	}
	for rank := range uint64(2) {
		if got := c.task(job, rank).GetAttempts()[0].GetStatusReason(); !strings.Contains(got, "2 GPUs") {
			t.Errorf("the first attempt of rank %d ended with %q", rank, got)
		}
	}
}
