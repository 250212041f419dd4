// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/companion"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/cmd/internal/jobwarnings"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// copyOutputs writes the files of results to their destinations, with a progress bar on a terminal.
func copyOutputs(ctx context.Context, a *app, s *session, job string, results []*volleyv1.Child) (download.Totals, error) {
	var files []*volleyv1.OutputFile
	for _, result := range results {
		files = append(files, result.GetFiles()...)
	}
	draw := func(_, _ int64) {}
	if bar, ok := liveView(a, a.err)().(*progress.Live); ok {
		defer bar.Close()
		draw = bar.UpdateBytes
	}
	return download.Copy(ctx, outputSource(s, job), files, draw)
}

func outputSource(s *session, job string) download.Source {
	return download.Source{Job: job, ReadOutput: s.ReadOutput, CopyLocal: s.LocalBlobCopier()}
}

// restoreOutputs completes the `to` of a job that this command has submitted: with the outputs of reused results,
// and those that a node could not copy. It does the same for the parts of its table.
func restoreOutputs(ctx context.Context, a *app, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec) error {
	if job.GetFlow() {
		return restoreStepOutputs(ctx, a, s, job, spec)
	}
	if isTableLeftToClient(job) || companion.LeavesRowsToClient(spec) && client.Terminal(job.GetState()) && hasResults(job) {
		if err := publishTable(ctx, a, s, job, spec); err != nil {
			return err
		}
	}
	to := spec.GetOutputs().GetTo()
	if to == "" || !hasResults(job) || download.Delivers(spec) {
		return nil
	}
	var copied download.Totals
	selection := download.Selection{Job: &volleyv1.JobDetail{Job: job, Spec: spec}, Relocate: findRelocation(s, spec).MoveOutput, OnClash: clashWarner(a, spec)}
	results, err := selection.List(ctx, s.Client)
	if err == nil {
		copied, err = copyOutputs(ctx, a, s, job.GetId(), results)
	}
	if err != nil {
		return fmt.Errorf("%w; the outputs are kept, and `volley get %s --restore` tries again", err, job.GetId())
	}
	if copied.Files > 0 {
		fmt.Fprintf(a.err, "%s (%s) restored to %s\n", render.Plural(copied.Files, "output"), render.Bytes(copied.Bytes), render.Clean(to))
	}
	return nil
}

func restoreStepOutputs(ctx context.Context, a *app, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec) error {
	steps := spec.GetFlow().GetSteps()
	hasDestination := func(step *volleyv1.FlowStep) bool {
		return step.GetSpec().GetOutputs().GetTo() != "" || step.GetSpec().GetResults().GetWrittenByTasks() || companion.LeavesRowsToClient(step.GetSpec())
	}
	if !slices.ContainsFunc(steps, hasDestination) {
		return nil
	}
	flow, err := s.Flow(ctx, job.GetId())
	for _, step := range flow.GetSteps() {
		if hasResults(step.GetJob()) {
			d, jobErr := s.Job(ctx, client.Ref{ID: step.GetJob().GetId()}) // for the values of its placeholders
			err = errors.Join(err, jobErr, restoreOutputs(ctx, a, s, d.GetJob(), d.GetSpec()))
		}
	}
	return err
}

// clashWarner returns an OnClash that names the first few.
func clashWarner(a *app, spec *volleyv1.JobSpec) func(string, uint64, uint64) {
	return jobwarnings.ReportClashes(func(list ...*volleyv1.Finding) { showWarningsOfJob(a, spec, list...) })
}

func hasResults(job *volleyv1.Job) bool {
	return job.GetCounts().GetSucceeded()+job.GetRecords().GetDone()+job.GetRecords().GetReused() > 0
}

// outputsHint says where the outputs of a job are, or how to get them; empty: it has none.
func outputsHint(job *volleyv1.Job, spec *volleyv1.JobSpec) string {
	switch {
	case spec.GetOutputs() == nil || !hasResults(job):
		return ""
	case spec.GetOutputs().GetTo() != "":
		return spec.GetOutputs().GetTo()
	case len(job.GetMetric().GetPer()) > 0:
		return fmt.Sprintf("`volley get %s --best 1` fetches those of the best of each value", job.GetId())
	case job.GetBest() != nil && job.GetArray():
		return fmt.Sprintf("`volley get %s --best 1` fetches those of the best", job.GetId())
	}
	return fmt.Sprintf("`volley get %s` fetches them", job.GetId())
}

// outputNames names the first files of a result, with their sizes.
func outputNames(c *volleyv1.Child) string {
	var names []string
	for _, f := range c.GetFiles() {
		names = append(names, fmt.Sprintf("%s (%s)", render.Clean(f.GetName()), render.Bytes(f.GetSize())))
	}
	return render.FirstNames(names)
}
