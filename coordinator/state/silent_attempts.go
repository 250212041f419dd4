// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/text/why"
)

// defaultSilentAttempts stands in for retry.attempts after a silent attempt.
const defaultSilentAttempts = 3

// AttemptRef names an attempt of a task, and the worker that has it.
type AttemptRef struct {
	Job, Index      uint64
	Attempt, Worker uint32
}

// ListRunningAttempts returns the running attempts of a job's own tasks.
func ListRunningAttempts(st *State, j *Job) (list []AttemptRef) {
	for _, id := range j.Leases() {
		l := st.Lease(id)
		for i := range l.running.All() {
			list = append(list, AttemptRef{j.ID, i, l.Attempt, l.Worker})
		}
	}
	return list
}

// HasSilentAttempts reports whether the job's silenceTimeout has ended an attempt.
func HasSilentAttempts(j *Job) bool {
	if j.Spec.GetSilenceTimeoutMs() == 0 {
		return false
	}
	for _, r := range j.reasons {
		if why.IsSilent(r.status) {
			return true
		}
	}
	return false
}

// HasEndedSilent reports whether the job's silenceTimeout has ended the last attempt of task i.
func HasEndedSilent(j *Job, i uint64) bool {
	_, r := j.recordOf(i)
	return why.IsSilent(j.reasons[r.reason].status)
}

// ListSilentAttempts returns, for each task that has one, the last attempt that the job's silenceTimeout has ended. If
// there is any, it reads the records of all tasks.
func ListSilentAttempts(j *Job) (list []AttemptRef) {
	if !HasSilentAttempts(j) {
		return nil
	}
	for _, n := range slices.Sorted(maps.Keys(j.chunks)) {
		c := j.chunks[n]
		for k, r := range c.recs {
			for earlier := c.history[uint16(k)]; len(earlier) > 0 && !why.IsSilent(j.reasons[r.reason].status); earlier = earlier[:len(earlier)-1] {
				r = earlier[len(earlier)-1]
			}
			if why.IsSilent(j.reasons[r.reason].status) {
				list = append(list, AttemptRef{j.ID, n<<chunkBits + uint64(k), uint32(r.attempt), r.worker})
			}
		}
	}
	return list
}

// ListStepJobs returns the jobs that a flow has started, or only that of one step.
func ListStepJobs(st *State, flow *Job, step *uint64) []*Job {
	return slices.DeleteFunc(stepJobsOfRun(st, flow), func(j *Job) bool { return step != nil && uint64(j.Spec.GetStepOf().GetIndex()) != *step })
}

// ListPointJobs returns the point jobs of a sweep that still exist, or only that of one task.
func ListPointJobs(st *State, j *Job, task *uint64) (list []*Job) {
	if j.points == nil {
		return nil
	}
	for _, i := range slices.Sorted(maps.Keys(j.points.jobs)) {
		if point := st.Job(j.points.jobs[i]); point != nil && (task == nil || i == *task) {
			list = append(list, point)
		}
	}
	return list
}
