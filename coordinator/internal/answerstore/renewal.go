// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxFailedRuns bounds the handouts of one job in StoredAnswer.failures.
const maxFailedRuns = 64

// withFailure returns StoredAnswer.failures after further records of a job have failed.
func withFailure(earlier []*volleyv1.Caller, job uint64, failed []*volleyv1.Handout) []*volleyv1.Caller {
	all := slices.Concat(failed, findCallerOfJob(earlier, job).GetHandouts())
	return withCaller(earlier, &volleyv1.Caller{Job: job, Handouts: all[:min(len(all), maxFailedRuns)]})
}

// triesAgain reports whether a caller runs a record that has failed. reusedByCaller and reusedByFailed are the jobs whose
// results their jobs reuse: a job that has results in common with another has its program, and runs what that has left.
func triesAgain(now, failed *volleyv1.Caller, reusedByCaller, reusedByFailed map[uint64]bool) bool {
	if now.GetJob() == failed.GetJob() {
		return len(handout.ListOverlapping(failed.GetHandouts(), now.GetHandouts())) > 0
	}
	for job := range reusedByCaller {
		if job == failed.GetJob() || reusedByFailed[job] {
			return true
		}
	}
	return false
}

// isWorthRenewing reports whether an answer is more likely at fault than the job's program: that has succeeded for
// something else, or there is nothing else.
func isWorthRenewing(j *state.Job) bool {
	isAlone := j.Size == 1 && j.RecordCounts().GetTotal() <= 1
	return isAlone || state.HasAnySuccess(j)
}
