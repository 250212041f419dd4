// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// attemptEnd is how one attempt ended, as its worker reports it.
type attemptEnd struct {
	start      int64 // Unix ms
	durationUS uint64
	outcome    volleyv1.Outcome
	exit       uint16
	peakKiB    uint64
	cpuMS      uint64
	detail     string
	findings   []*volleyv1.Finding
	metric     float64
	output     []byte
	uncharged  bool // does not use up one of the job's attempts
	// drained: stopped because its node was drained or preempted. It is never charged,
	// however often it happens: unlike a lost node, it cannot be the task's fault.
	drained bool
	// requeued: the task asked to be queued again, or made way for another job. No retry rule ends it.
	requeued bool
	// forJob is the job that it made way for; 0: none.
	forJob uint64
	// hostLost: the machine was lost or preempted.
	hostLost bool
	// startRecorded: the task was RUNNING. recordAttempt sets it.
	startRecorded bool
	// status is the status reason; empty: endStatus derives it from the outcome.
	status string
	final  bool // the task does not run again
	// use of GPUs; nil: none was reported.
	use *deviceUse
}

func endStatus(j *Job, w *Worker, i uint64, e *attemptEnd) string {
	switch {
	case j.otherReasons.hasTerminated(i) && e.outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED && e.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED:
		// Even if its node was lost or its time ran out first: clients submit again what has failed for such a reason.
		return j.stopReasonOf(i)
	case e.status != "":
		return e.status
	case e.uncharged:
		return hostReason(w.Name())
	case e.outcome == volleyv1.Outcome_OUTCOME_KILLED && !j.terminate && !j.killing.Contains(i):
		return reasonCollateral
	case e.outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED:
		return reasonNotStarted
	case e.outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT:
		return reasonTimedOut
	case e.outcome == volleyv1.Outcome_OUTCOME_KILLED:
		return j.stopReasonOf(i)
	default:
		return reasonExited
	}
}

// shouldRetry reports whether another attempt follows a failed one.
func shouldRetry(j *Job, c *chunk, k uint16, r *record, i uint64, status string, e *attemptEnd) bool {
	isStopped := j.cancel || j.killing.Contains(i)
	isFinalTimeout := e.outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT && !e.uncharged && !j.Spec.GetRetry().GetTimeouts()
	hasNoAttemptLeft := e.final || r.attempt == math.MaxUint16
	if isStopped || isFinalTimeout || hasNoAttemptLeft {
		return false
	}
	if status == reasonCollateral {
		// It was not cancelled itself: it shared a process with a task that was.
		return true
	}
	if e.requeued {
		return true
	}
	if e.uncharged {
		if j.retryPolicy().action(status, e.detail, e.exit) == volleyv1.RetryAction_RETRY_ACTION_EXIT {
			return false
		}
		if e.drained {
			return true
		}
		r.setLost(r.lost() + 1)
		return r.lost() <= maxLost
	}
	charged := int(r.attempt) - int(c.uncharged[k])
	return j.retryPolicy().shouldRetry(charged, status, e.detail, e.exit)
}

// applyHalt sets the status of a failed attempt of task i that was halted, and whether it is
// charged.
func applyHalt(j *Job, l *Lease, i uint64, e *attemptEnd) {
	h := l.haltOf(i)
	if h == nil || e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED || j.cancel || j.killing.Contains(i) {
		return
	}
	if h.cause == haltSilent {
		e.status = h.status
		e.outcome = volleyv1.Outcome_OUTCOME_FAILED
		e.detail = "" // the worker knows only that it was revoked
		return
	}
	e.status, e.uncharged, e.drained, e.hostLost = h.status, true, h.cause != haltDevice, h.cause == haltPreempt
	e.forJob, e.requeued = h.forJob, h.forJob != 0
	if h.cause != haltIdle {
		return
	}
	if j.reclaimed == nil {
		j.reclaimed = new(sharding.Set)
	}
	if j.reclaimed.Contains(i) {
		e.uncharged, e.final = false, true
		e.status += ", for the second time"
	}
	j.reclaimed.Add(i)
}

// applyMachineLife charges an interrupted attempt that had nearly all the time of its launch, which may be nil. Else
// machines would be started for the task for ever.
func applyMachineLife(launch *volleyv1.Launch, w *Worker, e *attemptEnd) {
	life := launch.GetOffer().GetMaxRuntimeMs()
	usable := life - w.Machine().GetStoppingMs() - (launch.GetJoinedAt() - launch.GetStartedAt())
	if life > 0 && int64(e.durationUS/1000) >= usable/10*9 {
		e.uncharged, e.drained = false, false
		e.status = "The task takes longer than a machine of pool " + launch.GetPool() + " lives: give the pool a longer --time, or the job a `checkpoint`"
	}
}

// applyRequeue sets the status of an attempt of task i that asked to be requeued.
func applyRequeue(j *Job, c *chunk, k uint16, i uint64, e *attemptEnd) {
	if e.outcome != volleyv1.Outcome_OUTCOME_REQUEUED || e.status != "" {
		return // it was stopped meanwhile, and that is why it runs again
	}
	if j.cancel || j.killing.Contains(i) {
		e.status = j.stopReasonOf(i)
		return
	}
	if exitsFor(j.Spec.GetRetry(), e.exit) {
		return
	}
	if j.countRequeues(c, k) == maxRequeued {
		// Charged as any other failure. The count restarts after it, as after a rerun.
		e.detail = fmt.Sprintf("asked to be queued again more than %d times in a row", maxRequeued)
		return
	}
	e.status, e.uncharged, e.requeued = reasonRequeued, true, true
}

// applyRequeueOfRank is applyRequeue for a multi-node job, all of whose ranks then start again. Only a batch script can ask.
func applyRequeueOfRank(j *Job, e *attemptEnd) {
	hasAsked := e.outcome == volleyv1.Outcome_OUTCOME_REQUEUED && e.status == ""
	if hasAsked && !j.cancel && j.multiNode.uncounted < maxRequeued {
		e.status = reasonRequeued
		e.uncharged = true
		e.requeued = true
	}
}

func attemptProto(workers *workerTable, j *Job, c *chunk, k uint16, r *record) *volleyv1.Attempt {
	a := &volleyv1.Attempt{}
	j.fillAttempt(a, r)
	fillAttemptWarnings(a, j, r)
	if r.exit != noExit {
		code := int32(r.exit)
		a.ExitCode = &code
	}
	w := workers.get(r.worker)
	if w != nil {
		a.Node = w.Name()
	}
	if u := c.deviceUseOf(k, r.attempt); u != nil {
		a.Gpu = u.proto(w)
	}
	return a
}
