// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// listReusedJobs returns the jobs that have made the results which a job reuses.
func listReusedJobs(j *state.Job) map[uint64]bool {
	jobs := map[uint64]bool{}
	for _, rows := range j.EarlierRows() {
		jobs[rows.GetJob()] = true
	}
	for _, origin := range j.ReusedRuns() {
		jobs[origin.Job] = true
	}
	return jobs
}

// hasSucceeded reports whether all records that a caller held are done. Those of a forgotten job count as done.
func hasSucceeded(st *state.State, c *volleyv1.Caller) bool {
	j := st.Job(c.GetJob())
	isOpen := func(h *volleyv1.Handout) bool { return j != nil && !isHandoutDone(st, j, h) }
	return len(c.GetHandouts()) > 0 && !slices.ContainsFunc(c.GetHandouts(), isOpen)
}

func isHandoutDone(st *state.State, j *state.Job, h *volleyv1.Handout) bool {
	held := sharding.Run{First: h.GetFirst(), Count: h.GetCount()}
	if h.Shard != nil {
		return areRecordsDone(st, j, h.GetShard(), held)
	}
	for task := held.First; task < held.End(); task++ {
		if !areRecordsDone(st, j, task, sharding.Run{Count: 1}) {
			return false
		}
	}
	return true
}

func areRecordsDone(st *state.State, j *state.Job, task uint64, offsets sharding.Run) bool {
	switch {
	case task >= j.Size:
		return false
	case j.TaskState(st, task) == volleyv1.JobState_JOB_STATE_SUCCEEDED:
		return !slices.ContainsFunc(j.FailedRecords(task), func(r sharding.Run) bool { return r.First < offsets.End() && offsets.First < r.End() })
	}
	return slices.ContainsFunc(j.DoneRecords(task), func(r sharding.Run) bool { return r.First <= offsets.First && offsets.End() <= r.End() })
}
