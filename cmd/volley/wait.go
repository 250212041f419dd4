// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func newWaitCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "wait JOB...",
		Short: "Wait until jobs have ended",
		Long: `Wait until all the jobs have ended, and exit with the status that run would have.

If no process runs the tasks of .volley, this one runs them while it waits. Progress
and a table of failures go to stderr. Ctrl-C stops waiting and does not cancel
the jobs. For a job of "volley submit --on", it then writes results.to and outputs.to here.`,
		Example:           "  volley wait 3 4",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: completeJob(a, 0),
		RunE:              func(cmd *cobra.Command, args []string) error { return runWait(cmd.Context(), a, args) },
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

func runWait(ctx context.Context, a *app, names []string) (err error) {
	format, err := a.format()
	if err != nil {
		return err
	}
	l := newLauncher(a).New(launch.Request{Worker: &folder.WorkerOptions{}, Script: a.script.forLaunch()})
	defer closeLaunch(ctx, a, l, &err)
	if err := l.PlaceForWait(ctx, names); err != nil {
		return err
	}
	s := l.Session
	ids, err := resolveJobIDs(ctx, s, a.err, "wait", names)
	if err == nil {
		ids, err = l.Join(ctx, ids)
	}
	if err != nil {
		return err
	}
	f := followOptions{script: a.script}
	if a.terminal(a.err) || format == render.FormatTable || format == render.FormatWide {
		f.view, f.style = liveView(a, a.err), a.errStyle()
	}
	var jobs []*volleyv1.Job
	for _, id := range ids {
		j, err := followJob(ctx, a.err, s, id, f)
		if err != nil {
			return err
		}
		jobs = append(jobs, j)
	}
	s.NeedNoWorker()
	if err := printList(a, format, "jobs", jobListing(time.Now()), render.Slice(jobs)); err != nil {
		return err
	}
	if format == render.FormatTable || format == render.FormatWide {
		printGPUUse(ctx, a, s, jobs)
		if err := printFailuresOf(ctx, a, s, jobs); err != nil {
			return err
		}
	}
	others, err := deliverResults(ctx, a, s, jobs)
	warnOfMissingCopies(ctx, a, s, others)
	warnOfChangedInputs(ctx, a, s, jobs)
	err = errors.Join(err, publishAwaitedTables(ctx, a, s, others))
	for _, j := range jobs {
		err = errors.Join(err, jobExitError(j))
	}
	return err
}

// warnOfChangedInputs says which of the first jobs ran with another file or package than was submitted.
func warnOfChangedInputs(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job) {
	const most = 100
	for _, j := range jobs[:min(len(jobs), most)] {
		if j.GetFlow() {
			flow, _ := s.Flow(ctx, j.GetId()) // the job has ended either way
			for _, step := range flow.GetSteps() {
				if hasResults(step.GetJob()) {
					warnOfChangedInputs(ctx, a, s, []*volleyv1.Job{step.GetJob()})
				}
			}
			continue
		}
		e, _ := s.Explain(ctx, client.Ref{ID: j.GetId()}) // as above
		for _, remark := range e.GetRemarks() {
			if strings.Contains(remark.GetReason(), sharding.ChangedInput) {
				fmt.Fprintf(a.err, "warning: job %s: %s: %s\n", j.GetId(), render.Plural(remark.GetCount(), "task"), render.Clean(remark.GetReason()))
			}
		}
	}
}

// printFailuresOf writes the table of failures of the first few failed jobs to stderr.
func printFailuresOf(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job) error {
	const most = 10
	for _, j := range jobs {
		if failure := j.GetCompanionError(); failure != "" {
			fmt.Fprintf(a.err, "job %s: %s\n", j.GetId(), render.Clean(failure))
		}
		if j.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
			for _, warning := range render.SummaryWarnings(j.GetSummary()) {
				fmt.Fprintf(a.err, "warning: job %s: %s\n", j.GetId(), warning)
			}
		}
	}
	failed := slices.DeleteFunc(slices.Clone(jobs), func(j *volleyv1.Job) bool { return j.GetCounts().GetFailed() == 0 || jobExitError(j) == nil })
	if len(failed) > most {
		fmt.Fprintf(a.err, "\nthe first %d of %d failed jobs:\n", most, len(failed))
	}
	for _, j := range failed[:min(len(failed), most)] {
		if j.GetFlow() {
			fmt.Fprintln(a.err)
			_, _ = printFlow(ctx, a, s, a.err, j.GetId()) // it has ended either way
			continue
		}
		for _, line := range progress.BudgetStopLines(j, true) {
			fmt.Fprintf(a.err, "job %s: %s\n", j.GetId(), line)
		}
		d, jobErr := s.Job(ctx, client.Ref{ID: j.GetId()})
		e, explainErr := s.Explain(ctx, client.Ref{ID: j.GetId()})
		if jobErr != nil || explainErr != nil {
			continue // the job has ended either way
		}
		r := progress.Report{Job: j, Style: a.errStyle()}
		addFailures(ctx, a, s, &r, d.GetSpec(), e)
		if err := progress.Failures(a.err, r); err != nil {
			return err
		}
	}
	return nil
}
