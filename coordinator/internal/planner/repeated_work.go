// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// findRepeatedWork returns PlanJobResponse.repeated, which may be nil. written is the spec before the plan completed it,
// and may be changed.
func findRepeatedWork(ctx context.Context, pl *Planner, written *volleyv1.JobSpec, out *plan) (*volleyv1.RepeatedWork, error) {
	r := out.response
	if r.GetSameWork() || (r.GetReused() == r.GetTotal() && r.GetRecords().GetChanged() == 0) {
		return nil, nil //nolint:nilnil // documented
	}
	p := written.GetProvenance()
	mayAccept := p != nil && !p.GetAccept() && !out.awaitsDependency
	if mayAccept && written.GetSpace().GetSweep() != nil {
		if kept, err := findWorkThatAcceptKeeps(ctx, pl, written, out); kept != nil || err != nil {
			return kept, err
		}
		mayAccept = false
	}
	work, err := estimateChangedWork(ctx, pl.engine, out)
	if work != nil {
		work.CanAccept = mayAccept && r.GetHasEdits()
	}
	return work, err
}

// findWorkThatAcceptKeeps plans a sweep again with --accept. Nothing else tells what a search or a renamed job repeats.
func findWorkThatAcceptKeeps(ctx context.Context, pl *Planner, spec *volleyv1.JobSpec, out *plan) (*volleyv1.RepeatedWork, error) {
	hasEdits := out.response.GetHasEdits() || out.response.GetChanged() > 0
	if !hasEdits && !mayGainTrials(ctx, pl, spec, out) {
		return nil, ctx.Err()
	}
	spec.Provenance.Accept = true
	p, err := points.New(spec)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	accepted, err := pl.planReuse(ctx, p, nil, false, false)
	if err != nil || accepted.response.GetReused() <= out.response.GetReused() {
		return nil, err
	}
	more, err := timeOfReusedTasks(ctx, pl.engine, accepted)
	if err != nil {
		return nil, err
	}
	anyway, err := timeOfReusedTasks(ctx, pl.engine, out)
	count := accepted.response.GetReused() - out.response.GetReused()
	return &volleyv1.RepeatedWork{Count: count, TaskMs: max(0, more-anyway).Milliseconds(), CanAccept: true}, err
}

// mayGainTrials reports whether --accept would let a sweep look at trials that it does not know yet.
func mayGainTrials(ctx context.Context, pl *Planner, spec *volleyv1.JobSpec, out *plan) bool {
	if spec.GetProvenance().GetByContent() {
		return false
	}
	if len(out.earlier) > 0 && sharding.IsSearch(spec.GetSpace().GetSweep()) {
		return true
	}
	sources, _ := listTrialSources(ctx, pl, spec) // the plan meets the same error
	return len(sources) > 0
}

func timeOfReusedTasks(ctx context.Context, eng request.Engine, p *plan) (sum time.Duration, _ error) {
	tasks := map[uint64]*sharding.Set{} // by job
	for _, r := range p.reuse {
		if tasks[r.GetFromJob()] == nil {
			tasks[r.GetFromJob()] = new(sharding.Set)
		}
		tasks[r.GetFromJob()].AddRange(r.GetFromFirst(), r.GetCount())
	}
	for _, j := range p.earlier {
		if tasks[j.ID] == nil {
			continue
		}
		_, took, err := timeOfResults(ctx, eng, j, tasks[j.ID])
		if err != nil {
			return 0, err
		}
		sum += took
	}
	return sum, nil
}

// estimateChangedWork gives the changed tasks or records their share of the newest job that has results.
func estimateChangedWork(ctx context.Context, eng request.Engine, out *plan) (*volleyv1.RepeatedWork, error) {
	changed := out.response.GetChanged()
	records := out.response.GetRecords()
	if records != nil {
		changed = records.GetChanged()
	}
	i := slices.IndexFunc(out.earlier, func(j *earlierJob) bool { return j.facts.HasResults })
	if changed == 0 || i < 0 {
		return nil, nil //nolint:nilnil // nothing is repeated
	}
	j := out.earlier[i]
	done, took, err := timeOfResults(ctx, eng, j, sharding.NewSet(sharding.Run{Count: j.Size}))
	if err != nil || done == 0 {
		return nil, err
	}
	if records != nil && points.DataOf(j.Spec).GetRecords() > 0 {
		done = max(1, points.DataOf(j.Spec).GetRecords()*done/j.Size)
	}
	count := min(changed, done)
	return &volleyv1.RepeatedWork{Count: count, TaskMs: int64(float64(took.Milliseconds()) * float64(count) / float64(done))}, nil
}

// timeOfResults counts those of the tasks that have succeeded, and sums the times of their last attempts.
func timeOfResults(ctx context.Context, eng request.Engine, j *earlierJob, tasks *sharding.Set) (count uint64, sum time.Duration, _ error) {
	for blocks := range slices.Chunk(j.Blocks, jobresults.BlocksPerView) {
		err := jobresults.ViewEarlierJob(ctx, eng, j.ID, func(job *state.Job) {
			for _, block := range blocks {
				n, took := job.TimeOfSucceeded(tasks, block)
				count += n
				sum += took
			}
		})
		if err != nil {
			return 0, 0, err
		}
	}
	return count, sum, nil
}
