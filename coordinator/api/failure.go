// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/causes"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// causesOfOneJob returns the finder for a response about a single job.
func causesOfOneJob(ctx context.Context, st *state.State, secrets *secret.Keeper) causes.Finder {
	return causes.Finder{State: st, Caller: request.RightsOf(ctx), Secrets: secrets, WalksAllTasks: true}
}

// explainFailure returns ExplainJobResponse.failure. remedy is that of the explanation, which the job's schedule or a
// later attempt overrules.
func explainFailure(finder causes.Finder, j *state.Job, task *uint64, remedy string) (c *volleyv1.Cause) {
	if task == nil {
		c = finder.OfJob(j)
	} else {
		c = finder.OfTask(j, *task)
	}
	if c == nil {
		return nil
	}
	hasExample := c.GetExampleTask() != "" && j.SweepTask() == "" // only the remedy names a rank by the task of its sweep
	if look, rest, _ := strings.Cut(remedy, "`; then "); hasExample && strings.HasPrefix(look, "look at ") {
		remedy = rest // the cause has a field for its example
	}
	run := cmp.Or(finder.State.Job(j.Spec.GetStepOf().GetJob()), j)
	if c.GetSchedule() != "" && run.Spec.GetSubmitDir() != "" && !j.FailedByDependency(task) {
		remedy = fmt.Sprintf("%s runs a snapshot: after a fix, run `volley schedule create FILE` again, then `volley rerun %d --newest`; "+
			"`volley rerun %[2]d` tries again unchanged", c.GetSchedule(), run.ID)
	}
	c.Remedy = cmp.Or(pointToLastAttempt(finder.State, run), remedy)
	return c
}

// withFailure returns a copy of a failed job with its cause, and any other job as it is. Call it outside a view.
func withFailure(ctx context.Context, eng Engine, secrets *secret.Keeper, job *volleyv1.Job) *volleyv1.Job {
	if job.GetState() != volleyv1.JobState_JOB_STATE_FAILED {
		return job
	}
	told := proto.CloneOf(job)
	err := request.ViewWholeJob(ctx, eng, job.GetId(), func(st *state.State, j *state.Job) { told.Failure = causesOfOneJob(ctx, st, secrets).OfJob(j) })
	if err != nil {
		return job // deleted meanwhile
	}
	return told
}
