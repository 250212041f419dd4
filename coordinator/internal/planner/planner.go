// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/stoprule"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/spelling"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxReuse is the largest job, in points, that is compared point by point. A
	// resubmit of exactly the same points is recognised at any size.
	maxReuse = 1 << 20
	// maxEarlierPoints bounds the points of earlier jobs that are compared,
	// newest first.
	maxEarlierPoints = 4 * maxReuse
	// maxPlanning bounds concurrent comparisons. Each takes up to 200 MiB.
	maxPlanning = 2
)

const succeeded = volleyv1.JobState_JOB_STATE_SUCCEEDED

// Planner compares a new job with earlier jobs, to reuse their
// results and checkpoints. It is safe for concurrent use.
type Planner struct {
	// MaxPoints is maxReuse and MaxTaskGroups is maxTaskGroups. Tests lower them before the first plan.
	MaxPoints     uint64
	MaxTaskGroups int
	// Tasks must be set before the first plan.
	Tasks TaskReader
	// Secrets may be nil, and must be set before the first plan.
	Secrets *secret.Keeper

	engine   request.Engine
	points   *points.Cache
	outputs  *jobresults.OutputStore
	maps     *mapPlanner
	findLost FindLostFunc
	// last is the plan that a submit is expected for.
	last planCache
	// slots is a semaphore for the comparisons in progress.
	slots chan struct{}
}

// New returns a planner for the jobs of an engine.
func New(eng request.Engine, cache *points.Cache, outputs *jobresults.OutputStore, findLost FindLostFunc) *Planner {
	return &Planner{
		MaxPoints: maxReuse, MaxTaskGroups: maxTaskGroups, findLost: findLost,
		engine: eng, points: cache, outputs: outputs, maps: &mapPlanner{engine: eng, blobs: outputs.Blobs}, slots: make(chan struct{}, maxPlanning),
	}
}

// Preview says what a submit of a job would reuse, and why the rest would run.
func (pl *Planner) Preview(ctx context.Context, p *points.Points, keepDone bool) (*volleyv1.PlanJobResponse, error) {
	written := p.Spec
	if p.Space() != nil { // a sweep may be planned again
		written = copyForPlan(p.Spec)
	}
	out, err := pl.planReuse(ctx, p, nil, keepDone, false)
	if err != nil {
		return nil, err
	}
	if !keepDone {
		out.response.Repeated, err = findRepeatedWork(ctx, pl, written, out)
	}
	return out.response, err
}

// AddReuse enters in a submit, and in its spec, the results, rows and checkpoints that the job takes
// from earlier ones. p are the points of that spec.
func (pl *Planner) AddReuse(ctx context.Context, op *journalv1.Submit, p *points.Points) error {
	removed, err := addRemovedFiles(ctx, pl, op)
	if err != nil {
		return fmt.Errorf("map.keepRemoved: %w", err)
	}
	if removed != nil {
		p = removed.points
		defer p.Close()
	}
	if op.GetSpec().GetDeferred() != nil {
		return nil // it has no records, and none to keep
	}
	out, err := pl.planReuse(ctx, p, removed, op.GetKeptDone(), true)
	if err != nil {
		return err
	}
	spec := op.GetSpec()
	finding.AddToSpec(spec, out.response.GetWarnings()...)
	op.Reuse, op.DrawnPoints = out.reuse, out.drawnPoints
	if err := reuseRecords(ctx, pl.outputs, op, out.records); err != nil {
		return fmt.Errorf("reuse the records of earlier jobs: %w", err)
	}
	out.records = nil
	freeMemoryIfLarge(points.DataOf(spec))
	unscored := slices.DeleteFunc(slices.Clone(op.Reuse), func(r *journalv1.Reuse) bool { return r.GetReread() != nil })
	if err := recomputeReusedMetrics(ctx, pl.engine, pl.outputs, spec.GetMetric(), unscored); err != nil {
		return err
	}
	if c := spec.GetCheckpoint(); c != nil {
		sortNewestFirst(out.sources)
		c.Sources = out.sources
	}
	return nil
}

// HasCachedPlan reports whether the plan of a Preview waits for its submit.
func (pl *Planner) HasCachedPlan() bool {
	pl.last.mu.Lock()
	defer pl.last.mu.Unlock()
	return pl.last.plan != nil
}

// DropCachedPlan forgets the plan that waits for its submit.
func (pl *Planner) DropCachedPlan() { pl.last.clear() }

