// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newCancelCommand(a *app) *cobra.Command {
	var terminate, all bool
	var reason, where string
	c := &cobra.Command{
		Use:   "cancel JOB[:INDEXES]... | --all",
		Short: "Cancel jobs, or some of their tasks",
		Long: `Cancel jobs. Tasks that have not started fail. Running tasks finish, unless
--terminate stops them: SIGTERM, then SIGKILL after the job's grace period.

Tasks that are named by index (3:7, 3:10-19,25, 3:100-) or by --where are stopped
even if they run, and the others go on. The condition is one of volley results,
and sees the latest values of running tasks.

A name means the newest job of that name. --all means all your jobs that have not ended.
To cancel some of them, list those with volley ls.`,
		Example: "  volley cancel 3 --terminate --reason 'wrong data set'\n" +
			"  volley cancel train:7\n  volley cancel train --where 'loss > 10 or rate == 0.3'\n" +
			"  volley cancel $(volley ls --user me --name 'sweep*' --limit 0 -o name)",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeJob(a, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("where") && where == "" {
				return usagef("--where is empty: leave it out to cancel the whole job")
			}
			if all && (len(args) > 0 || where != "") {
				return usagef("--all cancels all your jobs, so it takes neither a JOB nor --where")
			}
			if !all && len(args) == 0 {
				return usagef("cancel wants a JOB or --all%s", suggestNewestJob(cmd.Context(), a, folder.UnfinishedStates...))
			}
			if where != "" || strings.Contains(strings.Join(args, " "), ":") {
				return runCancelTasks(cmd.Context(), a, args, where, reason)
			}
			return runCancel(cmd.Context(), a, args, terminate, reason)
		},
	}
	c.Flags().BoolVar(&all, "all", false, "cancel all your jobs that have not ended")
	c.Flags().BoolVar(&terminate, "terminate", false, "stop running tasks too")
	c.Flags().StringVar(&reason, "reason", "", "`text` to record as the tasks' status reason")
	c.Flags().StringVar(&where, "where", "", "stop only the tasks of which this `condition` is true")
	return c
}

const (
	// confirmCancelWithin is how long cancel waits for nodes to give back the tasks that they have not started.
	confirmCancelWithin = 2 * time.Second
	// describeBatch is how many jobs a coordinator describes in one call.
	describeBatch = 1000
)

// runCancel cancels many jobs at once, since one after the other it would trail behind the workers that start
// short ones. It goes on after an error. No names mean all of the user's jobs.
func runCancel(ctx context.Context, a *app, names []string, terminate bool, reason string) error {
	return a.withSession(ctx, func(s *session) error {
		ids, err := findJobsToCancel(ctx, a, s, names)
		if err != nil {
			return err
		}
		ids = withoutRepeats(ids)
		before, err := describeByID(ctx, s, ids)
		if err != nil {
			return err
		}
		do := s.Cancel
		if terminate {
			do = s.Terminate
		}
		errs := callConcurrently(len(ids), func(i int) error {
			if client.Terminal(before[ids[i]].GetState()) {
				return nil
			}
			return do(ctx, ids[i], reason)
		})
		var cancelled []string
		for i, id := range ids {
			if errs[i] == nil {
				cancelled = append(cancelled, id)
			}
		}
		after := awaitConfirmation(ctx, s, cancelled)
		var first error
		for i, id := range ids {
			switch {
			case errs[i] == nil:
				fmt.Fprintf(a.out, "job %s %s\n", id, describeCancel(before[id], after[id], terminate))
			case ctx.Err() != nil:
			case first == nil:
				first = errs[i]
			default:
				a.printError(a.err, exitStatus(ctx, errs[i]), errs[i])
			}
		}
		if ctx.Err() != nil {
			fmt.Fprintln(a.err, "more jobs than those listed may have been cancelled: run the command again to be sure of all")
			return ctx.Err()
		}
		noteNamesakes(ctx, a.err, s, withoutRepeats(names), before)
		return first
	})
}

