// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/coordinator/awsbatch"
	"github.com/volley-batch/volley/internal/data/delivery"
	"github.com/volley-batch/volley/internal/job/jobchecks"
	"github.com/volley-batch/volley/internal/job/missedreads"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkReads names what the tasks have missed of the project, or have read unwatched.
func checkReads(_ context.Context, s subject) []*volleyv1.Finding {
	return missedreads.Warnings(s.spec, s.explanation.GetReads())
}

// checkRepeatedRecords warns if tasks with failed or skipped records have run some again. The coordinator's list has the
// errors of those records in place of that.
func checkRepeatedRecords(ctx context.Context, s subject) []*volleyv1.Finding {
	const maxGroups = 10
	isRepeat := func(f *volleyv1.Finding) bool { return finding.Value(f, "repeats_records") == "true" }
	if !s.has(finding.ProgramRestarted) || slices.ContainsFunc(s.job.GetWarnings(), isRepeat) {
		return nil
	}
	hasRepeated := func(a *volleyv1.Attempt) bool { return slices.ContainsFunc(a.GetWarnings(), isRepeat) }
	groups := s.explanation.GetFailures()
	if s.job.GetRecords().GetFailed() > 0 {
		groups = slices.Concat(groups, s.explanation.GetRemarks())
	}
	for _, g := range groups[:min(len(groups), maxGroups)] {
		if len(g.GetExamples()) == 0 {
			continue
		}
		task, _ := s.Client.Job(ctx, client.ChildRef(s.job, g.GetExamples()[0]))
		if slices.ContainsFunc(task.GetChild().GetAttempts(), hasRepeated) {
			const text = "records that failed in a row were run again in a new process, with any side effects"
			return finding.Append(nil, finding.ProgramRestarted.New("", text, "repeats_records", "true"))
		}
	}
	return nil
}

// checkOutputs lists all outputs of an ended job, so it leaves out a large one unless a clash is an error for it.
func checkOutputs(ctx context.Context, s subject) (clashes []*volleyv1.Finding) {
	const maxTasks = 1000
	mayClash := s.spec.GetOutputs().GetTo() != "" && s.job.GetSize() > 1 && client.Terminal(s.job.GetState())
	isError := finding.ActionFor(s.spec.GetWarningRules(), finding.OutputsClash.New("", "")) == finding.Fail
	if !mayClash || (s.job.GetSize() > maxTasks && !isError) {
		return nil
	}
	selection := download.Selection{Job: &volleyv1.JobDetail{Job: s.job, Spec: s.spec}}
	selection.OnClash = ReportClashes(func(list ...*volleyv1.Finding) { clashes = append(clashes, list...) })
	_, _ = selection.List(ctx, s.Client)
	return clashes
}

// ReportClashes returns a download.Selection.OnClash that reports the first few.
func ReportClashes(report func(...*volleyv1.Finding)) func(destination string, first, second uint64) {
	left := 5
	return func(destination string, first, second uint64) {
		if left > 0 {
			left--
			report(finding.OutputsClash.New(destination, fmt.Sprintf("the indexes %d and %d both write %s, which gets the file of the first", first, second, destination)))
		}
	}
}

// checkPool has the warnings of the job's pool, and its hosts that are down.
func checkPool(ctx context.Context, s subject) []*volleyv1.Finding {
	pool := s.spec.GetPlacement().GetPool()
	if pool == "" {
		return nil
	}
	info, _ := pools.Find(ctx, s.Client, pool)
	return info.GetFindings()
}

func checkResults(ctx context.Context, s subject) []*volleyv1.Finding {
	return jobchecks.Run(ctx, s.Client, s.job, s.spec, s.explanation)
}

func checkAWSSettings(_ context.Context, s subject) []*volleyv1.Finding {
	return awsbatch.JobFindings(s.spec)
}

// checkDelivery names the files that could not be put into the project, if that is on this machine.
func checkDelivery(_ context.Context, s subject) []*volleyv1.Finding {
	if !download.Delivers(s.spec) {
		return nil
	}
	return delivery.ReadLedger(s.spec.GetSubmitDir(), delivery.LedgerNameOf(s.spec)).Warnings(s.job)
}
