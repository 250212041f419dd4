// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// deliverWritten puts what the tasks of a job have written into its project. The report may be nil.
func deliverWritten(ctx context.Context, a *app, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec, d download.Delivery) (*download.Report, error) {
	if !download.Delivers(spec) {
		return nil, nil //nolint:nilnil // there is nothing to report
	}
	report, err := s.Deliver(ctx, job, d)
	showWarningsOfJob(a, spec, report.Warnings()...)
	if err != nil {
		return report, fmt.Errorf("%w; the outputs are kept, and `volley get %s --restore` tries again", err, job.GetId())
	}
	if slices.ContainsFunc(finding.ApplyRules(spec.GetWarningRules(), report.Warnings()), finding.IsError) {
		return report, errTaskFailed
	}
	return report, nil
}

// deliverEndedJobs is for commands that print no summary.
func deliverEndedJobs(ctx context.Context, a *app, s *session, jobs ...*volleyv1.Job) error {
	specs := make([]*volleyv1.JobSpec, len(jobs))
	failures := make([]error, len(jobs))
	callConcurrently(len(jobs), func(i int) error {
		mayHaveFiles := hasResults(jobs[i]) || jobs[i].GetFinishedAttempts() > 0 // a batch script keeps those of a failure
		if client.Terminal(jobs[i].GetState()) && mayHaveFiles {
			d, _ := s.Job(ctx, client.Ref{ID: jobs[i].GetId()}) // it may have been removed meanwhile
			specs[i] = d.GetSpec()
		}
		return nil
	})
	for i, job := range jobs {
		var report *download.Report
		report, failures[i] = deliverWritten(ctx, a, s, job, specs[i], download.Delivery{})
		printDelivery(a.err, "job "+job.GetId()+": ", report)
	}
	return errors.Join(failures...)
}

func printDelivery(w io.Writer, prefix string, report *download.Report) {
	for _, line := range report.Lines() {
		fmt.Fprintln(w, prefix+line)
	}
}

// restoreWritten is `volley get --restore` for a job that delivers its files.
func restoreWritten(ctx context.Context, a *app, s *session, selection download.Selection, format render.Format) error {
	job := selection.Job
	report, err := deliverWritten(ctx, a, s, job.GetJob(), job.GetSpec(), download.Delivery{Restores: true, Names: selection.Names})
	if err == nil && len(report.Lines()) == 0 {
		fmt.Fprintf(a.err, "job %s has no such files to put into the project\n", job.GetJob().GetId())
	}
	if format == render.FormatJSON || format == render.FormatYAML {
		return errors.Join(err, render.One(a.out, format, report.Fields()))
	}
	printDelivery(a.out, "", report)
	return err
}
