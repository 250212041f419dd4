// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newHoldCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "hold JOB...",
		Short: "Keep the waiting tasks of jobs from starting",
		Long: `Keep the waiting tasks of jobs from starting, until volley release. Tasks that run go
on, but their retries wait. A held job starts no machine, and is in nobody's way.

If an operator holds the job of another user, only an operator can release it.
A flow cannot be held, but the job of a step can.`,
		Example:           "  volley hold train\n  volley hold 17 18",
		Args:              requireJob(a, cobra.ArbitraryArgs),
		ValidArgsFunction: completeJob(a, 0),
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx := cmd.Context()
			return a.withSession(ctx, func(s *session) error { return holdJobs(ctx, a, s, names) })
		},
	}
}

func newReleaseCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "release JOB...",
		Short:             "Let the tasks of held jobs start",
		Long:              "Undo volley hold. In a .volley, a job that was running in the background goes on there.",
		Example:           "  volley release train",
		Args:              requireJob(a, cobra.ArbitraryArgs),
		ValidArgsFunction: completeJob(a, 0),
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx := cmd.Context()
			return a.withSession(ctx, func(s *session) error { return releaseJobs(ctx, a, s, names) })
		},
	}
}

func holdJobs(ctx context.Context, a *app, s *session, names []string) error {
	ids, err := resolveJobIDs(ctx, s, a.err, "hold", names)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if err := s.UpdateJob(ctx, &volleyv1.UpdateJobRequest{JobId: id, Held: new(true)}); err != nil {
			return err
		}
		running := ""
		d, _ := s.Job(ctx, client.Ref{ID: id}) // it only adds a detail
		if n := d.GetJob().GetCounts().GetRunning(); n > 0 {
			running = ", with " + render.Plural(n, "task") + " still running"
		}
		a.printf("job %s held%s: `volley release %[1]s` lets it go on\n", id, running)
	}
	return nil
}

func releaseJobs(ctx context.Context, a *app, s *session, names []string) error {
	ids, err := resolveJobIDs(ctx, s, a.err, "release", names)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if err := s.PlaceForJob(ctx, id, false); err != nil {
			return err
		}
		if err := s.UpdateJob(ctx, &volleyv1.UpdateJobRequest{JobId: id, Held: new(false)}); err != nil {
			return err
		}
		a.printf("job %s released\n", id)
	}
	if s.LacksWorker() && !s.ContinuesOnClose() {
		fmt.Fprintf(a.err, "no worker runs in %s: `volley wait %s` starts one\n", s.Dir(), strings.Join(ids, " "))
	}
	return nil
}

// heldCell is what listings say of a hold.
func heldCell(j *volleyv1.Job) string {
	if j.GetHeld() {
		return "yes"
	}
	return ""
}

// noteHeldJobs says below a listing how held jobs go on, and returns the others.
func noteHeldJobs(a *app, jobs []*volleyv1.Job) (others []*volleyv1.Job) {
	if i := slices.IndexFunc(jobs, (*volleyv1.Job).GetHeld); i >= 0 {
		fmt.Fprintf(a.err, "a held job starts no task until it is released, as with `volley release %s`\n", jobs[i].GetId())
	}
	return slices.DeleteFunc(jobs, (*volleyv1.Job).GetHeld)
}
