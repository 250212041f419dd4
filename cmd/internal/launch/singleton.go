// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awaitJobsOfSameName makes a script with --dependency=singleton depend on the user's unfinished jobs of its name.
func awaitJobsOfSameName(ctx context.Context, s *folder.Session, spec *volleyv1.JobSpec) error {
	if spec.GetBatchScript() == nil {
		return nil
	}
	request, err := batchscript.NewRequest(batchscript.ParseOptions(spec.GetBatchScript().GetOptions()))
	if err != nil || !request.Singleton {
		return err
	}
	for job, err := range s.List(ctx, &volleyv1.ListJobsRequest{States: folder.UnfinishedStates, Name: spec.GetName(), Mine: true}) {
		if err != nil {
			return err
		}
		spec.DependsOn = append(spec.DependsOn, &volleyv1.Dependency{JobId: job.GetId(), Type: volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED})
	}
	return nil
}