func findJobsToCancel(ctx context.Context, a *app, s *session, names []string) (ids []string, _ error) {
	if len(names) > 0 {
		return resolveJobIDs(ctx, s, a.err, "cancel", names)
	}
	for job, err := range listOwnJobs(ctx, s, folder.UnfinishedStates...) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, job.GetId())
	}
	if ids == nil {
		a.note("nothing to cancel: all your jobs have ended")
	}
	return ids, nil
}

// withoutRepeats returns the first of equal words, in their order.
func withoutRepeats(words []string) []string {
	seen := make(map[string]bool, len(words))
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		repeated := seen[word]
		seen[word] = true
		return repeated
	})
}

// noteNamesakes says if the caller has more jobs of a name that have not ended, since a name means only one.
// Arguments that are the ids of jobs in byID are no names.
func noteNamesakes(ctx context.Context, stderr io.Writer, s *session, names []string, byID map[string]*volleyv1.Job) {
	for _, name := range names {
		if byID[name] != nil {
			continue
		}
		for job, err := range s.List(ctx, &volleyv1.ListJobsRequest{Name: name, Mine: true, States: folder.UnfinishedStates}) {
			if err != nil {
				return // it is only a hint
			}
			if !job.GetCancelled() {
				fmt.Fprintf(stderr, "more of your jobs are called %q and have not ended: `volley cancel --help` shows how to cancel all\n", name)
				break
			}
		}
	}
}

// describeByID returns the jobs that the coordinator knows; with an error, those that it has got so far.
func describeByID(ctx context.Context, s *session, ids []string) (map[string]*volleyv1.Job, error) {
	jobs := make(map[string]*volleyv1.Job, len(ids))
	for batch := range slices.Chunk(ids, describeBatch) {
		details, err := s.Describe(ctx, false, batch...)
		if err != nil {
			return jobs, err
		}
		for _, d := range details {
			jobs[d.GetJob().GetId()] = d.GetJob()
		}
	}
	return jobs, nil
}

// unconfirmedTasks counts the tasks of a cancelled job that a node still has and could start. job may be nil.
func unconfirmedTasks(job *volleyv1.Job) uint64 {
	return job.GetCounts().GetRunnable() + job.GetCounts().GetStarting()
}

// awaitConfirmation returns cancelled jobs once they have no unconfirmedTasks, or after confirmCancelWithin. Those
// that it could not ask about are missing: they are cancelled all the same.
func awaitConfirmation(ctx context.Context, s *session, ids []string) map[string]*volleyv1.Job {
	jobs, deadline := map[string]*volleyv1.Job{}, time.Now().Add(confirmCancelWithin)
	ctx, cancel := context.WithTimeout(ctx, 2*confirmCancelWithin) // a call would wait for a coordinator that has died
	defer cancel()
	for pause := time.Millisecond; ; pause = clock.NextPause(pause, time.Millisecond, 100*time.Millisecond) {
		latest, err := describeByID(ctx, s, ids)
		maps.Copy(jobs, latest)
		ids = slices.DeleteFunc(ids, func(id string) bool { return unconfirmedTasks(latest[id]) == 0 })
		if err != nil || len(ids) == 0 || time.Now().After(deadline) || clock.Sleep(ctx, pause) != nil {
			return jobs
		}
	}
}

// describeCancel says what a cancel has done to a job. after is nil if that is not known.
func describeCancel(before, after *volleyv1.Job, terminate bool) string {
	// Not an error: the job has ended, which is what was asked for.
	if client.Terminal(before.GetState()) {
		return "has already ended: " + render.Enum(before.GetState())
	}
	if after.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
		return "has already ended: " + render.Enum(after.GetState())
	}
	text := "cancelled"
	if terminate {
		text = "terminated"
	}
	if n := unconfirmedTasks(after); n > 0 {
		text += fmt.Sprintf("; %s may still start, on a node that has not confirmed this yet", render.Plural(n, "task"))
	}
	if n := after.GetCounts().GetRunning(); n > 0 && !terminate {
		text += fmt.Sprintf("; %s still running: `volley cancel --terminate %s` stops running tasks", render.Plural(n, "task"), after.GetId())
	}
	return text
}