// planReuse compares a spec with the earlier jobs of its name. With keepDone a
// result counts whatever command, program and environment produced it. Unless
// forSubmit is set, the caller may use only the plan's response.
func (pl *Planner) planReuse(ctx context.Context, p *points.Points, removed *removedFiles, keepDone, forSubmit bool) (*plan, error) {
	select {
	case pl.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	releaseSlot := sync.OnceFunc(func() { <-pl.slots })
	defer releaseSlot()
	out := &plan{response: &volleyv1.PlanJobResponse{Total: p.Size(), KnowsProvenance: true}}
	now := &comparison{Points: p, use: sharding.PlaceUseOf(p.Spec), keepDone: keepDone, removed: removed}
	if !forSubmit {
		out.runReasons = map[string]*sharding.Set{}
		defer out.listRunReasons(p)
	}
	jobs, err := pl.listEarlierJobs(ctx, now, out)
	if err != nil {
		return nil, err
	}
	out.earlier = jobs
	out.awaitsDependency = slices.ContainsFunc(p.Spec.GetProvenance().GetUpstream(), (*volleyv1.Upstream).GetPending)
	if forSubmit {
		defer markWrittenByDependencies(now.facts)
	}
	now.outputs = &outputChecker{
		engine: pl.engine, blobs: pl.maps.blobs, findLost: pl.findLost, mayBeFused: slices.ContainsFunc(jobs, hasTarget), isLost: map[string]bool{},
		left:        &leftFiles{planner: pl, now: now, takeable: map[uint64]*sharding.Set{}},
		hasRowFiles: len(p.Spec.GetResults().GetFileFolders()) > 0,
	}
	if now.outputs.table, err = readInventory(p.Spec); err != nil {
		return nil, err
	}
	if out.response.GetSameWork() && !forSubmit {
		now.outputs.joinedJob = out.response.GetLiveJobId()
	}
	warnOfRivalJob(out, p.Spec, jobs)
	defer noteLaterWriter(out, now, jobs)
	defer checkPaidRepeat(out, now, jobs)
	now.runs, err = judgeTableRuns(ctx, pl.maps.blobs, now, jobs, out)
	if err != nil {
		return nil, err
	}
	if points.DataOf(p.Spec).GetUnits() != nil {
		return out, planUnits(ctx, pl, out, now, jobs)
	}
	if len(jobs) == 0 && len(now.runs) > 0 {
		if err := pl.maps.planRecords(ctx, out, now, nil, pl.MaxTaskGroups); err != nil {
			return nil, err
		}
		return out, countDroppedRows(ctx, pl.maps.blobs, out, now)
	}
	if len(jobs) == 0 {
		out.response.NewPoints = p.Size()
		out.explain(reasonNew, 0, p.Size())
		if n := points.DataOf(p.Spec).GetRecords(); now.byRecord || n == p.Size() {
			out.response.Records = &volleyv1.RecordPlan{Total: n, NewRecords: n}
		}
		return out, countDroppedRows(ctx, pl.maps.blobs, out, now)
	}
	changes := differences(p.Spec, jobs[0], now.byRecord)
	out.response.Reasons = append(out.response.Reasons, changes...)
	out.response.HasEdits = len(changes) > 0
	out.response.NewInputs = jobs[0].verdict.NewInputs
	out.response.ChangedPaths = jobs[0].verdict.ChangedPaths
	if jobs[0].keptDone && !keepDone && len(p.Spec.GetProvenance().GetAcceptedJobs()) == 0 {
		out.response.Reasons = append(out.response.Reasons, fmt.Sprintf("results that job %d took over with %s came from an earlier program, and are not reused",
			jobs[0].ID, spelling.For(p.Spec).Option(spelling.KeepDone)))
		out.response.HasEdits = true
	}
	if points.DataOf(p.Spec) == nil {
		err := pl.planPoints(ctx, out, now, jobs)
		if err == nil {
			releaseSlot() // other plans need not wait for nodes
			err = rereadResults(ctx, pl, out, now, forSubmit)
		}
		if err == nil {
			err = now.outputs.left.addToPlan(ctx, out, forSubmit)
		}
		noteOlderChanges(out.response, now, jobs)
		noteChangedResources(out.response, p.Spec, jobs[0])
		noteTrialsOfOtherNames(out, now)
		return out, err
	}
	key, cacheable := planKeyOf(now, jobs)
	if cacheable && forSubmit {
		if cached := pl.last.take(key); cached != nil {
			return cached, nil
		}
	}
	if err := pl.planMap(ctx, out, now, jobs); err != nil {
		return nil, err
	}
	if now.takesFromTable && out.response.GetRecords().GetChanged() == 0 { // how the last job differs is of no account then
		out.response.Reasons = slices.DeleteFunc(out.response.Reasons, func(reason string) bool { return slices.Contains(changes, reason) })
		out.response.ChangedPaths = nil
	}
	if err := countDroppedRows(ctx, pl.maps.blobs, out, now); err != nil {
		return nil, err
	}
	noteOlderChanges(out.response, now, jobs)
	noteChangedResources(out.response, p.Spec, jobs[0])
	if now.outputs.left.listBytes > 0 {
		releaseSlot()
		return out, now.outputs.left.addToPlan(ctx, out, forSubmit)
	}
	if cacheable && !forSubmit {
		pl.last.put(key, out)
	}
	return out, nil
}

// planMap plans a map with Map.data.
func (pl *Planner) planMap(ctx context.Context, out *plan, now *comparison, jobs []*earlierJob) error {
	now.unitJobs = slices.DeleteFunc(slices.Clone(jobs), func(j *earlierJob) bool { return !hasUnits(j) })
	jobs = slices.DeleteFunc(slices.Clone(jobs), hasUnits) // the runs of their table speak for them
	if len(jobs) == 0 {
		return pl.maps.planRecords(ctx, out, now, nil, pl.MaxTaskGroups)
	}
	if grows(now.Spec) {
		return planGrowingMap(ctx, pl, out, now, jobs)
	}
	out.response.Reasons = append(out.response.Reasons, adoptManifests(ctx, now, jobs)...)
	if now.byRecord {
		return pl.maps.planRecords(ctx, out, now, jobs, pl.MaxTaskGroups)
	}
	data := points.DataOf(now.Spec)
	now.kind = points.CommonIdentities(data, data)
	if newest := points.DataOf(jobs[0].Spec); newest != nil && len(points.ByStat.Of(data)) > 0 {
		now.kind = points.CommonIdentities(data, newest)
	}
	now.Identities = points.NewIdentityReader(ctx, pl.maps.blobs, now.kind.Of(data))
	if err := pl.planPoints(ctx, out, now, jobs); err != nil {
		return err
	}
	if err := dropSplitProcesses(ctx, pl.engine, out, jobs); err != nil {
		return err
	}
	return pl.maps.carryWholeShards(ctx, out, now, jobs)
}

// planPoints plans a job whose tasks are reused as a whole.
func (pl *Planner) planPoints(ctx context.Context, out *plan, now *comparison, jobs []*earlierJob) error {
	if len(now.otherVersions) > 0 {
		jobs = slices.Concat(jobs, now.otherVersions)
		slices.SortFunc(jobs, func(a, b *earlierJob) int { return cmp.Compare(b.ID, a.ID) })
	}
	before, err := pl.loadEarlierWork(ctx, now, jobs)
	if err != nil {
		return err
	}
	if err := beginSearch(ctx, pl, out, now, before); err != nil {
		return err
	}
	same, size := slices.IndexFunc(before, now.isWorkOf), now.Size()
	switch {
	case sharding.TasksAreRanks(now.Spec): // done as a whole or not at all
		if same < 0 {
			out.response.Changed = size
			return nil
		}
		out.reuseAll(before[same])
	case same >= 0 && (len(before) == 1 || before[same].done.Len() == size || size > pl.MaxPoints && now.Set == nil):
		out.reuseAll(before[same])
	case size > pl.MaxPoints && now.Set != nil:
		err = pl.compareByIndex(ctx, out, now, before)
	case size > pl.MaxPoints:
		out.response.NewPoints = size
		out.response.Reasons = append(out.response.Reasons,
			fmt.Sprintf("%d points are too many to compare one by one (%d at most): all of them run", size, pl.MaxPoints))
	default:
		err = pl.compare(ctx, out, now, before)
	}
	if err != nil {
		return err
	}
	if err := dropStale(ctx, pl.engine, out, now); err != nil {
		return err
	}
	if err := now.outputs.dropLostTasks(ctx, out, now.earlier); err != nil {
		return err
	}
	return pl.dropOverwritten(ctx, out, now, before)
}

// listEarlierJobs returns the caller's jobs of the same name and project, and those that share trials with the new one,
// newest first. It says in the plan which of them is live. It completes now, and the provenance in its spec.
func (pl *Planner) listEarlierJobs(ctx context.Context, now *comparison, out *plan) (jobs []*earlierJob, err error) {
	who := request.RightsOf(ctx)
	matchers, err := findJobsWithSharedTrials(ctx, pl, now)
	if err != nil {
		return nil, err
	}
	if err := pl.engine.View(ctx, func(st *state.State) {
		now.byRecord = sharding.TracksRecords(now.Spec) && !hasTaskDependents(st, who, now.Spec.GetName())
		now.facts = newJobFacts(st, who, now.Spec)
		now.facts.Size = now.Size()
		out.response.Warnings = dependencyWarnings(st, who, now.facts)
		var facts []*reuse.Job
		attempts, isOnlySource := findOwnAttempts(st, now.Spec)
		now.takesOnlyOwnAttempts = isOnlySource
		homes := request.HomesOf(st, who)
		now.freshRun = homes.HomeOf(now.Spec).FreshRun
		now.facts.SharesTrialsWith = map[uint64]bool{}
		ids := slices.AppendSeq(comparableJobs(st, who, now.Spec.GetName()), maps.Keys(matchers))
		slices.Sort(ids)
		for _, id := range slices.Backward(slices.Compact(ids)) {
			j := st.Job(id)
			matcher, sharesTrials := matchers[id]
			if j == nil || !sourceRules.Decide(sourceCase{now.Spec, id, j.Spec, isOnlySource && !attempts[id], id < now.freshRun, sharesTrials}).Then {
				continue
			}
			now.facts.SharesTrialsWith[id] = matcher != nil
			e := &earlierJob{
				Progress: jobresults.Progress{
					ID: id, Size: j.Size, Spec: j.Spec, Blocks: j.Blocks(), Live: j.Live(), Succeeded: j.HasAllResults(),
					Foreign: j.KeptDone && !now.keepDone, InputsChanged: j.HasChangedInput(),
					OtherStopRule: stoprule.Of(j.Spec) != stoprule.Of(now.Spec),
				},
				facts: factsOf(st, j), counts: j.Counts(), keptDone: j.KeptDone, hasFailedRecords: j.RecordCounts().GetFailed() > 0,
				mayHaveFiles: jobresults.MayHaveFiles(j), sharesProject: homes.ShareProject(j.Spec, now.Spec), matcher: matcher,
			}
			e.hasBill = len(state.BillsByLimit(j)) > 0
			e.facts.IsKeptDespiteEdits = attempts[id]
			if sharding.IsAdaptive(j.Spec) {
				e.drawnPoints = j.AddedRecords()
			}
			if now.Set != nil && j.Terminal() {
				e.summary = j.Proto()
			}
			jobs, facts = append(jobs, e), append(facts, e.facts)
		}
		addDependents(st, who, facts)
		addOtherSteps(st, who, now.facts, facts)
		addEnvironmentUsers(st, who, now.facts, facts)
	}); err != nil || len(jobs) == 0 {
		return nil, err
	}
	next := now.Spec // the next newer job whose client detected the files that tasks open
	texts := writtenNumbers(now.Spec)
	for _, j := range jobs {
		if j.Spec.GetFindsOpened() && (j.Spec.GetWorkdir() != "" || len(j.Spec.GetOpened()) > 0) {
			next = j.Spec
		}
		spec, written := withCellsAsWritten(withColumnAliases(j.Spec, now.Spec), now.Spec, texts)
		j.Spec, j.adjusted = withOpened(spec, next)
		j.adjusted = j.adjusted || written
		if reuse.HasLeftEachDay(now.Spec, j.Spec) {
			j.Spec = reuse.WithoutDay(j.Spec)
			j.adjusted = true
		}
		j.facts.Spec = j.Spec
	}
	jobs = dropOtherWriter(out, now.Spec, judgeEarlierJobs(now, jobs, out))
	if len(jobs) == 0 {
		return nil, nil
	}
	out.response.PreviousJobId = request.FormatID(jobs[0].ID)
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.Live && joinRules.Decide(joinCase{now, j}).Then })
	if i < 0 {
		i = slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.Live && !provenance.InDifferentCopies(j.Spec, now.Spec) })
	}
	if i < 0 {
		i = slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.Live })
	}
	if i >= 0 {
		j := jobs[i]
		out.response.LiveJobId = request.FormatID(j.ID)
		out.response.SameWork = joinRules.Decide(joinCase{now, j}).Then
	}
	return jobs, nil
}

