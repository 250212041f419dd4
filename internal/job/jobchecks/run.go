// SPDX-License-Identifier: Apache-2.0

package jobchecks

import (
	"context"
	"iter"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Tasks is the part of client.Client that the checks use.
type Tasks interface {
	Results(context.Context, *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error]
	Best(ctx context.Context, job string, limit uint64) (rows []*volleyv1.Child, ranked uint64, err error)
	BestRecords(ctx context.Context, job string, limit uint64) (rows []*volleyv1.Child, ranked uint64, err error)
}

// subject is what a check looks at.
type subject struct {
	tasks       Tasks
	job         *volleyv1.Job
	spec        *volleyv1.JobSpec
	explanation *volleyv1.ExplainJobResponse
}

// Run returns what the checks find, after the job's rules. explanation may be nil.
func Run(ctx context.Context, tasks Tasks, job *volleyv1.Job, spec *volleyv1.JobSpec, explanation *volleyv1.ExplainJobResponse) []*volleyv1.Finding {
	if job.GetHidden() {
		return nil
	}
	s := subject{tasks: tasks, job: job, spec: spec, explanation: explanation}
	return finding.ApplyRules(spec.GetWarningRules(), checkMetric(ctx, s))
}
