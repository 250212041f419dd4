// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/saver"
)

// slot runs one task after the other, in a goroutine of its own.
type slot struct {
	sched *scheduler
	wake  chan struct{} // a value: there is a new task; closed: end
	task  Task

	// At most one is set: it is the slot's first task.
	adopted *executor.Adopted
	rescue  *saver.Rescue
	// isEndedBySlurm says that the last result is what Slurm has decided. It belongs to the slot's goroutine.
	isEndedBySlurm bool

	// Guarded by the state lock.
	lease    *lease    // nil: idle
	held     core.Task // the task as the core knows it
	reserved resources
	// reservedFor is the job whose tasks keep it busy; nil: it is idle, or a guest.
	reservedFor *job
	wait        taskWait
	// proxyNeededUntil is for how long a detaching agent waits for its task; see proxiedTaskTime.
	proxyNeededUntil time.Time
	// hasAllTime is the answer of allocation.noteStart.
	hasAllTime bool
	// overlap is set while it runs tasks of a warm program. It is then busy even without a lease.
	overlap *overlap
	// host is the slot whose warm program runs the task of this guest; nil: it is no guest.
	host *slot
	// permitReleased ends the goroutine that watches the task's permit; nil: there is none.
	permitReleased chan struct{}
	// number is the slot's number at the supervisor. recordedSeq is the last exit whose result is
	// recorded, ackedSeq the last that was acknowledged to the supervisor.
	number                int
	recordedSeq, ackedSeq uint64
}

func (s *slot) loop() {
	var r Result
	runner := s.newRunner(&r)
	defer runner.Close()
	processes, _ := runner.(*executor.Slot) // nil with Config.Executor
	var blame blameFinder
	for first := s.adopted != nil || s.rescue != nil; ; first = false {
		if !first {
			r = Result{}
			runner.Run(&s.task, &r)
			if processes != nil {
				blame.examine(s, processes, &r)
			}
		}
		if r.Abandoned {
			s.sched.abandonTask()
			return
		}
		if r.StartedAt.IsZero() {
			r.StartedAt = time.Now().Add(-r.Duration)
		}
		s.isEndedBySlurm = s.sched.cfg.Launch != "" && endsWithAllocation(s.task.Spec) && askSlurm(s.sched.log).applyTo(&r)
		if s.sched.finishTask(s, &r, runner.Warm()) {
			continue
		}
		if !blame.awaitRepair(s, processes) || !s.awaitTask(runner) {
			return
		}
	}
}

// awaitTask blocks until the slot has a task, and returns false if it is to end instead. A warm program stays
// for a while.
func (s *slot) awaitTask(runner taskRunner) bool {
	if w := runner.Warm(); w != nil {
		timer := time.NewTimer(warmIdle)
		defer timer.Stop()
		select {
		case _, ok := <-s.wake:
			return ok
		case <-w.Dismissed():
		case <-timer.C:
		}
	}
	runner.Idle()
	_, ok := <-s.wake
	return ok
}

// newRunner returns what runs the slot's tasks. If the first task is adopted or rescued, it waits for its
// end and stores the result in r.
func (s *slot) newRunner(r *Result) taskRunner {
	procs := s.sched.procs
	if procs == nil {
		return customRunner{s.sched.cfg.Executor}
	}
	if s.adopted != nil {
		s.number = s.adopted.Slot
		return procs.ResumeSlot(&s.task, s.adopted, r)
	}
	runner := procs.NewSlot()
	s.number = runner.Number()
	if s.rescue != nil {
		r.Lost = s.rescue.Wait() // the task may now run again elsewhere
		r.Abandoned = !r.Lost    // the next agent reports it
	}
	return runner
}

// ReportRecords implements executor.RecordSink.
func (s *slot) ReportRecords(r *volleyv1.RecordReport) {
	sc, reads := s.sched, s.task.ReadsSoFar()()
	for _, part := range core.SplitRecords(r) {
		_ = sc.mu.await(context.Background(), func() bool { // it ends without an error
			if s.lease == nil {
				return true
			}
			if !sc.core.HasRoomForRecords() && !s.held.Stopping() && !sc.closing {
				return false
			}
			sc.core.NoteRecords(s.lease.Lease, part)
			sc.core.NoteReads(s.task.Lease, reads)
			return true
		})
	}
}

// AfterSpooled implements executor.RecordSink.
func (s *slot) AfterSpooled(f func()) {
	s.sched.mu.Lock()
	defer s.sched.mu.Unlock()
	s.sched.afterSpooled = append(s.sched.afterSpooled, f)
}

// setTaskOf sets the fields of the task that are the same for all tasks of l. Like the methods below, it
// is called under the state lock.
func (s *slot) setTaskOf(l *lease) {
	s.task.SetJob(l.job.Job)
	if s.task.MultiNode = nil; l.multiNode != nil {
		s.task.MultiNode = &l.multiNode.MultiNode
	}
}

// setWait notes for what the task waits; nil: it works. A wait for the same thing keeps its beginning.
func (s *slot) setWait(w *volleyv1.Wait, now time.Time) {
	if w != nil {
		w.Since = now.UnixMilli()
		if old := s.wait.Wait; old.GetKind() == w.GetKind() && old.GetLimit() == w.GetLimit() && old.GetKey() == w.GetKey() {
			w.Since = old.GetSince()
		}
	}
	s.wait.Wait = w
}

// mayLendCPU is false for the tasks whose loans the coordinator would not count, and for those that lend already.
func (s *slot) mayLendCPU() bool {
	t := &s.task
	sharesNode := t.MultiNode == nil && t.Spec.GetResources().GetGpu() == 0 && !t.Spec.GetResources().GetExclusive()
	hasCPU := s.wait.lentCPU == 0 && s.lendableCPU() > 0
	return sharesNode && hasCPU && t.HasStarted()
}

// lendableCPU is in thousandths. The oldest open task of a warm program lends for it, since the host's may have ended.
func (s *slot) lendableCPU() int64 {
	if s.host != nil && s.host.overlap.open[0] == s {
		return s.host.reserved.cpu
	}
	return s.reserved.cpu
}

func (s *slot) lendCPU() {
	s.wait.lentCPU = s.lendableCPU()
	s.sched.free.cpu += s.wait.lentCPU
}

// endLoan takes the task's CPU back. If others have it, the node is overfull, and starts nothing until tasks have ended.
func (s *slot) endLoan() {
	s.sched.free.cpu -= s.wait.lentCPU
	s.wait.lentCPU = 0
}

// stop stops the slot's task.
func (s *slot) stop(cause core.StopCause, reason string) {
	s.held.Stop(cause)
	s.task.Stop(reason)
	s.sched.mu.notify() // it may wait to report records
}

// returnWaitingRank hands the slot's task back as not started, and returns true, if it is a rank that
// still waits for the start.
func (s *slot) returnWaitingRank(reason string) bool {
	l := s.lease
	if l == nil || l.multiNode == nil || l.multiNode.started || s.task.HasStarted() {
		return false
	}
	l.multiNode.returned = true
	s.stop(core.Returned, reason)
	return true
}

// releasePermit gives back the permit of a task that has ended.
func (s *slot) releasePermit() {
	t := &s.task
	if t.Permit == nil {
		return
	}
	t.Permit.Release()
	t.Permit = nil
	if s.permitReleased != nil {
		close(s.permitReleased)
		s.permitReleased = nil
	}
}
