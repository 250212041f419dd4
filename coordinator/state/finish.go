// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"slices"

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
	metric     float64
	output     []byte
	uncharged  bool // does not use up one of the job's attempts
	// drained: stopped because its node was drained or preempted. It is never charged,
	// however often it happens: unlike a lost node, it cannot be the task's fault.
	drained bool
	// requeued: the task asked to be queued again.
	requeued bool
	// hostLost: the machine was lost or preempted.
	hostLost bool
	// status is the status reason; empty: endStatus derives it from the outcome.
	status string
	final  bool // the task does not run again
	// use of GPUs; nil: none was reported.
	use *deviceUse
}

// finishAttempt records the end of an attempt of task i under lease l, whose
// remaining set has lost i already, and decides whether the task runs again.
func (s *State) finishAttempt(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	if j.multiNode != nil {
		s.finishRank(j, l, w, i, e)
		return
	}
	c, k, r := s.recordAttempt(j, l, w, i, e)
	stopped := e.outcome == volleyv1.Outcome_OUTCOME_KILLED && !j.terminate && !j.killing.Contains(i)
	if stopped && w.stopping() {
		e.drained, e.uncharged, e.hostLost = true, true, true
		j.lostRuns++
	}
	j.applyHalt(l, i, e)
	s.applyDeviceFailure(j, l, w, i, e)
	j.applyRequeue(c, k, i, e)
	s.measurePacking(j, l, w, e)
	status := s.endStatus(j, w, i, e)
	r.reason = j.internReason(status, e.detail)
	if e.uncharged || stopped {
		c.addBase(k, 1)
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		r.setPhase(phaseSucceeded)
		j.succeeded++
		j.updateBest(i, e.metric)
		j.clearTaskMarks(i)
		s.taskEnded(j, i)
		return
	}
	if s.shouldRetry(j, c, k, r, i, status, e) {
		if e.hostLost {
			us := s.unsaved(j, w, i, r.attempt, e.start, e.durationUS)
			j.interrupted(us, j.costOf(w, i, us))
		}
		r.setPhase(phaseWaiting)
		// Retried tasks go to the front of the queue: ready is taken from
		// the lowest index, and those were granted first.
		j.ready.Add(i)
		return
	}
	r.setPhase(phaseFailed)
	j.failed++
	j.clearTaskMarks(i)
	s.taskEnded(j, i)
}

// recordAttempt writes the attempt to the record of task i and adds it to the job's totals.
func (s *State) recordAttempt(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) (*chunk, uint16, *record) {
	c, k, r := j.writableRecord(i)
	r.keepHistory(c, k)
	r.setStart(e.start - j.Created)
	r.duration = packDuration(e.durationUS)
	r.worker = w.Num
	r.peakKiB = uint32(min(e.peakKiB, math.MaxUint32))
	r.cpu = packDuration(min(e.cpuMS, math.MaxUint64/1000) * 1000)
	r.attempt = uint16(min(l.Attempt, math.MaxUint16))
	r.exit = e.exit
	j.attempts++
	j.taskUS += e.durationUS
	j.addCost(w, i, e.durationUS)
	if j.Started == 0 || e.start < j.Started {
		j.Started = max(e.start, j.Created)
	}
	if len(e.output) > MaxOutput {
		e.output = nil // not that of an earlier attempt either
	}
	c.setOutput(k, e.output)
	c.setMetric(k, e.metric)
	if len(l.devices) > 0 {
		use := deviceUse{}
		if e.use != nil {
			use = *e.use
		}
		use.attempt = r.attempt
		use.devices, _ = l.taskDevices(j, i)
		c.noteUse(k, use)
	}
	return c, k, r
}

func (s *State) endStatus(j *Job, w *Worker, i uint64, e *attemptEnd) string {
	switch {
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
		return j.cancelReason
	default:
		return reasonExited
	}
}

// shouldRetry says whether another attempt follows a failed one.
func (s *State) shouldRetry(j *Job, c *chunk, k uint16, r *record, i uint64, status string, e *attemptEnd) bool {
	if j.cancel || j.killing.Contains(i) || e.outcome == volleyv1.Outcome_OUTCOME_TIMED_OUT && !e.uncharged || e.final || r.attempt == math.MaxUint16 {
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
		if j.retries().action(status, e.detail, e.exit) == volleyv1.RetryAction_RETRY_ACTION_EXIT {
			return false
		}
		if e.drained {
			return true
		}
		r.setLost(r.lost() + 1)
		return r.lost() <= maxLost
	}
	charged := int(r.attempt) - int(c.base[k])
	return j.retries().after(charged, status, e.detail, e.exit)
}

// returnUnstarted takes tasks that have not started out of a lease. They are ready
// again, or cancelled if that was asked for meanwhile.
func (s *State) returnUnstarted(j *Job, l *Lease, runs *sharding.Set) {
	l.remaining.Subtract(runs)
	l.running.Subtract(runs)
	l.asked.Subtract(runs)
	j.leased -= runs.Len()
	if j.multiNode != nil {
		s.returnRanks(j, l, runs)
		return
	}
	back := runs.Clone()
	cancelled := new(sharding.Set)
	if j.cancel {
		cancelled, back = back, cancelled
	} else if !j.killing.Empty() {
		cancelled = back.Clone()
		cancelled.Intersect(j.killing)
		back.Subtract(cancelled)
	}
	s.cancelTasks(j, cancelled)
	j.ready.Union(back)
}

func (s *State) cancelTasks(j *Job, set *sharding.Set) {
	if set.Empty() {
		return
	}
	j.ready.Subtract(set)
	j.killing.Subtract(set)
	j.stopping.Subtract(set)
	j.cancelled.Union(set)
	j.failed += set.Len()
	s.notifyFailed(j, set)
	if !j.sequential {
		return
	}
	// Usually one run; several where reused results have split the sequence.
	for r := range set.Ranges() {
		if r.End() < j.Size {
			s.updateTaskReady(j, r.End())
		}
	}
}

func removeSorted(ids []uint64, id uint64) []uint64 {
	if i, ok := slices.BinarySearch(ids, id); ok {
		return slices.Delete(ids, i, i+1)
	}
	return ids
}

// jobChanged is the last step of every change to a job. It updates what is derived from
// the job's tasks, ends the job if they have all ended, and emits a JobEffect.
func (s *State) jobChanged(j *Job) {
	over := j.succeeded+j.failed == j.Size
	if j.multiNode != nil {
		s.multiNodeChanged(j)
		over = j.multiNode.Done()
	}
	s.updateClass(j)
	if !j.terminal && over {
		j.terminal = true
		j.Stopped = s.now
		s.countLive(j, -1)
		s.endedJobs = append(s.endedJobs, j.ID)
		s.emit(JobEffect{Job: j.ID, Terminal: true})
		s.jobEnded(j)
		return
	}
	s.emit(JobEffect{Job: j.ID})
}
