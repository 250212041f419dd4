// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkJobInputs lets a job take only the outputs of dependencies that the caller may read: to know a digest is no
// right to the content. Outputs are durable already.
func checkJobInputs(ctx context.Context, eng Engine, blobs *BlobService, op *journalv1.Submit) error {
	spec := op.GetSpec()
	if spec.GetJobInputs() == nil {
		return nil
	}
	if err := jobspec.CheckJobInputs(spec, op.GetSize()); err != nil {
		return err
	}
	outputs := map[string]bool{}
	for _, in := range spec.GetJobInputs().GetSources() {
		job, keepsFiles := op.GetDependsOn()[in.GetDependency()].GetJob(), false
		if err := request.ViewWholeJobFor(ctx, eng, request.ReadJob, request.FormatID(job), func(_ *state.State, j *state.Job) {
			keepsFiles = sharding.KeepsFiles(j.Spec)
		}); err != nil {
			return err
		}
		if !keepsFiles {
			return request.Invalid("inputs: job %d keeps no files: give it `outputs`", job)
		}
		if err := jobresults.AddFilesOfJob(ctx, eng, blobs, job, outputs); err != nil {
			return request.ToStatus(err)
		}
	}
	steps, err := listWritingSteps(ctx, eng, spec)
	if err != nil {
		return err
	}
	if spec.GetBatchScript() != nil {
		if steps, err = listDependenciesOfScript(ctx, eng, op, outputs); err != nil {
			return err
		}
	}
	for _, f := range jobspec.JobInputFiles(spec) {
		for ; !outputs[string(f.GetDigest())] && len(steps) > 0; steps = steps[1:] {
			if err := jobresults.AddFilesOfJob(ctx, eng, blobs, steps[0], outputs); err != nil {
				return request.ToStatus(err)
			}
		}
		if !outputs[string(f.GetDigest())] {
			return request.Invalid("inputs: %q is not an output of the jobs that are named", request.Clip(f.GetName()))
		}
	}
	return nil
}

// listDependenciesOfScript returns the jobs whose written files a batch script may get without naming them. It adds the
// digests of the files that those were given.
func listDependenciesOfScript(ctx context.Context, eng Engine, op *journalv1.Submit, digests map[string]bool) (jobs []uint64, _ error) {
	err := eng.View(ctx, func(st *state.State) {
		for _, dependency := range op.GetDependsOn() {
			j := st.Job(dependency.GetJob())
			if j == nil || request.RightsOf(ctx).AccessTo(st, j) < request.ReadJob {
				continue
			}
			jobs = append(jobs, j.ID)
			for _, f := range j.Spec.GetJobInputs().GetCommon() {
				digests[string(f.GetDigest())] = true
			}
		}
	})
	return jobs, request.ToStatus(err)
}

// listWritingSteps returns the jobs in the flow of a step whose written files it may get without naming them.
func listWritingSteps(ctx context.Context, eng Engine, spec *volleyv1.JobSpec) (jobs []uint64, _ error) {
	if spec.GetStepOf() == nil {
		return nil, nil
	}
	err := request.ViewJobByNumber(ctx, eng, spec.GetStepOf().GetJob(), func(st *state.State, flow *state.Job) {
		for _, step := range flow.FlowRun().GetSteps() {
			if j := st.Job(step.GetJob()); j != nil && j.Spec.GetKeepsWritten() && request.RightsOf(ctx).AccessTo(st, j) >= request.ReadJob {
				jobs = append(jobs, j.ID)
			}
		}
	})
	return jobs, err
}
