// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"time"

	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/saver"
)

// stopSlot tells the task of s to stop.
func (a *Agent) stopSlot(s *slot, cause core.StopCause, reason string) {
	s.held.Stop(cause)
	s.task.stop(reason)
}

// preemptSlot stops the task of a slot so that it runs elsewhere, without using up an attempt. A
// rank that still waits for the others is handed back as not started. Called under mu.
func (a *Agent) preemptSlot(s *slot, reason string) {
	if s.lease == nil || a.returnWaitingRanks(s, reason) {
		return
	}
	if g := s.lease.multiNode; g != nil {
		a.leaveMultiNode(g)
	}
	a.stopSlot(s, core.Moved, reason)
}

// slot runs one task after the other.
type slot struct {
	id    int
	agent *Agent
	wake  chan struct{} // closed: end
	task  Task

	// Guarded by Agent.mu.
	lease    *lease    // nil: idle
	held     core.Task // the task as the core knows it
	reserved resources
	// number and done say up to which end of which slot of the supervisor is
	// recorded, and acked up to which it was told.
	number      int
	done, acked uint64

	adopted *adoptedTask  // what it begins with; nil: nothing
	rescue  *saver.Rescue // the same
}

// goSlot starts the goroutine of the slot, on a thread that a sandbox may keep.
func (a *Agent) goSlot(s *slot) {
	if a.procs == nil || a.procs.confine == nil || a.procs.confine.box == nil {
		a.slotsWG.Go(s.loop)
		return
	}
	a.slotsWG.Add(1)
	runner.Go(func() {
		defer a.slotsWG.Done()
		s.loop()
	})
}

func (s *slot) loop() {
	var r Result
	run := s.begin(&r)
	defer run.close()
	for first := s.adopted != nil || s.rescue != nil; ; first = false {
		if !first {
			r = Result{}
			run.run(&s.task, &r)
		}
		if r.abandoned {
			s.agent.abandon()
			return
		}
		if r.StartedAt.IsZero() {
			r.StartedAt = time.Now().Add(-r.Duration)
		}
		if s.agent.finishTask(s, &r) {
			continue
		}
		run.idle()
		if _, ok := <-s.wake; !ok {
			return
		}
	}
}

// begin makes the runner of the slot. An adopted task has ended then.
func (s *slot) begin(r *Result) slotRunner {
	x := s.adopted
	if x == nil {
		run := s.agent.exec.newSlot()
		if p, ok := run.(*processSlot); ok {
			s.number = p.number
		}
		if s.rescue != nil {
			awaitRescue(s.rescue, r)
		}
		return run
	}
	s.number = x.Slot
	run, err := s.agent.procs.resumeSlot(x)
	if err != nil {
		s.agent.log.Error("output of an adopted task is not followed", "error", err)
	}
	run.awaitAdopted(&s.task, r)
	return run
}

// abandon frees the slot of a task that goes on under the supervisor, without this agent.
func (a *Agent) abandon() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.busy--
	a.notify()
}

// pickTask assigns the next task to the idle slot s. It returns false if none may start.
//
// Leases go by priority, then age. One that does not fit keeps what it needs
// of the free capacity: small tasks behind it may use the rest, not starve it.
// Blocking everything behind it instead would leave the CPUs idle while a task
// waits for a GPU.
func (a *Agent) pickTask(s *slot) bool {
	if a.stopping || a.diskShortage != nil || a.replacingSupervisor {
		return false
	}
	free := a.free
	for _, ready := range a.core.Ready() {
		l := ready.Data
		if !ready.HasFreeSlot() || !l.job.ready {
			continue
		}
		n := l.nextNeed()
		waits := l.lacksPermit()
		if !free.fits(n) {
			if waits {
				continue // it keeps nothing while it waits for something else
			}
			if free.reserve(n); free.cpu == 0 {
				return false // every task takes some
			}
			continue
		}
		if !a.deviceRoom(l) {
			continue // one that was taken away still runs there
		}
		if !a.mayStart() {
			return false
		}
		if waits {
			a.askPermits(l, free)
			continue
		}
		a.assignTask(s, l)
		return true
	}
	return false
}

