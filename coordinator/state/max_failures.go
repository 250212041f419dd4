// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// allowedFailures is how many of total tasks or records may fail. A map that grows counts as full.
func allowedFailures(j *Job, total uint64) uint64 {
	m, total := j.Spec.GetMaxFailures(), max(total, j.Spec.GetSpace().GetMap().GetGrow().GetMaxRecords())
	return max(m.GetCount(), uint64(m.GetPercent()*float64(total)/100))
}

// tooManyFailures returns the reason for ending a job by its max_failures, or "". The counters are upper bounds, so
// tasks are looked at only when those are exceeded.
func tooManyFailures(j *Job) string {
	m := j.Spec.GetMaxFailures()
	if m == nil {
		return ""
	}
	if hasTooManyFailedRecords(j, func(i uint64) bool { return isLastAttempt(j, i) }) {
		return maxFailuresReason(m, "records")
	}
	tasks := j.Size
	if LacksUnits(j) {
		tasks = j.MaxSize()
	}
	allowed := allowedFailures(j, tasks)
	failed := j.failed - j.cancelled.Len() - j.depFailed.Len()
	if failed > allowed && failed-countStoppedOnRequest(j) > allowed {
		return maxFailuresReason(m, "tasks")
	}
	return ""
}

// wasEndedByMaxFailures tells a job that has cancelled itself from one that somebody has cancelled.
func wasEndedByMaxFailures(j *Job) bool {
	m := j.Spec.GetMaxFailures()
	return m != nil && j.cancel && (j.cancelReason == maxFailuresReason(m, "tasks") || j.cancelReason == maxFailuresReason(m, "records"))
}

func maxFailuresReason(m *volleyv1.MaxFailures, noun string) string {
	if m.GetPercent() > 0 {
		return fmt.Sprintf("More %s have failed than maxFailures allows (%g%%)", noun, m.GetPercent())
	}
	return fmt.Sprintf("More %s have failed than maxFailures allows (%d)", noun, m.GetCount())
}

// hasTooManyFailedRecords counts the failed records of the tasks for which counts is true.
func hasTooManyFailedRecords(j *Job, counts func(task uint64) bool) bool {
	if j.records == nil || j.Spec.GetMaxFailures() == nil {
		return false
	}
	allowed := allowedFailures(j, expectedRecords(j))
	failed := uint64(0)
	if j.records.failed.Len() <= allowed {
		return false
	}
	for i := range j.records.failed.Tasks() {
		if counts(i) {
			for _, run := range j.records.failed.Offsets(sharding.Run{First: i, Count: 1}) {
				failed += run.Count
			}
		}
	}
	return failed > allowed
}

// isLastAttempt reports whether the failed records of task i are final. While a later attempt runs they are
// not: some are those of the attempt before.
func isLastAttempt(j *Job, i uint64) bool {
	_, r := j.recordOf(i)
	return r.phase().terminal() || r.phase() == phaseRunning && r.attempt == 1 && j.Spec.GetRetry().GetAttempts() <= 1
}

// countStoppedOnRequest counts the tasks that have failed because a user terminated their attempt.
func countStoppedOnRequest(j *Job) (n uint64) {
	if j.otherReasons == nil {
		return 0
	}
	started := j.otherReasons.terminated.Clone()
	started.Subtract(j.cancelled)
	for i := range started.All() {
		if _, r := j.recordOf(i); r.phase() == phaseFailed {
			n++
		}
	}
	return n
}
