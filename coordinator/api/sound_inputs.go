// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/request"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkInputsSound looks for damage in the stored files that the tasks of a planned job will read, while its submitter can
// still send them again. It reads a file at most once in the life of the process.
func (s *BlobService) checkInputsSound(ctx context.Context, op *journalv1.Submit) error {
	for _, spec := range specsWithWork(op) {
		hasAll, err := s.store.RemoveDamaged(blobsOfInputs(spec))
		if err != nil {
			return request.ToStatus(err)
		}
		if hasAll {
			continue
		}
		if err := s.checkInputsStored(ctx, spec); err != nil { // it also asks the other coordinators
			return err
		}
	}
	return nil
}

// specsWithWork returns the job, or those of its steps, that may run a task.
func specsWithWork(op *journalv1.Submit) (specs []*volleyv1.JobSpec) {
	if flow := op.GetSpec().GetFlow(); flow != nil {
		runs := op.GetFlowRun().GetSteps()
		for i, step := range flow.GetSteps() {
			if i >= len(runs) || !runs[i].GetKept() {
				specs = append(specs, step.GetSpec())
			}
		}
		return specs
	}
	var reused uint64
	for _, r := range op.GetReuse() {
		reused += r.GetCount()
	}
	if reused >= op.GetSize() && op.GetSpec().GetDeferred() == nil {
		return nil
	}
	return []*volleyv1.JobSpec{op.GetSpec()}
}

func blobsOfInputs(spec *volleyv1.JobSpec) [][]byte {
	digests := make([][]byte, 0, len(spec.GetInputs()))
	for _, in := range spec.GetInputs() {
		if hasBlob(spec, in) {
			digests = append(digests, in.GetDigest())
		}
	}
	return digests
}