// backlog reports whether tasks wait: a slot that ends one will hardly be idle.
func (a *Agent) backlog() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.core.Unstarted() > 0 && !a.stopping
}

// assignTask takes the smallest unstarted index of l, or several that one process runs
// together, and makes them the task of the slot.
func (a *Agent) assignTask(s *slot, l *lease) {
	s.task.reset()
	if l.job.limited {
		a.assignPermit(s, l)
	}
	a.core.Start(l.Lease, &s.held, l.job.fuse(l))
	l.closeUnneededPermitQueue()
	first := s.held.First
	a.noteTaskStarted(l)
	s.reserved = l.needOf(first)
	a.free.take(s.reserved)
	a.busy++
	s.lease = l
	t := &s.task
	t.prep, t.multiNode, t.supervised = l.job.prep.of(l.multiNode, first), l.multiNode, l.job.supervised
	t.job, t.Job, t.JobID, t.Spec, t.Size = l.job, l.job.number, l.job.id, l.job.spec, l.job.size
	t.Index, t.Count, t.Attempt, t.Lease = first, s.held.Count, s.held.Attempt, l.ID()
	t.knownCheckpoint = l.knownCheckpoint(first)
	a.takeDevices(l, t)
}

// startTasks starts tasks, in idle slots and in new ones, until none may start.
func (a *Agent) startTasks() {
	a.startMultiNodeJobs()
	for a.core.Unstarted() > 0 && a.free.cpu > 0 && !a.stopping && a.diskShortage == nil && !a.replacingSupervisor {
		var s *slot
		if n := len(a.idle); n > 0 {
			s = a.idle[n-1]
			if !a.pickTask(s) {
				return
			}
			a.idle = a.idle[:n-1]
			s.wake <- struct{}{} // room for one; the slot waits or is about to
			continue
		}
		if len(a.slots) >= a.cfg.MaxSlots || a.closing {
			return
		}
		s = &slot{id: len(a.slots), agent: a, wake: make(chan struct{}, 1)}
		s.task.agent = a
		if !a.pickTask(s) {
			return
		}
		a.slots = append(a.slots, s)
		a.goSlot(s)
	}
}

// finishTask records how the slot's task ended and assigns the next one. It returns false
// if there is none: the slot is idle then.
func (a *Agent) finishTask(s *slot, r *Result) bool {
	a.mu.Lock()
	l, t := s.lease, &s.task
	s.lease = nil
	a.free.give(s.reserved)
	if !t.devices.IsEmpty() {
		a.devs.Release(t.devices)
	}
	a.busy--
	t.releasePermit()
	if t.permitMissed && !s.held.Stopping() {
		a.core.Requeue(l.Lease, &s.held) // its lease asks for another permit
	} else {
		a.recordResult(l, s, r)
	}
	a.endMultiNode(l)
	s.done = max(s.done, r.seq)
	more := a.pickTask(s)
	if !more {
		if a.closing {
			close(s.wake)
		} else {
			a.idle = append(a.idle, s)
		}
		a.notify()
	}
	// The task that ended may have been larger than what took its place.
	a.startTasks()
	a.mu.Unlock()
	return more
}

// recordResult adds the result of the slot's task to the next report of its lease.
func (a *Agent) recordResult(l *lease, s *slot, r *Result) {
	t := &s.task
	if r.lost && r.Reason != "" && !l.Dropped() {
		a.log.Warn("task is queued again", "job", t.JobID, "index", t.Index, "attempt", t.Attempt, "reason", r.Reason)
	}
	var result core.Result
	r.toReport(&result)
	if (r.lost || s.held.Stopping()) && r.Duration > 0 {
		result.EndedAgo = time.Since(r.StartedAt.Add(r.Duration))
	}
	if a.core.Finish(l.Lease, &s.held, &result) {
		l.job.measure(r.Duration, t.Count)
	}
}
