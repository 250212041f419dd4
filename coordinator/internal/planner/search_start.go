// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/internal/job/sampler"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// adoption says which points of an earlier job a search begins with, as far as they lie in its space.
type adoption int

const (
	adoptsNothing adoption = iota
	adoptsFinished
	adoptsAll
)

// adoptionCase is a search, and an earlier job whose results count for it.
type adoptionCase struct{ now, earlier *volleyv1.JobSpec }

var adoptionRules = reuse.Rules[adoptionCase, adoption]{
	// Each task of such a job is bound to one of another job by its index.
	{Name: "tasks-are-paired", When: func(c adoptionCase) bool { return !sharding.IsAdaptive(c.now) && pairsTasksWithOtherJob(c.now) }, Then: adoptsNothing},
	// The search goes on, so its unfinished points do too, from their checkpoints.
	{Name: "same-adaptive-search", When: func(c adoptionCase) bool {
		return sharding.IsAdaptive(c.now) && sharding.IsAdaptive(c.earlier) && c.hasSameSeed()
	}, Then: adoptsAll},
	// So does one that began with earlier trials, also if by_content was set only for that run.
	{Name: "same-search-with-trials", When: adoptionCase.hasAdoptedForSameSearch, Then: adoptsFinished},
	// A trial is known by what it ran.
	{Name: "any-trial", When: func(c adoptionCase) bool { return c.now.GetProvenance().GetByContent() }, Then: adoptsFinished},
	// The search draws the points that it always has, also with --accept, which scripts may always pass.
	{Name: "independent-search", Then: adoptsNothing},
}

func pairsTasksWithOtherJob(spec *volleyv1.JobSpec) bool {
	pairsTasks := func(d *volleyv1.Dependency) bool {
		return d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N
	}
	return len(spec.GetJobInputs().GetTasks()) > 0 || spec.GetCheckpoint().GetFrom() != "" || slices.ContainsFunc(spec.GetDependsOn(), pairsTasks)
}

func writtenSweepOf(spec *volleyv1.JobSpec) *volleyv1.Sweep {
	return sharding.SweepAsWritten(spec.GetSpace().GetSweep())
}

func (c adoptionCase) hasSameSeed() bool {
	return writtenSweepOf(c.now).GetSeed() == writtenSweepOf(c.earlier).GetSeed()
}

func (c adoptionCase) hasAdoptedForSameSearch() bool {
	return c.earlier.GetSpace().GetSweep().GetAsWritten() != nil && c.hasSameSeed()
}

// beginSearch begins a search with the trials of earlier jobs that lie in its space. They count towards its points, and are
// then compared like the points of any sweep.
func beginSearch(ctx context.Context, pl *Planner, out *plan, now *comparison, before []*earlierWork) error {
	sweep := now.Spec.GetSpace().GetSweep()
	if !sharding.IsSearch(sweep) || now.Size() > sharding.MaxDistinct {
		return nil
	}
	before = ownSearchFirst(now, before)
	if len(before) == 0 {
		return nil
	}
	trials, err := chooseEarlierTrials(ctx, pl, now, before)
	if err != nil {
		return err
	}
	var isFull bool
	if sharding.IsAdaptive(now.Spec) {
		isFull, err = beginAdaptiveSearch(out, now, trials)
	} else {
		isFull, err = beginSampledSearch(out, now, trials)
	}
	isSameSearch := func(last *volleyv1.JobSpec) bool {
		return proto.Equal(writtenSweepOf(last), sharding.SweepAsWritten(sweep)) && proto.Equal(last.GetMetric(), now.Spec.GetMetric())
	}
	if isFull && !trials.hasGaps && !isSameSearch(before[0].spec) {
		written := sharding.SweepAsWritten(sweep)
		text := fmt.Sprintf("earlier jobs have drawn all %d points, so %s draws none for the changed sweep", written.GetPoints(), sharding.SamplerName(written.GetSampler()))
		if trials.found > len(trials.points) {
			text += fmt.Sprintf(" (they have %d in its ranges)", trials.found)
		}
		out.response.Warnings = append(out.response.Warnings, finding.NoPointsLeft.New("", text))
	}
	return err
}

// beginAdaptiveSearch reports whether no point is left to draw.
func beginAdaptiveSearch(out *plan, now *comparison, trials *earlierTrials) (isFull bool, _ error) {
	search, err := sampler.NewSearch(now.Spec.GetSpace().GetSweep(), nil)
	if err != nil {
		return false, err
	}
	for search.HasStartPointLeft() {
		out.drawnPoints = append(out.drawnPoints, search.DrawTrial(nil)...)
	}
	for _, trial := range trials.points {
		out.drawnPoints = append(out.drawnPoints, search.AdoptTrial(string(trial.AppendWritten(nil)))...)
	}
	now.SetAdded(out.drawnPoints)
	return now.Known() == now.Size(), nil
}

// beginSampledSearch replaces the sweep of the job by one with the trials as start points, unless it has them anyway.
// It reports whether no point is left to draw.
func beginSampledSearch(out *plan, now *comparison, trials *earlierTrials) (isFull bool, _ error) {
	written := writtenSweepOf(now.Spec)
	own := now.Space()
	foreign := lackedTrials(own, trials.points)
	if len(foreign) == 0 {
		return false, nil
	}
	// Without its own points among the start points, the sweep need not become a list to avoid duplicates.
	choices := [][]sharding.Point{foreign, trials.points}
	if now.dependsOnPosition() {
		choices = choices[1:]
	}
	for _, starts := range choices {
		sweep, err := sharding.BeginWith(now.Spec.GetSpace().GetSweep(), starts)
		if err != nil {
			return false, err
		}
		space, err := sharding.NewSpace(sweep)
		if err != nil {
			return false, err
		}
		if space.Len() == now.Size() && len(lackedTrials(space, trials.points)) == 0 {
			renumberTasks(now, own, space)
			now.SetSweep(sweep, space)
			out.response.Sweep = sweep
			return uint64(trials.starts+len(trials.points)) == written.GetPoints(), nil
		}
	}
	return false, nil
}

func lackedTrials(space *sharding.Space, trials []sharding.Point) []sharding.Point {
	has := make(map[sharding.ID]bool, space.Len())
	for _, point := range space.Points(0) {
		has[sharding.ParamsIdentity(point)] = true
	}
	return slices.DeleteFunc(slices.Clone(trials), func(trial sharding.Point) bool { return has[sharding.ParamsIdentity(trial)] })
}

// renumberTasks moves what concerns single tasks of the job from the points that its client knew to those that it gets.
// Only the client can tell which paths a point names, so an adopted trial may name any that its own job had.
func renumberTasks(now *comparison, from, to *sharding.Space) {
	mover := sharding.NewTaskMover(from, to)
	for _, w := range now.Spec.GetProvenance().GetWatched() {
		if tasks, err := sharding.ParsePacked(w.GetTasks()); err == nil && !tasks.Empty() {
			w.Tasks = mover.Move(tasks, true).AppendPacked(nil)
		}
	}
	for _, j := range now.earlier {
		stale := slices.Clone(j.verdict.Stale) // accepted jobs share the list
		for i := range stale {
			stale[i].Tasks = mover.Move(stale[i].Tasks, !stale[i].IsNewPath)
		}
		j.verdict.Stale = stale
	}
}