// loadEarlierWork collects the work of the jobs, newest first.
func (pl *Planner) loadEarlierWork(ctx context.Context, now *comparison, jobs []*earlierJob) (list []*earlierWork, err error) {
	kinds := map[workKey]*earlierWork{}
	for _, part := range [][]*earlierJob{jobs[:1], jobs[1:]} {
		progress := make([]*jobresults.Progress, len(part))
		for i, j := range part {
			progress[i] = &j.Progress
		}
		if err := jobresults.ReadProgress(ctx, pl.engine, progress, now.keepDone); err != nil {
			return nil, err
		}
		for _, j := range part {
			if err := pl.dropSkipped(ctx, j); err != nil {
				return nil, err
			}
			k, err := now.workKeyOf(j)
			if err != nil {
				return nil, err
			}
			e := kinds[k]
			if e == nil {
				e = newEarlierWork(k.program, j.Spec, j.Size)
				e.adjusted, e.drawnPoints = j.adjusted, j.drawnPoints
				e.matcher = j.matcher
				kinds[k], list = e, append(list, e)
			}
			e.add(j, now.keepDone)
			e.hasOwnJob = e.hasOwnJob || !now.hasOtherName(j)
		}
		if now.isWorkOf(list[0]) && list[0].done.Len() == now.Size() {
			break // the usual case: the newest job has all results, so older ones do not matter
		}
	}
	return list, nil
}

