// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// isKeptWaiting reports whether a hold or JobSpec.not_before is what a job, or one task of it, has to be explained by.
// Tasks that run, and the job if all of them do, are explained as ever.
func isKeptWaiting(j *state.Job, task *uint64, now volleyv1.JobState) bool {
	if !j.IsKeptWaiting() || !j.Live() {
		return false
	}
	if task != nil {
		return now == volleyv1.JobState_JOB_STATE_PENDING || now == volleyv1.JobState_JOB_STATE_RUNNABLE
	}
	if multi := j.MultiNode(); multi != nil {
		return multi.Phase == state.MultiNodeWaiting
	}
	return j.Counts().GetPending()+j.Counts().GetRunnable() > 0
}

// explainKeptWaiting explains a job that is held or too early. now is in Unix milliseconds.
func explainKeptWaiting(j *state.Job, task *uint64, what string, now int64, r *volleyv1.ExplainJobResponse) {
	r.Tier = volleyv1.WaitTier_WAIT_TIER_HELD
	target := j.ID
	if j.IsPointJob() {
		target = j.Spec.GetSweepPoint().GetJob()
	}
	switch {
	case j.IsHeldByOperator():
		r.Reason = what + " is held by an operator"
		r.Remedy = fmt.Sprintf("ask an operator to run `volley release %d`", target)
	case j.IsHeld():
		r.Reason = what + " is held"
		r.Remedy = fmt.Sprintf("`volley release %d` lets it start", target)
	default:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_DEPENDENCY
		begin := j.Spec.GetNotBefore()
		left := time.Duration(max(begin-now, 0)) * time.Millisecond
		r.Reason = fmt.Sprintf("%s waits for its time to begin, %s, which is in %s", what, time.UnixMilli(begin).UTC().Format("2006-01-02 15:04:05 MST"), render.Duration(left))
	}
	if c := j.Counts(); task == nil && c.GetRunning() > 0 {
		r.Reason += fmt.Sprintf(": %s %s on, and no other starts", plural(c.GetRunning(), "task"), verb(c.GetRunning(), "runs", "run"))
	}
}
