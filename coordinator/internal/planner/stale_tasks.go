// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxStaleReasons bounds the reasons for single tasks that a plan lists.
const maxStaleReasons = 100

// dropStale takes from a plan the results and checkpoints of tasks for which something has changed that
// concerns them alone: a path that their parameters name, or the task that they depend on.
func dropStale(ctx context.Context, eng request.Engine, p *plan, now *comparison) error {
	if now.keepDone {
		return nil
	}
	dropped := map[string]uint64{} // number of results by reason
	var kept []*journalv1.Reuse
	for _, r := range p.reuse {
		valid, err := validTasks(ctx, eng, now, now.earlier[r.GetFromJob()], taskPairs{r.GetFirst(), r.GetCount(), r.GetFromFirst()}, func(reason string, tasks *sharding.Set) {
			dropped[reason] += tasks.Len()
			p.response.Reused -= tasks.Len()
			p.response.Changed += tasks.Len()
			p.response.HasEdits = true
			p.explainAll(reason, tasks)
		})
		if err != nil {
			return err
		}
		for run := range valid.Ranges() {
			kept = append(kept, &journalv1.Reuse{First: run.First, Count: run.Count, FromJob: r.GetFromJob(), FromFirst: r.GetFromFirst() + run.First - r.GetFirst()})
		}
	}
	p.reuse = kept
	reasons := slices.Sorted(maps.Keys(dropped))
	for _, reason := range reasons[:min(len(reasons), maxStaleReasons)] {
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("%s, for %d of them", reason, dropped[reason]))
	}
	var sources []*volleyv1.CheckpointSource
	for _, s := range p.sources {
		job, _ := strconv.ParseUint(s.GetJobId(), 10, 64) // the plan has written it
		valid, err := validTasks(ctx, eng, now, now.earlier[job], taskPairs{s.GetFirst(), s.GetCount(), s.GetFromFirst()}, func(string, *sharding.Set) {})
		if err != nil {
			return err
		}
		for run := range valid.Ranges() {
			sources = append(sources, &volleyv1.CheckpointSource{First: run.First, Count: run.Count, JobId: s.GetJobId(), FromFirst: s.GetFromFirst() + run.First - s.GetFirst()})
		}
	}
	p.sources = sources[:min(len(sources), maxSourceRuns)]
	return nil
}

// validTasks returns the new tasks that may have what those of j have left, and calls drop with the others.
func validTasks(ctx context.Context, eng request.Engine, now *comparison, j *earlierJob, tasks taskPairs, drop func(reason string, tasks *sharding.Set)) (*sharding.Set, error) {
	valid := sharding.NewSet(sharding.Run{First: tasks.first, Count: tasks.count})
	stale := j.verdict.Stale
	if len(now.Spec.GetJobInputs().GetTasks()) > 0 && !j.verdict.Accepted {
		stale = append(slices.Clip(stale), reuse.TasksWithOtherInputs(now.facts, j.facts, sharding.Run{First: tasks.first, Count: tasks.count}, tasks.fromFirst))
	}
	for _, d := range now.facts.Dependencies {
		if d.PairsTasks && !j.verdict.Accepted {
			unpaired, err := unpairedTasks(ctx, eng, d, j.facts, tasks)
			if err != nil {
				return nil, err
			}
			stale = append(slices.Clip(stale), reuse.StaleTasks{Tasks: unpaired, Reason: reuse.DependencyChange(d, j.ID)})
		}
	}
	for _, s := range stale {
		concerned := valid.Clone()
		if concerned.Intersect(s.Tasks); !concerned.Empty() {
			valid.Subtract(concerned)
			drop(s.Reason, concerned)
		}
	}
	return valid, nil
}