// dropSkipped counts the tasks of a map as not done that succeeded without some
// of their records.
func (pl *Planner) dropSkipped(ctx context.Context, j *earlierJob) error {
	if !j.hasFailedRecords {
		return nil
	}
	return jobresults.ViewEarlierJob(ctx, pl.engine, j.ID, func(job *state.Job) {
		for task := range job.WithFailedRecords() {
			j.Done.Remove(task)
		}
	})
}

// pointsOf returns the points of earlier work for a comparison, from the cache
// unless the spec was adjusted.
func (pl *Planner) pointsOf(ctx context.Context, now *comparison, e *earlierWork) (p *points.Points, err error) {
	if e.adjusted {
		p, err = points.New(e.spec)
	} else {
		p, err = pl.points.Get(e.runs[0].job, e.spec)
	}
	if err != nil {
		return nil, err
	}
	if points.DataOf(e.spec) == nil {
		p.SetAdded(e.drawnPoints)
		return p, nil
	}
	pieces := now.kind.Of(points.DataOf(e.spec))
	if now.Set == nil || len(pieces) == 0 {
		return nil, errNotComparable
	}
	if err := p.OpenData(ctx, pl.maps.blobs); err != nil {
		return nil, err
	}
	if !p.Set.Layout().InOrder() {
		return nil, errNotComparable
	}
	p.Identities = points.NewIdentityReader(ctx, pl.maps.blobs, pieces)
	return p, nil
}

