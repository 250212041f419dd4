// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// earlierTrials are those with which a search begins.
type earlierTrials struct {
	// starts is the number of the search's own start points, which come before them.
	starts int
	// points has the first repetition of each. There are no more than the search has room for.
	points []sharding.Point
	// found is how many lie in its space.
	found int
	// hasGaps says that some points are new, and only keep the others at their indexes.
	hasGaps bool
}

// candidateTrial is a trial in the space of a search.
type candidateTrial struct {
	point sharding.Point
	work  *earlierWork
	task  uint64
}

// isOwnSearch reports whether earlier work is the job's own search, perhaps with more or fewer points.
func isOwnSearch(now *comparison, e *earlierWork) bool {
	draws := func(spec *volleyv1.JobSpec) *volleyv1.Sweep {
		sweep := writtenSweepOf(spec)
		return &volleyv1.Sweep{Sampler: sweep.GetSampler(), Seed: sweep.GetSeed(), Params: sweep.GetParams()}
	}
	return e.hasOwnJob && proto.Equal(draws(e.spec), draws(now.Spec))
}

// ownSearchFirst leaves out the work from before the job's last run with --fresh. It puts the job's own search first, so
// that this keeps its trials whatever has run since. Otherwise the newest stay first.
func ownSearchFirst(now *comparison, before []*earlierWork) []*earlierWork {
	if !now.Spec.GetProvenance().GetByContent() {
		return before // released jobs keep their order
	}
	var freshRun uint64
	for _, j := range now.earlier {
		if j.Spec.GetFreshAnswers() && j.verdict.Same && !now.hasOtherName(j) {
			freshRun = max(freshRun, j.ID)
		}
	}
	var own, others []*earlierWork
	for _, e := range before {
		switch {
		case e.runs[0].job < freshRun:
		case isOwnSearch(now, e):
			own = append(own, e)
		default:
			others = append(others, e)
		}
	}
	return append(own, others...)
}

func chooseEarlierTrials(ctx context.Context, pl *Planner, now *comparison, before []*earlierWork) (*earlierTrials, error) {
	written := writtenSweepOf(now.Spec)
	space, err := sharding.NewSpace(written)
	if err != nil {
		return nil, err
	}
	search := sharding.SearchSpace{Space: space}
	has := map[sharding.ID]bool{}
	for _, start := range search.StartPoints() {
		has[sharding.ParamsIdentity(start)] = true
	}
	t := &earlierTrials{starts: len(has)}
	room := int(min(written.GetPoints(), sharding.MaxStartPoints)) - t.starts
	candidates := listCandidateTrials(ctx, pl, now, before, search, has)
	t.found = len(candidates)
	if now.use.GetIndex() && (now.Spec.GetProvenance().GetByContent() || !sharding.IsAdaptive(now.Spec)) {
		t.keepAtIndexes(candidates, search, has, room)
		return t, ctx.Err()
	}
	if len(candidates) > room && now.Spec.GetProvenance().GetByContent() {
		if candidates, err = keepBestTrials(ctx, pl, now, candidates, room); err != nil {
			return nil, err
		}
	}
	for _, c := range candidates[:min(room, len(candidates))] {
		t.points = append(t.points, c.point)
	}
	return t, ctx.Err()
}

// listCandidateTrials returns each trial once that is not in has, and adds it there.
func listCandidateTrials(ctx context.Context, pl *Planner, now *comparison, before []*earlierWork, search sharding.SearchSpace, has map[sharding.ID]bool) (candidates []candidateTrial) {
	left := uint64(maxReuse)
	for _, e := range before {
		adopts := adoptionRules.Decide(adoptionCase{now.Spec, e.spec}).Then
		isUsable := e.program == now.program && e.size <= left && e.spec.GetSpace().GetMap() == nil
		readsOtherSize := now.use.GetSize() && e.size != now.Size() && adopts != adoptsAll
		if adopts == adoptsNothing || !isUsable || readsOtherSize {
			continue
		}
		left -= e.size
		theirs, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue // written by another version; cannot be compared
		}
		theirs.Close()
		reusable := e.done.Clone()
		reusable.Subtract(tasksWithUnwatchedData(now.Spec, e.spec))
		for task, point := range trialsAsPoints(ctx, theirs, e.matcher) {
			trial, isRepetition, isInSpace := search.FindTrial(string(point.AppendWritten(nil)))
			isWanted := adopts == adoptsAll || (isRepetition && reusable.Contains(task))
			if id := sharding.ParamsIdentity(trial); isInSpace && isWanted && !has[id] {
				has[id] = true
				candidates = append(candidates, candidateTrial{trial, e, task})
			}
		}
	}
	return candidates
}

