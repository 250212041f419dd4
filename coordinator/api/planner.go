// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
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

// reusePlanner compares a new job with the earlier jobs of its name, to reuse their
// results and checkpoints.
type reusePlanner struct {
	engine Engine
	points *pointCache
	maps   *mapPlanner
	// last is the plan that a submit is expected for.
	last planCache
	// slots is a semaphore for the comparisons in progress.
	slots chan struct{}
}

// planReuse compares a spec with the earlier jobs of its name. With keepDone a
// result counts whatever command, program and environment produced it. Unless
// forSubmit is set, the caller may use only the plan's response.
func (pl *reusePlanner) planReuse(ctx context.Context, p *points, keepDone, forSubmit bool) (*plan, error) {
	select {
	case pl.slots <- struct{}{}:
		defer func() { <-pl.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	out := &plan{response: &volleyv1.PlanJobResponse{Total: p.size(), KnowsProvenance: state.MaxFormat() >= state.FormatProvenance}}
	now := &comparison{points: p, program: sharding.JobIdentity(p.spec), use: sharding.PlaceUseOf(p.spec), keepDone: keepDone}
	if !forSubmit {
		out.runReasons = map[string]*sharding.Set{}
		defer out.listRunReasons()
	}
	jobs, err := pl.listEarlierJobs(ctx, now, out)
	if err != nil {
		return nil, err
	}
	if forSubmit {
		defer markWrittenByDependencies(now.facts)
	}
	defer noteLaterWriter(out, now, jobs)
	if len(jobs) == 0 {
		out.response.NewPoints = p.size()
		out.explain(reasonNew, 0, p.size())
		if n := dataOf(p.spec).GetRecords(); now.byRecord || n == p.size() {
			out.response.Records = &volleyv1.RecordPlan{Total: n, NewRecords: n}
		}
		return out, nil
	}
	out.response.Reasons = append(out.response.Reasons, differences(p.spec, jobs[0], now.byRecord)...)
	out.response.NewInputs = jobs[0].verdict.NewInputs
	if jobs[0].keptDone && !keepDone {
		out.response.Reasons = append(out.response.Reasons, fmt.Sprintf("results that job %d took over with --keep-done came from an earlier program, and are not reused", jobs[0].id))
	}
	if dataOf(p.spec) == nil {
		err := pl.planPoints(ctx, out, now, jobs)
		noteOlderChanges(out.response, now, jobs)
		noteChangedResources(out.response, p.spec, jobs[0])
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
	noteChangedResources(out.response, p.spec, jobs[0])
	if cacheable && !forSubmit {
		pl.last.put(key, out)
	}
	return out, nil
}

// planMap plans a map with Map.data.
func (pl *reusePlanner) planMap(ctx context.Context, out *plan, now *comparison, jobs []*earlierJob) error {
	out.response.Reasons = append(out.response.Reasons, adoptManifests(ctx, now, jobs)...)
	if now.byRecord {
		return pl.maps.planRecords(ctx, out, now, jobs)
	}
	data := dataOf(now.spec)
	now.kind = commonIdentities(data, data)
	if newest := dataOf(jobs[0].spec); newest != nil && len(byStat.of(data)) > 0 {
		now.kind = commonIdentities(data, newest)
	}
	now.identities = newIdentityReader(ctx, pl.maps.blobs, now.kind.of(data))
	if err := pl.planPoints(ctx, out, now, jobs); err != nil {
		return err
	}
	if err := dropSplitProcesses(ctx, pl.engine, out, jobs); err != nil {
		return err
	}
	return pl.maps.carryWholeShards(ctx, out, now, jobs)
}

// planPoints plans a job whose tasks are reused as a whole.
func (pl *reusePlanner) planPoints(ctx context.Context, out *plan, now *comparison, jobs []*earlierJob) error {
	before, err := pl.loadEarlierWork(ctx, now, jobs)
	if err != nil {
		return err
	}
	same, size := slices.IndexFunc(before, now.isWorkOf), now.size()
	switch {
	case now.spec.GetMultiNode() != nil: // done as a whole or not at all
		if same < 0 {
			out.response.Changed = size
			return nil
		}
		out.reuseAll(before[same])
	case same >= 0 && (len(before) == 1 || before[same].done.Len() == size || size > maxReuse && now.set == nil):
		out.reuseAll(before[same])
	case size > maxReuse && now.set != nil:
		err = pl.compareByIndex(ctx, out, now, before)
	case size > maxReuse:
		out.response.NewPoints = size
		out.response.Reasons = append(out.response.Reasons,
			fmt.Sprintf("%d points are too many to compare one by one (%d at most): all of them run", size, maxReuse))
	default:
		err = pl.compare(ctx, out, now, before)
	}
	if err != nil {
		return err
	}
	if err := dropStale(ctx, pl.engine, out, now); err != nil {
		return err
	}
	return pl.dropOverwritten(ctx, out, now, before)
}

// listEarlierJobs returns the caller's jobs of the same name and project, newest first, and says
// in the plan which of them is live. It completes now, and the provenance in its spec.
func (pl *reusePlanner) listEarlierJobs(ctx context.Context, now *comparison, out *plan) (jobs []*earlierJob, err error) {
	who := rightsOf(ctx)
	if err := pl.engine.View(ctx, func(st *state.State) {
		now.byRecord = sharding.TracksRecords(now.spec) && !hasTaskDependents(st, who, now.spec.GetName())
		now.facts = newJobFacts(st, who, now.spec)
		now.facts.Size = now.size()
		out.response.Hints = dependencyWarnings(st, who, now.facts)
		var facts []*reuse.Job
		for _, id := range comparableJobs(st, who, now.spec.GetName()) {
			j := st.Job(id)
			e := &earlierJob{
				id: id, size: j.Size, spec: j.Spec, blocks: j.Blocks(), live: j.Live(), succeeded: j.State() == succeeded,
				facts: factsOf(st, j), keptDone: j.KeptDone,
				foreign: j.KeptDone && !now.keepDone, inputsChanged: j.HasChangedInput(), hasFailedRecords: j.RecordCounts().GetFailed() > 0,
			}
			if now.set != nil && j.Terminal() {
				e.summary = j.Proto()
			}
			jobs, facts = append(jobs, e), append(facts, e.facts)
		}
		addDependents(st, who, facts)
	}); err != nil || len(jobs) == 0 {
		return nil, err
	}
	next := now.spec // the next newer job whose client detected the files that tasks open
	texts := writtenNumbers(now.spec)
	for _, j := range jobs {
		if j.spec.GetFindsOpened() && (j.spec.GetWorkdir() != "" || len(j.spec.GetOpened()) > 0) {
			next = j.spec
		}
		spec, written := withCellsAsWritten(withColumnAliases(j.spec, now.spec), now.spec, texts)
		j.spec, j.adjusted = withOpened(spec, next)
		j.adjusted, j.facts.Spec = j.adjusted || written, j.spec
	}
	if jobs = judgeEarlierJobs(now, jobs, out); len(jobs) == 0 {
		return nil, nil
	}
	out.response.PreviousJobId = formatID(jobs[0].id)
	if i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.live }); i >= 0 {
		j := jobs[i]
		out.response.LiveJobId = formatID(j.id)
		out.response.SameWork = j.program == now.program && len(j.verdict.Stale) == 0 && j.hasPairsOf(now) && (j.size == now.size() || now.set != nil) &&
			proto.Equal(submittedSpace(j.spec), submittedSpace(now.spec))
	}
	return jobs, nil
}

// loadEarlierWork collects the work of the jobs, newest first.
func (pl *reusePlanner) loadEarlierWork(ctx context.Context, now *comparison, jobs []*earlierJob) (list []*earlierWork, err error) {
	kinds := map[workKey]*earlierWork{}
	for _, part := range [][]*earlierJob{jobs[:1], jobs[1:]} {
		if err := readProgress(ctx, pl.engine, part, now.keepDone); err != nil {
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
				e = newEarlierWork(k.program, j.spec, j.size)
				e.adjusted = j.adjusted
				kinds[k], list = e, append(list, e)
			}
			e.add(j, now.keepDone)
		}
		if now.isWorkOf(list[0]) && list[0].done.Len() == now.size() {
			break // the usual case: the newest job has all results, so older ones do not matter
		}
	}
	return list, nil
}

