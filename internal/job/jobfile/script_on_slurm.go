// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"time"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/sbatch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// planScriptOnSlurm completes the job of a batch script that runs in a pool of Slurm. It returns Loaded.ScriptPool.
func planScriptOnSlurm(ctx context.Context, l *loader) *volleyv1.Pool {
	spec := l.Spec
	if spec.GetBatchScript() == nil || spec.GetMultiNode() != nil || l.o.FindSlurmPool == nil {
		return nil
	}
	pool := l.o.FindSlurmPool(ctx, spec.GetPlacement().GetPool())
	if pool == nil {
		return nil
	}
	options := batchscript.ParseOptions(spec.GetBatchScript().GetOptions())
	if !pool.IsNew && !pool.MayBeCopied {
		fitScriptIntoPool(l, options, pool)
		return nil
	}
	plan := sbatch.NewScriptPlan(sbatch.Script{
		Options: options, Resources: spec.GetResources(), Timeout: time.Duration(spec.GetTimeoutMs()) * time.Millisecond,
		Pool: &volleyv1.Pool{Provider: pool.Provider, Scaling: pool.Scaling}, IsNamed: !pool.IsNew,
	})
	spec.Sbatch = plan.Sbatch
	spec.Resources = plan.Resources
	spec.TimeoutMs = plan.Timeout.Milliseconds()
	return plan.Pool
}

// fitScriptIntoPool is for a pool whose allocations stay as they are. A task starts only where its whole time is left.
func fitScriptIntoPool(l *loader, options sbatch.Values, pool *SlurmPool) {
	spec := l.Spec
	plan := sbatch.NewPlan(sbatch.Job{
		Text: string(spec.GetBatchScript().GetText()), Directives: sbatch.ForAllocation(options), Resources: spec.GetResources(),
		HasManyTasks: spec.GetSpace() != nil, Pool: pool.Provider,
	})
	spec.Sbatch = plan.Sbatch
	spec.Resources = plan.Resources
	spec.EstimateMs = cmp.Or(spec.GetEstimateMs(), spec.GetTimeoutMs())
	for _, name := range plan.Ignored {
		if name != "--time" {
			l.report.unheeded = append(l.report.unheeded, name)
		}
	}
}
