// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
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
			keepsFiles = j.Spec.GetOutputs() != nil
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
	for _, f := range jobspec.JobInputFiles(spec) {
		if !outputs[string(f.GetDigest())] {
			return request.Invalid("inputs: %q is not an output of the jobs that are named", request.Clip(f.GetName()))
		}
	}
	return nil
}
