// SPDX-License-Identifier: Apache-2.0

package jobchecks

import (
	"context"
	"iter"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Tasks is the part of client.Client that the checks use.
type Tasks interface {
	Children(context.Context, *volleyv1.ListChildrenRequest) iter.Seq2[*volleyv1.Child, error]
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
	return finding.ApplyRules(spec.GetWarningRules(), slices.Concat(checkCheckpoints(ctx, s), checkMetric(ctx, s), checkBudget(s)))
}

// checkBudget adds a likely cause to the warnings of a job whose budget has seen no request.
func checkBudget(s subject) []*volleyv1.Finding {
	b := s.job.GetBill()
	isUnused := b.GetBudget() != nil && !b.GetStoppedAtBudget() && len(b.GetLimits()) == 0
	shown := legacy.WarningsOfJob(s.job, s.explanation)
	isWarnedOf := finding.BudgetUnused.IsIn(shown) || finding.ProxyUnused.IsIn(shown)
	if !isUnused || !isWarnedOf {
		return nil
	}
	return finding.Append(nil, finding.NestedJobBudget.New("", "a job that a task submits, as with volley.map, has its own bill and needs its own budget"))
}
