// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FormatSpoiledAttempts adds the attempts that the leader fails for what other tasks have done.
const FormatSpoiledAttempts = 12

// applySpoiling gives an attempt its finding if it is in the list, and fails it unless the job allows that kind. It is not
// tried again, since the cause is still there.
func applySpoiling(spoiled []*journalv1.SpoiledAttempt, j *Job, l *Lease, i uint64, e *attemptEnd) {
	at := slices.IndexFunc(spoiled, func(s *journalv1.SpoiledAttempt) bool {
		return s.GetJob() == j.ID && s.GetIndex() == i && s.GetAttempt() == l.Attempt
	})
	if at < 0 {
		return
	}
	f := spoiled[at].GetFinding()
	e.findings = finding.AddToAttempt(e.findings, f)
	wouldSucceed := e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED || EarlyStopOf(j, i) != nil
	if !wouldSucceed || !isError(j, f) {
		return
	}
	c, k, _ := j.writableRecord(i)
	c.dropEarlyStop(k)
	e.outcome = volleyv1.Outcome_OUTCOME_FAILED
	e.final = true
	e.detail = finding.DescribeError(f)
}

func isError(j *Job, f *volleyv1.Finding) bool {
	return finding.ActionFor(j.Spec.GetWarningRules(), f) == finding.Fail
}

// failSpoiledSuccesses fails the attempts in the list that have succeeded before, unless their job has ended. For a
// point job, the task of its sweep fails.
func failSpoiledSuccesses(lc *jobLifecycle, spoiled []*journalv1.SpoiledAttempt) {
	for _, s := range spoiled {
		j := lc.jobs.byID[s.GetJob()]
		i := s.GetIndex()
		if j != nil && j.IsPointJob() {
			i = j.Spec.GetSweepPoint().GetIndex()
			j = lc.jobs.byID[j.Spec.GetSweepPoint().GetJob()]
		}
		if j == nil || !isError(j, s.GetFinding()) || !mayFailAfterSuccess(j, i, s.GetAttempt()) {
			continue
		}
		j = lc.jobs.writable(j.ID)
		before := lc.step.events.beginComparison(j)
		failAfterSuccess(j, i, s.GetFinding())
		lc.step.events.recordDifferences(j, before)
		lc.taskEnded(j, i)
		lc.jobChanged(j)
	}
}

func mayFailAfterSuccess(j *Job, i uint64, attempt uint32) bool {
	hasPlainTasks := j.multiNode == nil && j.records == nil && !j.IsFlow()
	if j.terminal || !hasPlainTasks || i >= j.Size {
		return false
	}
	_, r := j.recordOf(i)
	return r.phase() == phaseSucceeded && uint32(r.attempt) == attempt
}

func failAfterSuccess(j *Job, i uint64, f *volleyv1.Finding) {
	wasStoppedEarly := EarlyStopOf(j, i) != nil
	found := finding.AddToAttempt(StoredFindings(j, i), f)
	c, k, r := j.writableRecord(i)
	if wasStoppedEarly {
		c.dropEarlyStop(k)
		j.stoppedEarly--
	}
	r.reason = internFailure(j, reasonExited, finding.DescribeError(f), found)
	r.setPhase(phaseFailed)
	j.succeeded--
	j.failed++
	j.best = Best{}
	done, _ := j.outcomes()
	for task := range done.All() {
		if j.taskSucceeded(task) && EarlyStopOf(j, task) == nil {
			j.updateBest(task, j.metricOf(task))
		}
	}
}