// dropSkipped counts the tasks of a map as not done that succeeded without some
// of their records.
func (pl *reusePlanner) dropSkipped(ctx context.Context, j *earlierJob) error {
	if !j.hasFailedRecords {
		return nil
	}
	return viewEarlierJob(ctx, pl.engine, j.id, func(job *state.Job) {
		for task := range job.WithFailedRecords() {
			j.done.Remove(task)
		}
	})
}

// pointsOf returns the points of earlier work for a comparison, from the cache
// unless the spec was adjusted.
func (pl *reusePlanner) pointsOf(ctx context.Context, now *comparison, e *earlierWork) (p *points, err error) {
	if e.adjusted {
		p, err = newPoints(e.spec)
	} else {
		p, err = pl.points.get(e.runs[0].job, e.spec)
	}
	if err != nil || dataOf(e.spec) == nil {
		return p, err
	}
	pieces := now.kind.of(dataOf(e.spec))
	if now.set == nil || len(pieces) == 0 {
		return nil, errNotComparable
	}
	if err := p.openData(ctx, pl.maps.blobs); err != nil {
		return nil, err
	}
	if !p.set.Layout().InOrder() {
		return nil, errNotComparable
	}
	p.identities = newIdentityReader(ctx, pl.maps.blobs, pieces)
	return p, nil
}

