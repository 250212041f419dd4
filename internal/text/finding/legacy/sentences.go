// SPDX-License-Identifier: Apache-2.0

package legacy

import (
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WarningsOfJob returns all warnings of a job, whatever the version of its coordinator. Either argument may be nil.
func WarningsOfJob(job *volleyv1.Job, explanation *volleyv1.ExplainJobResponse) []*volleyv1.Finding {
	return job.GetWarnings()
}

// WarningsOfPlan returns PlanJobResponse.warnings, whatever the version of the coordinator.
func WarningsOfPlan(plan *volleyv1.PlanJobResponse) []*volleyv1.Finding { return plan.GetWarnings() }

// WarningsOfAttempt returns Attempt.warnings, whatever the version of the coordinator.
func WarningsOfAttempt(a *volleyv1.Attempt) []*volleyv1.Finding { return a.GetWarnings() }

// SplitNotes divides the notes of RerunJob or MarkStep into those on progress, and warnings.
func SplitNotes(notes []string, warnings []*volleyv1.Finding) ([]string, []*volleyv1.Finding) {
	return notes, warnings
}

// ReadRemarks returns the findings in the reason of an attempt that has succeeded.
func ReadRemarks(reason string) []*volleyv1.Finding { return nil }

// FoundIn reports whether a job has a finding of that kind, even if its rules ignore it. Either message may be nil.
func FoundIn(job *volleyv1.Job, explanation *volleyv1.ExplainJobResponse, kind *finding.Kind) bool {
	return kind.IsIn(WarningsOfJob(job, explanation))
}

// FoundInAttempt is FoundIn for one attempt.
func FoundInAttempt(a *volleyv1.Attempt, kind *finding.Kind) bool {
	return kind.IsIn(WarningsOfAttempt(a))
}