// errNotComparable is for a map whose shards cannot be those of the new job.
var errNotComparable = errors.New("the jobs cannot be compared")

// maxByIndex bounds the different data sets that compareByIndex reads.
const maxByIndex = 8

// compareByIndex is compare for a map with too many tasks to keep in memory. A
// task is compared with those of the same index only.
func (pl *Planner) compareByIndex(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
	all := newEarlierWork(now.program, now.Spec, now.Size())
	known, changed := new(sharding.Set), new(sharding.Set)
	for _, e := range before[:min(len(before), maxByIndex)] {
		theirs, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue
		}
		theirs.Close()
		same := new(sharding.Set)
		for i := range min(e.size, now.Size()) {
			is, err := now.Identity(i)
			was, errWas := theirs.Identity(i)
			if err := cmp.Or(err, errWas); err != nil {
				return err
			}
			if e.program == now.program && now.workIdentity(now.Points, i, is) == now.workIdentity(theirs, i, was) {
				same.Add(i)
			} else {
				changed.Add(i)
			}
		}
		known.Union(same)
		for _, job := range e.saved {
			for r := range same.Ranges() {
				if e.repeated.Empty() && !all.done.ContainsRange(r.First, r.Count) {
					p.addCheckpointSource(job, r.First, r.First, r.Count)
				}
			}
		}
		all.addPart(e, same)
	}
	p.reuseAll(all)
	changed.Subtract(known)
	p.response.Changed += changed.Len()
	p.response.NewPoints = now.Size() - known.Len() - changed.Len()
	p.response.Failed -= now.Size() - known.Len()
	return nil
}

