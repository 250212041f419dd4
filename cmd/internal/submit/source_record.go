// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// isAllReused reports whether a job takes all its results from earlier jobs, which have the record of their source.
func isAllReused(plan *volleyv1.PlanJobResponse) bool {
	return plan.GetTotal() > 0 && plan.GetReused() == plan.GetTotal()
}

// recordSource gives a job of this machine, or each of its steps, a source record, and stores the files of that. No task
// needs the record, so a job whose record cannot be stored goes without one.
func (s *Submitter) recordSource(ctx context.Context, j *Job) {
	if s.Embedded == nil || j.options.Remote || j.isAllReused {
		return
	}
	for _, part := range j.withSteps() {
		record, paths := part.RecordSource(ctx)
		if record == nil {
			continue
		}
		files := client.Submission{Spec: &volleyv1.JobSpec{}, Files: paths}
		files.Spec.Environment = &volleyv1.Environment{Sources: sharding.FilesBesideInputs(&volleyv1.JobSpec{SourceRecord: record})}
		if len(paths) == 0 || s.Client.UploadFiles(ctx, files) == nil {
			part.Spec.SourceRecord = record
		}
	}
}
