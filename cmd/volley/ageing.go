// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"

	"github.com/volley-batch/volley/cmd/internal/keptspace"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addKeepFacts adds how long a job is kept.
func addKeepFacts(f *facts, job *volleyv1.Job) {
	f.add("pinned", "%s", pinnedCell(job.GetPinned()))
	f.add("ages", "%s", ageingText(job))
}

// ageingText is empty for a job that does not age by time.
func ageingText(job *volleyv1.Job) string {
	switch {
	case job.GetAgesAt() == 0:
		return ""
	case job.GetReadOnly():
		return render.Time(job.GetAgesAt())
	default:
		return fmt.Sprintf("%s; `volley pin %s` keeps it", render.Time(job.GetAgesAt()), job.GetId())
	}
}

// printAgeingDate is for the summary of a run. It says nothing of a job without a metric or outputs.
func printAgeingDate(w io.Writer, job *volleyv1.Job, spec *volleyv1.JobSpec) {
	if job.GetAgesAt() == 0 {
		return
	}
	for _, part := range state.SpecAndSteps(spec) {
		if part.GetMetric() != nil || part.GetOutputs() != nil {
			fmt.Fprintf(w, "\nthis job ages and is deleted on %s\n", ageingText(job))
			return
		}
	}
}

// warnOfKeptSpace tells if the jobs that a folder on this machine keeps take much of its disk.
func warnOfKeptSpace(ctx context.Context, a *app, s *session) {
	if where := s.Location(); !where.IsLocal || where.Host != "" {
		return
	}
	if kept, err := keptspace.Check(ctx, s.Client, s.Dir()); err == nil { // the run does not depend on it
		a.showWarnings(kept.Warning(s.Dir()))
	}
}
