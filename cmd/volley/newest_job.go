// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// listOwnJobs lists the jobs that the user has submitted, newest first, without those that are parts of others.
func listOwnJobs(ctx context.Context, s *session, states ...volleyv1.JobState) iter.Seq2[*volleyv1.Job, error] {
	return func(yield func(*volleyv1.Job, error) bool) {
		for j, err := range s.List(ctx, &volleyv1.ListJobsRequest{Mine: true, States: states}) {
			if j.GetFlowId() != "" || j.GetSweepTask() != "" {
				continue
			}
			if !yield(j, err) {
				return
			}
		}
	}
}

// findNewestJobs returns up to n of listOwnJobs. It has a session of its own, since wait needs its job before it opens one.
func findNewestJobs(ctx context.Context, a *app, n int, states ...volleyv1.JobState) (jobs []*volleyv1.Job, err error) {
	err = a.withSession(ctx, func(s *session) error {
		for j, err := range listOwnJobs(ctx, s, states...) {
			if err != nil {
				return err
			}
			jobs = append(jobs, j)
			if len(jobs) == n {
				break
			}
		}
		return nil
	})
	return jobs, err
}

func formatJobLabel(j *volleyv1.Job) string {
	return fmt.Sprintf("%s (%s)", j.GetId(), render.Clean(j.GetName()))
}

// defaultToNewestJobs makes a reading command take the user's newest jobs for those of its arguments that are missing.
// needed is 1 or 2.
func defaultToNewestJobs(a *app, c *cobra.Command, needed int) *cobra.Command {
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		missing := needed - len(args)
		if missing <= 0 {
			return run(cmd, args)
		}
		jobs, err := findNewestJobs(cmd.Context(), a, missing)
		switch {
		case err != nil:
			return err
		case len(jobs) < missing:
			text := fmt.Sprintf("%s needs %s, and you have %d: `volley run` starts one", cmd.Name(), render.Plural(needed, "job"), len(jobs))
			return &client.Error{Kind: client.NotFound, Msg: text}
		case missing == 1:
			a.note("using your newest job, " + formatJobLabel(jobs[0]))
			return run(cmd, append(args, jobs[0].GetId()))
		}
		a.note("using your newest jobs, " + formatJobLabel(jobs[1]) + " and " + formatJobLabel(jobs[0]))
		return run(cmd, []string{jobs[1].GetId(), jobs[0].GetId()})
	}
	return c
}

// requireJob is the check of arguments for a command that changes its job, and so does not guess which.
func requireJob(a *app, check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usagef("%w%s", wrongArgs(cmd, args), suggestNewestJob(cmd.Context(), a))
		}
		return check(cmd, args)
	}
}

// suggestNewestJob returns the end of an error about a missing JOB. It is empty if no job in those states is found soon.
func suggestNewestJob(ctx context.Context, a *app, states ...volleyv1.JobState) string {
	const patience = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	a.retryFor = "0"
	if opener(a).IsOnEC2() { // a mistake must not start an instance
		return ""
	}
	jobs, _ := findNewestJobs(ctx, a, 1, states...) // it is only a hint
	if len(jobs) == 0 {
		return ""
	}
	return "; did you mean job " + formatJobLabel(jobs[0]) + "?"
}
