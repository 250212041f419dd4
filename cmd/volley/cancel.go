// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/render"
)

func newCancelCommand(a *app) *cobra.Command {
	var terminate bool
	var reason string
	c := &cobra.Command{
		Use:   "cancel JOB...",
		Short: "Cancel jobs",
		Long: `Cancel jobs. Tasks that have not started fail. Running tasks finish, unless
--terminate stops them: SIGTERM, then SIGKILL after the job's grace period.`,
		Example:           "  volley cancel 3 --terminate --reason 'wrong data set'",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: completeJob(a, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runCancel(cmd.Context(), a, args, terminate, reason)
		},
	}
	c.Flags().BoolVar(&terminate, "terminate", false, "stop running tasks too")
	c.Flags().StringVar(&reason, "reason", "", "`text` to record as the tasks' status reason")
	return c
}

func runCancel(ctx context.Context, a *app, names []string, terminate bool, reason string) error {
	return a.withSession(ctx, func(s *session) error {
		ids, err := resolveJobIDs(ctx, s, a.err, "cancel", names)
		if err != nil {
			return err
		}
		// Cancel the remaining jobs even after an error.
		var errs error
		for _, id := range ids {
			err := cancelOne(ctx, a.out, s, id, reason, terminate)
			if err == nil {
				continue
			}
			if errs != nil {
				a.printError(a.err, exitStatus(ctx, err), err)
				continue
			}
			errs = err
		}
		return errs
	})
}

func cancelOne(ctx context.Context, stdout io.Writer, s *session, id, reason string, terminate bool) error {
	d, err := s.Job(ctx, client.Ref{ID: id})
	if err != nil {
		return err
	}
	// Not an error: the job has ended, which is what was asked for.
	if client.Terminal(d.Job.State) {
		fmt.Fprintf(stdout, "job %s has already ended: %s\n", id, render.Enum(d.Job.State))
		return nil
	}
	do, done := s.Cancel, "cancelled"
	if terminate {
		do, done = s.Terminate, "terminated"
	}
	if err := do(ctx, id, reason); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "job %s %s%s\n", id, done, stillRunningHint(ctx, s, id, terminate))
	return nil
}

// stillRunningHint points to --terminate if a cancel has left tasks running.
func stillRunningHint(ctx context.Context, s *session, id string, terminate bool) string {
	d, err := s.Job(ctx, client.Ref{ID: id})
	if err != nil || terminate {
		return ""
	}
	n := d.Job.GetCounts().GetRunning()
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; %s still running: `volley cancel --terminate %s` stops running tasks", render.Plural(n, "task"), id)
}
