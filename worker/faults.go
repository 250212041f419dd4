// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/internal/healthcheck"
)

// trialInterval is how often a slot that cannot start tasks tries again, and for how long a trial that has passed
// answers for failures with the same reason.
const trialInterval = 2 * time.Second

// lastExcusedAttempt is the last attempt of a task that a failed health check makes free. The task may be what breaks the check,
// and must not go through the whole cluster, or for ever round one node that recovers.
const lastExcusedAttempt = 5

// nodeFaults closes the node while something is wrong with it: the worker asks for no work, hands back what has not started,
// and lets running tasks go on. Its fields are guarded by the state lock.
type nodeFaults struct {
	sched *scheduler
	// checker runs Config.HealthCheck; nil: there is none. It does not change, and needs no lock.
	checker *healthcheck.Checker
	// ofCheck is the verdict of Config.HealthCheck. Until the first, isUnchecked keeps tasks from starting.
	ofCheck     string
	isUnchecked bool
	// ofSlots has why slots cannot start tasks, by their numbers.
	ofSlots map[int]string
	// current is the fault that the coordinator is told; empty: the node is open.
	current   string
	wasClosed bool
}

func (f *nodeFaults) allowsStarts() bool { return f.current == "" && !f.isUnchecked }

// noteCheck takes the lock.
func (f *nodeFaults) noteCheck(fault string) {
	f.sched.mu.Lock()
	defer f.sched.mu.Unlock()
	f.ofCheck = fault
	f.isUnchecked = false
	f.apply()
}

// noteTrial takes the lock. It returns the fault of the slot, or "".
func (f *nodeFaults) noteTrial(slot int, err error) string {
	f.sched.mu.Lock()
	defer f.sched.mu.Unlock()
	if err == nil {
		delete(f.ofSlots, slot)
	} else {
		f.ofSlots[slot] = "tasks cannot start: " + err.Error()
	}
	f.apply()
	return f.ofSlots[slot]
}

func (f *nodeFaults) apply() {
	sc := f.sched
	fault := f.ofCheck
	if len(f.ofSlots) > 0 {
		fault = cmp.Or(fault, f.ofSlots[slices.Min(slices.Collect(maps.Keys(f.ofSlots)))])
	}
	if fault != f.current {
		f.current = fault
		sc.link.wakeWriterLocked()
		if fault == "" {
			sc.log.Info("node is well again, and takes work")
		} else {
			sc.log.Error("node is closed until it is well again", "fault", fault)
		}
	}
	if fault == "" {
		sc.startTasks()
		return
	}
	f.wasClosed = true
	sc.handBackAll()
	for _, s := range sc.slots {
		s.returnWaitingRank("its node is closed")
	}
	sc.mu.notify() // Leave may be waiting for these tasks
}

// blameFinder decides for one slot whether a failure is the node's fault. It belongs to the slot's goroutine.
type blameFinder struct {
	// fault is why the slot cannot start tasks; empty: it can.
	fault string
	// cleared is the reason of the last failure that a trial has shown to be the job's own, at clearedAt.
	cleared   string
	clearedAt time.Time
}

// examine looks at the node after a task has failed, and turns the failure into a free attempt if the node has caused it.
func (b *blameFinder) examine(s *slot, runner *executor.Slot, r *Result) {
	isNotStarted := r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED
	hasFailed := isNotStarted || r.Outcome == volleyv1.Outcome_OUTCOME_FAILED
	if !hasFailed || r.Lost || s.task.IsStopped() {
		return
	}
	if fault := recheckHealth(s); fault != "" {
		if s.task.Attempt <= lastExcusedAttempt {
			r.BlameNode(fault)
		}
		forgetFailedPreparation(s)
		return
	}
	lostHome := recheckHome(s)
	switch {
	case !isNotStarted:
	case lostHome != "" && s.task.Attempt == 1: // if all nodes have lost it, the next attempt fails for good
		r.BlameNode("the home " + lostHome)
	case s.sched.cfg.ClosesWhenStartsFail && (r.Reason != b.cleared || time.Since(b.clearedAt) > trialInterval):
		b.tryStart(s, runner, r)
		if b.fault == "" {
			b.cleared = r.Reason
			b.clearedAt = time.Now()
			return
		}
		r.BlameNode(b.fault)
		forgetFailedPreparation(s)
	}
}

// tryStart closes or opens the node, as far as this slot goes. r is as for executor.TrialStart.
func (b *blameFinder) tryStart(s *slot, runner *executor.Slot, r *Result) {
	b.fault = s.sched.faults.noteTrial(s.number, executor.TrialStart(runner, r))
}

// awaitRepair blocks while the idle slot cannot start tasks. It returns false if the slot is to end.
func (b *blameFinder) awaitRepair(s *slot, runner *executor.Slot) bool {
	for b.fault != "" {
		select {
		case <-s.wake: // it gets no task while the node is closed
			return false
		case <-time.After(trialInterval):
			b.tryStart(s, runner, nil)
		}
	}
	return true
}

// recheckHealth returns the verdict of a new health check, or "". In the pause between two, a broken node would fail hundreds of tasks.
func recheckHealth(s *slot) string {
	if s.sched.faults.checker == nil {
		return ""
	}
	return s.sched.faults.checker.Recheck(s.task.Stopped())
}

// recheckHome returns what is wrong with the home of the task's account, if the node has lost it, or "".
func recheckHome(s *slot) string {
	account := s.task.UnixAccount()
	if account == "" {
		return ""
	}
	session := s.sched.link.currentSession()
	if session == nil {
		return ""
	}
	return session.accounts.Recheck(account)
}

// forgetFailedPreparation has the next grant prepare the task's job again, since the same fault may have spoilt that.
func forgetFailedPreparation(s *slot) {
	s.sched.mu.Lock()
	defer s.sched.mu.Unlock()
	if s.lease != nil && s.lease.job.ready && s.lease.job.prep.HasFailed() {
		s.lease.job.isReleased = true
	}
}
