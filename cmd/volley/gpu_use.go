// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fetchGPUUse returns nil for a job without GPUs, and after an error.
func fetchGPUUse(ctx context.Context, s *session, job *volleyv1.Job, spec *volleyv1.JobSpec) *volleyv1.GpuSummary {
	if !gpulib.AsksForGPUs(spec) {
		return nil
	}
	return fetchWholeSummary(ctx, s, job).GetGpu()
}

// fetchWholeSummary returns Job.summary with the parts that a watch leaves out, or nil after an error.
func fetchWholeSummary(ctx context.Context, s *session, job *volleyv1.Job) *volleyv1.WorkSummary {
	details, err := s.Describe(ctx, false, job.GetId())
	if err != nil || len(details) == 0 {
		return nil
	}
	return details[0].GetJob().GetSummary()
}

// printGPUUse writes to stderr how the first of some ended jobs have used GPUs, for commands that print no summary.
func printGPUUse(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job) {
	const most = 10
	for _, j := range jobs[:min(len(jobs), most)] {
		summary := fetchWholeSummary(ctx, s, j)
		if summary.GetGpu() != nil {
			fmt.Fprintf(a.err, "job %s: GPUs: %s\n", j.GetId(), render.GPUUse(summary.GetGpu()))
		}
	}
}

// addGPUUseFact leaves out flows, whose summary has the line among its others.
func addGPUUseFact(f *facts, job *volleyv1.Job) {
	if use := job.GetSummary().GetGpu(); use != nil && !job.GetFlow() {
		f.add("GPUs", "%s", render.GPUUse(use))
	}
}