// earlierResult is what earlier jobs of the same program did for a point. job is 0 if none
// of them finished it.
type earlierResult struct {
	known      bool // one of the jobs had the point
	job, index uint64
	inProgress bool
	repeated   bool // it finished with other inputs than were submitted
	failed     bool // older results do not count, see loadEarlierWork.failed
}

// earlierParams records whether an earlier job had the same parameters or
// records.
type earlierParams struct {
	had bool
	job uint64 // the newest that had them
	// same is set if a job of the same program had them. at is their position in
	// the newest such job.
	same bool
	at   sharding.Place
}

// compare finds for each point of the new job a result or checkpoints of earlier jobs, the
// newest first. Only the new job's points are kept in memory.
func (pl *Planner) compare(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
	size := now.Size()
	params := make([]sharding.ID, size)
	work := params // includes the position, if the tasks read it
	if now.dependsOnPosition() {
		work = make([]sharding.ID, size)
	}
	known := make(map[sharding.ID]earlierResult, size) // by work
	had := make(map[sharding.ID]earlierParams, size)   // by params
	if err := now.each(ctx, now.Points, func(i uint64, id sharding.ID) {
		params[i] = id
		work[i] = now.workIdentity(now.Points, i, id)
		had[id], known[work[i]] = earlierParams{}, earlierResult{}
	}); err != nil {
		return err
	}
	saved := newEarlierCheckpoints(now.Points)
	missing, unseen := len(known), len(had) // a duplicate point has one result
	left := uint64(maxEarlierPoints)
	for _, e := range before {
		same := e.program == now.program
		if missing == 0 {
			break
		}
		if !same && unseen == 0 {
			continue // it could only show that points have changed
		}
		if e.size > left {
			p.response.Reasons = append(p.response.Reasons,
				fmt.Sprintf("the %d points of job %d were not compared: at most %d earlier points are", e.size, e.runs[0].job, maxEarlierPoints))
			continue
		}
		left -= e.size
		theirs, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue // written by another version; cannot be compared
		}
		theirs.Close()
		if err := now.eachEarlier(ctx, e, theirs, func(i uint64, id sharding.ID) {
			seen, ok := had[id]
			if !ok {
				return
			}
			if !seen.had || same && !seen.same {
				if !seen.had {
					unseen--
					seen.job = e.runs[0].job
				}
				if seen.had = true; same {
					seen.same, seen.at = true, theirs.Place(i)
				}
				had[id] = seen
			}
			if !same {
				return
			}
			id = now.workIdentity(theirs, i, id)
			f, ok := known[id]
			if !ok || f.job != 0 || f.failed {
				return
			}
			if !e.repeated.Contains(i) {
				saved.add(id, e, i)
			}
			switch {
			case e.done.Contains(i):
				f = earlierResult{known: true, job: e.jobOf(i), index: i}
				missing--
			case e.inProgress.Contains(i):
				f = earlierResult{known: true, inProgress: true}
			case e.failed.Contains(i):
				f = earlierResult{known: true, failed: true}
			case !f.known && !e.kept.Contains(i):
				f = earlierResult{known: true, repeated: e.repeated.Contains(i)}
			}
			known[id] = f
		}); err != nil {
			return err
		}
	}
	repeated := uint64(0)
	moved, changed := uint64(0), &volleyv1.PlaceUse{}
	for i := range size {
		switch at := known[work[i]]; {
		case at.job != 0:
			p.reuseOne(i, at.job, at.index)
			if now.Set != nil { // rows are carried to one record only, so a duplicate runs again
				known[work[i]] = earlierResult{}
			}
		case at.inProgress:
			p.response.InProgress++
			p.explain(reasonInProgress, i, 1)
			saved.addTo(p, i, work[i])
		case at.repeated:
			repeated++
			p.explain(reasonRepeated, i, 1)
		case at.known:
			saved.addTo(p, i, work[i])
			p.response.Failed++
			p.explain(reasonFailed, i, 1)
		case had[params[i]].had:
			p.response.Changed++
			if seen := had[params[i]]; seen.same {
				was, is := seen.at, now.Place(i)
				index, size, first := now.use.GetIndex() && was.Index != is.Index, now.use.GetSize() && was.Size != is.Size, now.use.GetFirst() && was.First != is.First
				changed.Index, changed.Size, changed.First = changed.GetIndex() || index, changed.GetSize() || size, changed.GetFirst() || first
				if index || size || first {
					moved++
					p.explain("its index or the number of tasks changed, which the job reads", i, 1)
				}
			} else {
				p.explain(now.changesSince(seen.job), i, 1)
			}
		default:
			p.response.NewPoints++
			p.explain(reasonNew, i, 1)
		}
	}
	p.countRepeated(repeated)
	if moved > 0 {
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("the job reads %s, which changed for %d of them", sharding.DescribePlaceUse(changed), moved))
	}
	return nil
}