// errNotComparable is for a map whose shards cannot be those of the new job.
var errNotComparable = errors.New("the jobs cannot be compared")

// maxByIndex bounds the different data sets that compareByIndex reads.
const maxByIndex = 8

// compareByIndex is compare for a map with too many tasks to keep in memory. A
// task is compared with those of the same index only.
func (pl *reusePlanner) compareByIndex(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
	all := newEarlierWork(now.program, now.spec, now.size())
	known, changed := new(sharding.Set), new(sharding.Set)
	for _, e := range before[:min(len(before), maxByIndex)] {
		points, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue
		}
		points.close()
		same := new(sharding.Set)
		for i := range min(e.size, now.size()) {
			is, err := now.identity(i)
			was, errWas := points.identity(i)
			if err := cmp.Or(err, errWas); err != nil {
				return err
			}
			if e.program == now.program && now.workIdentity(now.points, i, is) == now.workIdentity(points, i, was) {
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
	p.response.NewPoints = now.size() - known.Len() - changed.Len()
	p.response.Failed -= now.size() - known.Len()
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
func (pl *reusePlanner) compare(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
	size := now.size()
	params := make([]sharding.ID, size)
	work := params // includes the position, if the tasks read it
	if now.dependsOnPosition() {
		work = make([]sharding.ID, size)
	}
	known := make(map[sharding.ID]earlierResult, size) // by work
	had := make(map[sharding.ID]earlierParams, size)   // by params
	if err := now.each(ctx, now.points, func(i uint64, id sharding.ID) {
		params[i] = id
		work[i] = now.workIdentity(now.points, i, id)
		had[id], known[work[i]] = earlierParams{}, earlierResult{}
	}); err != nil {
		return err
	}
	saved := newEarlierCheckpoints(now.points)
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
		points, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue // written by another version; cannot be compared
		}
		points.close()
		if err := now.each(ctx, points, func(i uint64, id sharding.ID) {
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
					seen.same, seen.at = true, points.place(i)
				}
				had[id] = seen
			}
			if !same {
				return
			}
			id = now.workIdentity(points, i, id)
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
			if now.set != nil { // rows are carried to one record only, so a duplicate runs again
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
				was, is := seen.at, now.place(i)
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
func (pl *reusePlanner) dropOverwritten(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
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
		if !now.writesSameFilesAs(now.earlier[e.runs[0].job]) || now.spec.GetMultiNode() != nil || now.size() > maxReuse || e.size > left {
			continue
		}
		left -= e.size
		points, err := pl.pointsOf(ctx, now, e)
		if err != nil {
			continue // written by another version; cannot be compared
		}
		points.close()
		if err := now.each(ctx, points, func(i uint64, id sharding.ID) {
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
		p.response.Reasons = append(p.response.Reasons, mayBeOverwritten(newest))
	}
	return nil
}

// noteLaterWriter warns if results are taken from before a job that has run other points or records, and
// written to the same place: their files may have the same names.
func noteLaterWriter(p *plan, now *comparison, jobs []*earlierJob) {
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool {
		return j.verdict.Same && j.facts.Started != reuse.Never && (j.verdict.WroteOutputs || now.spec.GetWorkdir() != "")
	})
	if i < 0 || !jobs[i].succeeded {
		return
	}
	isOlder := len(p.reuse) > 0 && oldestJob(p.reuse) < jobs[i].id
	if p.records != nil {
		isOlder = isOlder || slices.ContainsFunc(p.records.rows, func(s rowSource) bool { return s.job < jobs[i].id })
	}
	if isOlder {
		p.response.Hints = append(p.response.Hints, fmt.Sprintf(
			"job %d has since run other values with the same workdir or outputs; if their files have the same names, use --fresh", jobs[i].id))
	}
}

func mayBeOverwritten(job uint64) string {
	return fmt.Sprintf("job %d has since run another program with the same workdir or outputs, and may have overwritten the files of earlier results: --fresh runs all again", job)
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

// differences describes what has changed in the job since an earlier one, apart
// from its points.
func differences(now *volleyv1.JobSpec, before *earlierJob, byRecord bool) (out []string) {
	if before.verdict.Accepted {
		return nil
	}
	since := fmt.Sprintf("since job %d", before.id)
	if !slices.Equal(now.GetCommand(), before.spec.GetCommand()) || now.GetRun() != before.spec.GetRun() {
		out = append(out, "the command changed "+since)
	}
	if now.GetWorkdir() != reuse.WorkdirAfterMove(before.spec, now) {
		out = append(out, "the working directory changed "+since)
	}
	out = append(out, containerDifferences(now.GetContainer(), before.spec.GetContainer(), since)...)
	env := map[string]string{}
	for _, e := range before.spec.GetEnv() {
		env[e.GetName()] = e.GetValue()
	}
	for _, e := range now.GetEnv() {
		switch v, ok := env[e.GetName()]; {
		case !ok:
			out = append(out, fmt.Sprintf("env %s is new %s", e.GetName(), since))
		case v != e.GetValue():
			out = append(out, fmt.Sprintf("env %s changed %s", e.GetName(), since))
		}
		delete(env, e.GetName())
	}
	for _, e := range before.spec.GetEnv() {
		if _, ok := env[e.GetName()]; ok {
			out = append(out, fmt.Sprintf("env %s was removed %s", e.GetName(), since))
		}
	}
	out = append(out, before.verdict.Changes...)
	if a, b := now.GetSpace().GetMap(), before.spec.GetSpace().GetMap(); a != nil && b != nil && !proto.Equal(a.GetShard(), b.GetShard()) && !byRecord {
		out = append(out, "the shards of the map changed "+since)
	}
	if multiNodeIdentity(now) != multiNodeIdentity(before.spec) {
		out = append(out, "multiNode changed "+since)
	}
	return out
}

// noteOlderChanges says why points have changed if the newest job, which did not run them, is the same work.
func noteOlderChanges(p *volleyv1.PlanJobResponse, now *comparison, jobs []*earlierJob) {
	i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return !j.verdict.Same })
	if p.GetChanged() > 0 && len(p.GetReasons()) == 0 && i >= 0 {
		p.Reasons = differences(now.spec, jobs[i], now.byRecord)
	}
}

// noteChangedResources adds a reason to a plan that reuses results although the job asks for other
// resources, which are no part of its identity.
func noteChangedResources(p *volleyv1.PlanJobResponse, now *volleyv1.JobSpec, before *earlierJob) {
	if p.GetReused() == 0 && p.GetRecords().GetReused() == 0 {
		return
	}
	same := func(a, b *volleyv1.Resources) bool {
		return proto.Equal(cmp.Or(a, &volleyv1.Resources{}), cmp.Or(b, &volleyv1.Resources{}))
	}
	if !same(now.GetResources(), before.spec.GetResources()) ||
		!slices.EqualFunc(now.GetMultiNode().GetGroups(), before.spec.GetMultiNode().GetGroups(), func(a, b *volleyv1.NodeGroup) bool {
			return same(a.GetResources(), b.GetResources())
		}) {
		p.Reasons = append(p.Reasons, fmt.Sprintf("resources changed since job %d, but results are reused anyway: --fresh runs all again", before.id))
	}
}

// multiNodeIdentity is the part of a job's identity that comes from multiNode.
// Settings that do not affect the work are not in it.
func multiNodeIdentity(spec *volleyv1.JobSpec) sharding.ID {
	return sharding.JobIdentity(&volleyv1.JobSpec{MultiNode: spec.GetMultiNode()})
}