// tasksWithUnwatchedData returns those of an earlier job that have named a path which no point of the new one names. Its
// client has not looked whether that has changed, nor sent it.
func tasksWithUnwatchedData(now, earlier *volleyv1.JobSpec) *sharding.Set {
	isKnown := map[string]bool{}
	for _, w := range now.GetProvenance().GetWatched() {
		isKnown[w.GetPath()] = true
	}
	for _, in := range now.GetInputs() {
		isKnown[sharding.InputName(in)] = true
	}
	tasks := new(sharding.Set)
	for _, w := range earlier.GetProvenance().GetWatched() {
		isOutput := w.GetMayWrite() || slices.Contains(earlier.GetProvenance().GetOutputs(), w.GetPath())
		if isKnown[w.GetPath()] || isOutput || len(w.GetDigest()) == 0 {
			continue
		}
		if naming, err := sharding.ParsePacked(w.GetTasks()); err == nil {
			tasks.Union(naming)
		}
	}
	return tasks
}

// keepAtIndexes is for tasks that read their index, so that a trial is reused only at its old place. Places between
// those get random points that are not in has.
func (t *earlierTrials) keepAtIndexes(candidates []candidateTrial, search sharding.SearchSpace, has map[sharding.ID]bool, room int) {
	byPlace := map[int]sharding.Point{}
	for _, c := range slices.Backward(candidates) {
		if place := int(c.task/search.Repeats()) - t.starts; place >= 0 && place < room { //nolint:gosec // at most maxReuse
			byPlace[place] = c.point
		}
	}
	var unused []sharding.Point
	for task := uint64(0); task < search.Len(); task += search.Repeats() {
		point, _ := search.At(task) // it is below the length
		if id := sharding.ParamsIdentity(point); !has[id] {
			has[id] = true
			unused = append(unused, point)
		}
	}
	for _, place := range slices.Sorted(maps.Keys(byPlace)) {
		gap := place - len(t.points)
		if gap > len(unused) {
			return
		}
		t.points = append(append(t.points, unused[:gap]...), byPlace[place])
		unused = unused[gap:]
		t.hasGaps = t.hasGaps || gap > 0
	}
}

// keepBestTrials returns so many of the candidates, in their order: those of the job's own search, and the best of the others.
func keepBestTrials(ctx context.Context, pl *Planner, now *comparison, candidates []candidateTrial, room int) ([]candidateTrial, error) {
	type rank struct {
		candidate, distance int
		loss                float64
	}
	losses := map[uint64]map[uint64]float64{} // by job and task
	distances := map[*earlierWork]int{}
	ranks := make([]rank, len(candidates))
	for i, c := range candidates {
		job := c.work.jobOf(c.task)
		if _, isRead := losses[job]; job != 0 && !isRead {
			ofJob, err := readLosses(ctx, pl, now.Spec.GetMetric(), now.earlier[job])
			if err != nil {
				return nil, err
			}
			losses[job] = ofJob
		}
		if _, isKnown := distances[c.work]; !isKnown {
			distances[c.work] = 1
			if isOwnSearch(now, c.work) {
				distances[c.work] = 0
			}
		}
		ranks[i] = rank{i, distances[c.work], math.Inf(1)}
		if loss, hasLoss := losses[job][c.task]; hasLoss {
			ranks[i].loss = loss
		}
	}
	slices.SortStableFunc(ranks, func(a, b rank) int { return cmp.Or(a.distance-b.distance, cmp.Compare(a.loss, b.loss)) })
	ranks = ranks[:room]
	slices.SortFunc(ranks, func(a, b rank) int { return a.candidate - b.candidate })
	kept := make([]candidateTrial, room)
	for i, r := range ranks {
		kept[i] = candidates[r.candidate]
	}
	return kept, nil
}

// readLosses returns by task the scores of a job, negated if higher is better. A job with another metric has none.
func readLosses(ctx context.Context, pl *Planner, metric *volleyv1.Metric, j *earlierJob) (map[uint64]float64, error) {
	losses := map[uint64]float64{}
	if metric == nil || metric.GetName() != j.Spec.GetMetric().GetName() {
		return losses, nil
	}
	for blocks := range slices.Chunk(j.Blocks, jobresults.BlocksPerView) {
		err := jobresults.ViewEarlierJob(ctx, pl.engine, j.ID, func(job *state.Job) {
			for _, block := range blocks {
				for _, task := range job.AppendRanked(nil, block) {
					losses[task.Index] = task.Value
					if metric.GetGoal() == volleyv1.Goal_GOAL_MAX {
						losses[task.Index] = -task.Value
					}
				}
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return losses, nil
}
