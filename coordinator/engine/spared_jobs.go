// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sparedJobs are the newest ended run of each schedule, and what schedules and unfinished flows name. It is valid until
// the next entry.
type sparedJobs struct {
	state *state.State
	// Each is nil until it is needed.
	named      map[uint64]string
	newestRuns map[uint64]bool
}

func (sp *sparedJobs) contains(j *state.Job) bool {
	if sp.named == nil {
		sp.named = sp.state.JobsNamedByStoredWork()
	}
	if sp.newestRuns == nil && j.Spec.GetFiring() != nil {
		sp.newestRuns = findNewestRuns(sp.state)
	}
	return sp.named[j.ID] != "" || sp.newestRuns[j.ID]
}

// findNewestRuns walks over all ended jobs.
func findNewestRuns(s *state.State) map[uint64]bool {
	newest := map[state.ScheduleKey]uint64{}
	for _, id := range s.EndedJobs() {
		j := s.Job(id)
		if firing := j.Spec.GetFiring(); firing != nil && j.Spec.GetStepOf() == nil && !j.IsCompanion() {
			key := state.ScheduleKey{User: firing.GetUser(), Name: firing.GetSchedule()}
			newest[key] = max(newest[key], id)
		}
	}
	runs := map[uint64]bool{}
	for key, id := range newest {
		if schedule := s.Schedules().Get(key); schedule != nil {
			runs[id] = true
			runs[findLatestEndedRun(schedule).GetJob()] = true
		}
	}
	return runs
}

// findLatestEndedRun goes by days and times. After a repair or a backfill, the newest job is that of another run.
func findLatestEndedRun(s *volleyv1.ScheduleStatus) (latest *volleyv1.ScheduleRun) {
	for _, run := range s.GetHistory() {
		if run.GetJobState() != volleyv1.JobState_JOB_STATE_UNSPECIFIED && state.CompareRuns(run, latest) >= 0 {
			latest = run
		}
	}
	return latest
}
