// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// listUnfinishedJobs returns a user's jobs that have not ended, the newest first. In that order, ending one starts
// none that depends on it.
func listUnfinishedJobs(ctx context.Context, s *session, user string) (jobs []*volleyv1.Job, _ error) {
	req := &volleyv1.ListJobsRequest{User: user, States: []volleyv1.JobState{
		volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE,
		volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING,
	}}
	for j, err := range s.List(ctx, req) {
		if err != nil {
			return nil, fmt.Errorf("list the jobs of %s: %w", user, err)
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// printJobsOfRevoked does not fail, because the revocation has succeeded. Admins who revoke themselves get no list.
// It prints to stderr, since scripts read what was revoked from stdout.
func printJobsOfRevoked(ctx context.Context, a *app, s *session, id *volleyv1.Identity) {
	if !pki.Role(id.GetRole()).IsUser() {
		return
	}
	jobs, err := listUnfinishedJobs(ctx, s, id.GetName())
	if err != nil {
		a.showWarnings(finding.CheckIncomplete.New(id.GetName(), err.Error()))
	}
	for _, j := range jobs {
		fmt.Fprintf(a.err, "  job %s (%s) is still %s\n", j.GetId(), render.Clean(j.GetName()), strings.TrimPrefix(j.GetState().String(), "JOB_STATE_"))
	}
	if len(jobs) > 0 {
		fmt.Fprintf(a.err, "`volley identity revoke %s/%s --terminate` ends these jobs\n", id.GetRole(), id.GetName())
	}
}

func terminateJobsOfRevoked(ctx context.Context, a *app, s *session, user string) error {
	jobs, err := listUnfinishedJobs(ctx, s, user)
	for _, j := range jobs {
		if err := s.Terminate(ctx, j.GetId(), "its owner was revoked"); err != nil && client.Kind(err) != client.NotFound {
			return err
		}
		a.printf("  job %s (%s) is terminated\n", j.GetId(), render.Clean(j.GetName()))
	}
	return err
}
