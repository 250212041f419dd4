// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"strconv"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// findAttemptToAwait returns the job that a rerun of id goes to, so that `rerun ID && wait ID` mean one job. A job that
// has succeeded gives way only to an attempt under way. If anything cannot be read, the job stands for itself.
func findAttemptToAwait(ctx context.Context, c *client.Client, id string) string {
	named, err := c.Job(ctx, client.Ref{ID: id})
	if err != nil || !client.Terminal(named.GetJob().GetState()) || named.GetJob().GetSweepTask() != "" {
		return id
	}
	lastID := findLastAttempt(ctx, c, named)
	if lastID == id {
		return id
	}
	last, err := c.Job(ctx, client.Ref{ID: lastID})
	if err != nil || last.GetJob().GetName() != named.GetJob().GetName() || // a part of a run's job has its firing too
		named.GetJob().GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED && client.Terminal(last.GetJob().GetState()) {
		return id
	}
	return lastID
}

// findLastAttempt is state.LastAttempt for a client.
func findLastAttempt(ctx context.Context, c *client.Client, named *volleyv1.JobDetail) string {
	job, last := named.GetJob(), named.GetJob().GetId()
	if firing := named.GetSpec().GetFiring(); firing != nil {
		req := &volleyv1.ListScheduleRunsRequest{Name: state.KeyOfFiring(firing).String(), From: firing.GetDay(), Until: firing.GetDay(), Limit: state.MaxHistoryLen}
		list, _ := c.ScheduleRuns(ctx, req) // the schedule may have been removed
		for _, r := range list.GetRuns() {
			if r.GetJob() != nil && state.CompareRuns(r.GetRun(), state.RunOfFiring(firing)) == 0 {
				return r.GetJob().GetId()
			}
		}
	}
	if !job.GetFlow() {
		return last
	}
	for later, err := range c.List(ctx, &volleyv1.ListJobsRequest{Name: job.GetName(), User: job.GetUser(), Since: job.GetCreatedAt(), Flows: true, Ascending: true}) {
		if err != nil {
			break
		}
		if d, err := c.Job(ctx, client.Ref{ID: later.GetId()}); err == nil && strconv.FormatUint(d.GetSpec().GetRunLink().GetContinues(), 10) == last {
			last = later.GetId()
		}
	}
	return last
}
