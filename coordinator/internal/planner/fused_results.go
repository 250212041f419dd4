// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/sharding"
)

// hasTarget reports whether workers have run several tasks of the job in one process.
func hasTarget(j *earlierJob) bool {
	return j.Spec.GetSpace().GetMap().GetShard().GetTargetMs() > 0
}

// fusedPart is successive tasks of a job that one process has run.
type fusedPart struct {
	tasks sharding.Run
	// origin is the first of them in the job that ran them.
	origin  state.TaskRef
	process state.ProcessKey
}

// splitFusedTasks returns the tasks of the processes that reported a result and cannot stay whole, because
// one of their tasks has failed or is left behind by the new job. The result is stored with one task, and speaks for all.
func splitFusedTasks(ctx context.Context, eng request.Engine, j *earlierJob, withResult *sharding.Set, fate func(task uint64) (taken, left bool)) (*sharding.Set, error) {
	parts, err := readFusedParts(ctx, eng, j)
	if err != nil {
		return nil, err
	}
	// A job that has reused the tasks may have them in another order.
	slices.SortFunc(parts, func(a, b fusedPart) int {
		return cmp.Or(cmp.Compare(a.origin.Job, b.origin.Job), cmp.Compare(a.origin.Index, b.origin.Index))
	})
	split := new(sharding.Set)
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && parts[n].origin.Job == parts[0].origin.Job && parts[n].process == parts[0].process {
			n++
		}
		var hasResult, anyTaken, anyLeft bool
		for _, p := range parts[:n] {
			for task := p.tasks.First; task < p.tasks.End(); task++ {
				taken, left := fate(task)
				hasResult, anyTaken, anyLeft = hasResult || withResult.Contains(task), anyTaken || taken, anyLeft || left
			}
		}
		if hasResult && anyTaken && anyLeft {
			for _, p := range parts[:n] {
				split.AddRange(p.tasks.First, p.tasks.Count)
			}
		}
		parts = parts[n:]
	}
	return split, nil
}

// dropSplitProcesses takes the tasks that splitFusedTasks finds out of a plan that reuses tasks as a whole.
func dropSplitProcesses(ctx context.Context, eng request.Engine, p *plan, jobs []*earlierJob) error {
	if !slices.ContainsFunc(jobs, hasTarget) {
		return nil
	}
	taken, split := map[uint64]*sharding.Set{}, map[uint64]*sharding.Set{} // by job
	for _, r := range p.reuse {
		if taken[r.GetFromJob()] == nil {
			taken[r.GetFromJob()] = new(sharding.Set)
		}
		taken[r.GetFromJob()].AddRange(r.GetFromFirst(), r.GetCount())
	}
	for _, j := range jobs {
		tasks := taken[j.ID]
		if tasks == nil {
			continue
		}
		withResult, err := jobresults.TasksWithResult(ctx, eng, &j.Progress)
		if err != nil {
			return err
		}
		split[j.ID], err = splitFusedTasks(ctx, eng, j, withResult, func(task uint64) (bool, bool) { return tasks.Contains(task), !tasks.Contains(task) })
		if err != nil {
			return err
		}
	}
	all, reused := p.reuse, p.response.GetReused()
	p.reuse, p.response.Reused = nil, 0
	for _, r := range all {
		for n := range r.GetCount() {
			if !split[r.GetFromJob()].Contains(r.GetFromFirst() + n) {
				p.reuseOne(r.GetFirst()+n, r.GetFromJob(), r.GetFromFirst()+n)
			}
		}
	}
	if dropped := reused - p.response.GetReused(); dropped > 0 {
		p.response.Changed += dropped
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf(splitResultsReason, dropped))
	}
	return nil
}

// readFusedParts returns the ended tasks of a job that may have shared a process, in order.
func readFusedParts(ctx context.Context, eng request.Engine, j *earlierJob) (parts []fusedPart, err error) {
	add := func(job *state.Job, task uint64) {
		process, ok := job.ProcessOf(task)
		if !ok {
			return
		}
		origin, reused := job.RanBy(task)
		if !reused || !job.TakenOver(task) {
			origin = state.TaskRef{Job: j.ID, Index: task}
		}
		if n := len(parts); n > 0 {
			last := &parts[n-1]
			if last.process == process && last.tasks.End() == task && origin == (state.TaskRef{Job: last.origin.Job, Index: last.origin.Index + last.tasks.Count}) {
				last.tasks.Count++
				return
			}
		}
		parts = append(parts, fusedPart{sharding.Run{First: task, Count: 1}, origin, process})
	}
	for blocks := range slices.Chunk(j.Blocks, jobresults.BlocksPerView) {
		if err := jobresults.ViewEarlierJob(ctx, eng, j.ID, func(job *state.Job) {
			for _, b := range blocks {
				for task := b * jobresults.BlockSize; task < min((b+1)*jobresults.BlockSize, j.Size); task++ {
					add(job, task)
				}
			}
		}); err != nil {
			return nil, err
		}
	}
	return parts, nil
}