// dropOverwritten cancels the reuse of results whose files another program may
// have overwritten since, in a workdir or an output that the jobs share. A point runs again
// if the same command has finished it with other inputs, as when a program was
// changed and then changed back. A different command may write different files,
// and a failed one none, so for those the plan only warns.
func (pl *Planner) dropOverwritten(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
	if len(p.reuse) == 0 {
		return nil
	}
	oldest := oldestJob(p.reuse)
	var newest uint64                      // the last job of another program in the directory
	finishedBy := map[sharding.ID]uint64{} // the last job of the same command that finished a point
	left := uint64(maxReuse)               // points that may still be compared
	for _, e := range before {
		if e.program == now.program || !now.sharesFilesWith(now.earlier[e.runs[0].job]) || e.runs[0].job < oldest {
			continue
		}
		newest = max(newest, e.runs[0].job)
		if !now.writesSameFilesAs(now.earlier[e.runs[0].job]) || sharding.TasksAreRanks(now.Spec) || now.Size() > pl.MaxPoints || e.size > left {
			continue
		}
		left -= e.size
		theirs, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue // written by another version; cannot be compared
		}
		theirs.Close()
		if err := now.eachEarlier(ctx, e, theirs, func(i uint64, id sharding.ID) {
			if job := e.jobOf(i); job > finishedBy[id] {
				finishedBy[id] = job
			}
		}); err != nil {
			return err
		}
	}
	if len(finishedBy) > 0 {
		if err := p.dropFinishedLater(now, finishedBy); err != nil {
			return err
		}
	}
	if len(p.reuse) > 0 && oldestJob(p.reuse) < newest {
		p.response.Reasons = append(p.response.Reasons, mayBeOverwritten(now.Spec, newest))
	}
	return nil
}

// noteLaterWriter warns if results are taken from before a job that has run other points or records, and
// written to the same place: their files may have the same names.
func noteLaterWriter(p *plan, now *comparison, jobs []*earlierJob) {
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool {
		return j.verdict.Same && j.facts.Started != reuse.Never && (j.verdict.WroteOutputs || now.Spec.GetWorkdir() != "")
	})
	if i < 0 || !jobs[i].Succeeded {
		return
	}
	isOlder := len(p.reuse) > 0 && oldestJob(p.reuse) < jobs[i].ID
	if p.records != nil {
		isOlder = isOlder || slices.ContainsFunc(p.records.rows, func(s rowSource) bool { return s.job != 0 && s.job < jobs[i].ID })
	}
	if isOlder {
		p.response.Warnings = append(p.response.Warnings, finding.OutputsMaybeOverwritten.New(request.FormatID(jobs[i].ID), fmt.Sprintf(
			"job %d has since run other values with the same workdir or outputs", jobs[i].ID)))
	}
}

func mayBeOverwritten(now *volleyv1.JobSpec, job uint64) string {
	return fmt.Sprintf("job %d has since run another program with the same workdir or outputs, and may have overwritten the files of earlier results: %s runs all again",
		job, spelling.For(now).Option(spelling.Fresh))
}

// oldestJob returns the oldest job whose results are reused. reused must not be
// empty.
func oldestJob(reused []*journalv1.Reuse) uint64 {
	oldest := reused[0].GetFromJob()
	for _, r := range reused {
		oldest = min(oldest, r.GetFromJob())
	}
	return oldest
}

// sameCommand reports whether two jobs start their tasks with the same words and variables.
func sameCommand(a, b *volleyv1.JobSpec) bool {
	return a.GetRun() == b.GetRun() && slices.Equal(a.GetCommand(), b.GetCommand()) &&
		slices.EqualFunc(a.GetEnv(), b.GetEnv(), func(x, y *volleyv1.EnvVar) bool { return proto.Equal(x, y) })
}
