// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// attemptChain is the attempts behind a result: the last, the one whose checkpoint it resumed from, and so on back
// through earlier jobs, to an attempt that began anew.
type attemptChain struct {
	// attempts has the oldest first.
	attempts []chainedAttempt
	// removedJobs may have had earlier attempts.
	removedJobs []uint64
}

type chainedAttempt struct {
	task   state.TaskRef
	number uint32
}

// findAttemptChain is called in a view, for a task that has attempts.
func findAttemptChain(st *state.State, j *state.Job, index uint64) (chain attemptChain) {
	attempts := st.Task(j, index).GetAttempts()
	for j != nil {
		task := state.TaskRef{Job: j.ID, Index: index}
		first := len(attempts) - 1
		if saved := firstResumable(j, index, attempts); saved >= 0 {
			first = saved
		}
		origin, _ := producerOf(st, j, index)
		source := chain.findSource(st, origin)
		if source.job != nil {
			first = 0 // an attempt without a checkpoint of its own task got that of the source
		}
		chain.prependAttempts(task, attempts[first:])
		j = source.job
		index = source.index
		attempts = source.attempts
	}
	return chain
}

func (c *attemptChain) prependAttempts(task state.TaskRef, attempts []*volleyv1.Attempt) {
	for _, a := range slices.Backward(attempts) {
		if a.GetStatusReason() != why.NotStarted || len(c.attempts) == 0 {
			c.attempts = slices.Insert(c.attempts, 0, chainedAttempt{task, a.GetAttempt()})
		}
	}
}

// resumedTask is a task of an earlier job, with the attempts that came before the later job. job is nil if there is none.
type resumedTask struct {
	job      *state.Job
	index    uint64
	attempts []*volleyv1.Attempt
}

// findSource returns the first of a task's checkpoint sources that had a checkpoint, as its worker has chosen.
func (c *attemptChain) findSource(st *state.State, task state.TaskRef) resumedTask {
	later := st.Job(task.Job)
	if later == nil {
		return resumedTask{}
	}
	for _, s := range later.Spec.GetCheckpoint().GetSources() {
		id, _, _, _ := state.ParseID(s.GetJobId()) // the plan has written it
		isForTask := task.Index-s.GetFirst() < s.GetCount()
		if !isForTask || s.GetRequired() || id >= later.ID { // checkpoint.from begins a new training
			continue
		}
		source := resumedTask{job: st.Job(id), index: s.GetFromFirst() + task.Index - s.GetFirst()}
		if source.job == nil {
			c.removedJobs = append(c.removedJobs, id)
			continue
		}
		if source.index >= source.job.Size || source.job.TakenOver(source.index) {
			continue
		}
		isRerun := func(a *volleyv1.Attempt) bool { return a.GetStartedAt() > later.Created }
		source.attempts = slices.DeleteFunc(slices.Clone(st.Task(source.job, source.index).GetAttempts()), isRerun)
		if firstResumable(source.job, source.index, source.attempts) >= 0 {
			return source
		}
	}
	return resumedTask{}
}

// firstResumable returns the position of the first attempt that has left a checkpoint, or -1.
func firstResumable(j *state.Job, index uint64, attempts []*volleyv1.Attempt) int {
	if j.Spec.GetCheckpoint() == nil {
		return -1
	}
	firstSaving := state.FirstSavingAttempt(j, index)
	return slices.IndexFunc(attempts, func(a *volleyv1.Attempt) bool { return mayHaveLeftCheckpoint(a, firstSaving) })
}

// mayHaveLeftCheckpoint takes state.FirstSavingAttempt. The directory of an attempt that died with its worker is saved
// later, without a report.
func mayHaveLeftCheckpoint(a *volleyv1.Attempt, firstSaving uint32) bool {
	hasSaved := firstSaving > 0 && a.GetAttempt() >= firstSaving
	diedWithWorker := a.ExitCode == nil && a.GetStatusReason() != why.NotStarted
	return hasSaved || diedWithWorker
}
