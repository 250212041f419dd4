// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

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

// planner compares a new job with the earlier jobs of its name, to reuse their
// results and checkpoints.
type planner struct {
	engine Engine
	points *pointCache
	// slots is a semaphore for the comparisons in progress.
	slots chan struct{}
}

// planJob compares a spec with the earlier jobs of its name. With keepDone a
// result counts whatever command, program and environment produced it.
func (pl *planner) planJob(ctx context.Context, p *points, keepDone bool) (*plan, error) {
	select {
	case pl.slots <- struct{}{}:
		defer func() { <-pl.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	out := &plan{response: &volleyv1.PlanJobResponse{Total: p.size()}}
	now := &comparison{points: p, program: sharding.JobIdentity(p.spec), use: sharding.PlaceUseOf(p.spec), keepDone: keepDone}
	before, newest, err := pl.loadEarlierWork(ctx, now, out)
	if err != nil {
		return nil, err
	}
	if newest == nil || dataOf(p.spec) != nil {
		out.response.NewPoints = p.size()
		return out, nil
	}
	out.response.Reasons = append(differences(p.spec, newest), out.response.Reasons...)
	if newest.foreign {
		out.response.Reasons = append(out.response.Reasons, fmt.Sprintf("job %d has kept results of an earlier program", newest.id))
	}
	same := slices.IndexFunc(before, now.isWorkOf)
	switch {
	case p.spec.GetMultiNode() != nil: // done as a whole or not at all
		if same < 0 {
			out.response.Changed = p.size()
			return out, nil
		}
		out.reuseAll(before[same])
	case same >= 0 && (len(before) == 1 || before[same].done.Len() == p.size() || p.size() > maxReuse):
		out.reuseAll(before[same])
	case p.size() > maxReuse:
		out.response.NewPoints = p.size()
		out.response.Reasons = append(out.response.Reasons,
			fmt.Sprintf("%d points are too many to compare one by one (%d at most): all of them run", p.size(), maxReuse))
	default:
		if err := pl.compare(ctx, out, now, before); err != nil {
			return nil, err
		}
	}
	return out, pl.dropOverwritten(ctx, out, now, before)
}

// loadEarlierWork collects the work of the jobs with the same name, newest
// first.
func (pl *planner) loadEarlierWork(ctx context.Context, now *comparison, out *plan) (list []*earlierWork, newest *earlierJob, err error) {
	var jobs []*earlierJob
	if err := pl.engine.View(ctx, func(st *state.State) {
		for _, id := range slices.Backward(st.JobsNamed(now.spec.GetName())) {
			j := st.Job(id)
			jobs = append(jobs, &earlierJob{id: id, size: j.Size, spec: j.Spec, blocks: j.Blocks(), live: j.Live(), succeeded: j.State() == succeeded, foreign: j.KeptDone && !now.keepDone, inputsChanged: j.HasChangedInput()})
		}
	}); err != nil {
		return nil, nil, err
	}
	if len(jobs) == 0 {
		return nil, nil, nil
	}
	next := now.spec // the next newer job whose client detected the files that tasks open
	texts := writtenNumbers(now.spec)
	for _, j := range jobs {
		if j.spec.GetFindsOpened() && (j.spec.GetWorkdir() != "" || len(j.spec.GetOpened()) > 0) {
			next = j.spec
		}
		spec, written := withWritten(j.spec, texts)
		spec, cells := withCellsAsWritten(spec, now.spec)
		j.spec, j.adjusted = withOpened(spec, next)
		j.adjusted = j.adjusted || written || cells
	}
	out.response.PreviousJobId = formatID(jobs[0].id)
	if i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.live }); i >= 0 {
		j := jobs[i]
		out.response.LiveJobId = formatID(j.id)
		out.response.SameWork = sharding.JobIdentity(j.spec) == now.program && j.size == now.size() && proto.Equal(j.spec.GetSpace(), now.spec.GetSpace())
	}
	kinds := map[workKey]*earlierWork{}
	for _, part := range [][]*earlierJob{jobs[:1], jobs[1:]} {
		if err := pl.readProgress(ctx, part, now.keepDone); err != nil {
			return nil, nil, err
		}
		for _, j := range part {
			k, err := now.workKeyOf(j)
			if err != nil {
				return nil, nil, err
			}
			e := kinds[k]
			if e == nil {
				e = &earlierWork{program: k.program, spec: j.spec, size: j.size, adjusted: j.adjusted, done: new(sharding.Set), inProgress: new(sharding.Set), repeated: new(sharding.Set), kept: new(sharding.Set), failed: new(sharding.Set)}
				kinds[k], list = e, append(list, e)
			}
			e.add(j, now.keepDone)
		}
		if now.isWorkOf(list[0]) && list[0].done.Len() == now.size() {
			break // the usual case: the newest job has all results, so older ones do not matter
		}
	}
	return list, jobs[0], nil
}

// readProgress reads which tasks of the jobs have succeeded and, for live jobs,
// which have not ended. The ranks of a multi-node job count all or none. Each
// view walks at most blocksPerView blocks. Results that a rerun discards
// meanwhile are checked again when the submit is applied.
func (pl *planner) readProgress(ctx context.Context, jobs []*earlierJob, keepDone bool) error {
	type part struct {
		job    *earlierJob
		blocks []uint64
	}
	var parts []part
	walked := 0
	ended := map[*earlierJob]*sharding.Set{}
	view := func() error {
		err := pl.engine.View(ctx, func(st *state.State) {
			for _, p := range parts {
				job := st.Job(p.job.id)
				if job == nil {
					continue
				}
				for _, b := range p.blocks {
					job.AddSucceeded(p.job.done, b, !p.job.foreign)
					job.AddChangedInput(p.job.repeated, b)
					if keepDone {
						job.AddFailed(p.job.failed, b)
					}
					if p.job.foreign {
						job.AddSucceeded(p.job.kept, b, true)
					}
					if p.job.live {
						job.AddEnded(ended[p.job], b)
					}
				}
			}
		})
		parts, walked = parts[:0], 0
		return err
	}
	for _, j := range jobs {
		j.done, j.inProgress, j.repeated, j.kept, j.failed = new(sharding.Set), new(sharding.Set), new(sharding.Set), new(sharding.Set), new(sharding.Set)
		if j.spec.GetMultiNode() != nil {
			switch {
			case j.succeeded && j.foreign:
				j.kept.AddRange(0, j.size)
			case j.succeeded:
				j.done.AddRange(0, j.size)
				if j.inputsChanged {
					j.repeated.AddRange(0, j.size)
				}
			case j.live:
				j.inProgress.AddRange(0, j.size)
			}
			continue
		}
		if j.live {
			ended[j] = new(sharding.Set)
		}
		slices.Sort(j.blocks)
		for blocks := range slices.Chunk(j.blocks, blocksPerView) {
			if walked += len(blocks); walked > blocksPerView {
				if err := view(); err != nil {
					return err
				}
				walked = len(blocks)
			}
			parts = append(parts, part{j, blocks})
		}
	}
	if err := view(); err != nil || len(ended) == 0 {
		return err
	}
	// After the blocks, so that a task that started meanwhile in another block
	// does not count as ended.
	return pl.engine.View(ctx, func(st *state.State) {
		for j, set := range ended {
			if job := st.Job(j.id); job != nil {
				job.AddNeverRun(set)
			}
			j.inProgress.AddRange(0, j.size)
			j.inProgress.Subtract(set)
		}
	})
}

// pointsOf returns the points of earlier work, from the cache unless the spec
// was adjusted.
func (pl *planner) pointsOf(e *earlierWork) (*points, error) {
	if e.adjusted {
		return newPoints(e.spec)
	}
	return pl.points.get(e.runs[0].job, e.spec)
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
	// same is set if a job of the same program had them. at is their position in
	// the newest such job.
	same bool
	at   sharding.Place
}

// compare finds for each point of the new job a result or checkpoints of earlier jobs, the
// newest first. Only the new job's points are kept in memory.
func (pl *planner) compare(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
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
		points, err := pl.pointsOf(e)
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
		case at.inProgress:
			p.response.InProgress++
			saved.addTo(p, i, work[i])
		case at.repeated:
			repeated++
		case at.known:
			saved.addTo(p, i, work[i])
			p.response.Failed++
		case had[params[i]].had:
			p.response.Changed++
			if seen := had[params[i]]; seen.same {
				was, is := seen.at, now.place(i)
				index, size, first := now.use.GetIndex() && was.Index != is.Index, now.use.GetSize() && was.Size != is.Size, now.use.GetFirst() && was.First != is.First
				changed.Index, changed.Size, changed.First = changed.GetIndex() || index, changed.GetSize() || size, changed.GetFirst() || first
				if index || size || first {
					moved++
				}
			}
		default:
			p.response.NewPoints++
		}
	}
	p.countRepeated(repeated)
	if moved > 0 {
		p.response.Reasons = append(p.response.Reasons, fmt.Sprintf("the job reads %s, which changed for %d of them", sharding.DescribePlaceUse(changed), moved))
	}
	return nil
}

// dropOverwritten cancels the reuse of results whose files another program may
// have overwritten since, in a workdir that the jobs share. A point runs again
// if the same command has finished it with other inputs, as when a program was
// changed and then changed back. A different command may write different files,
// and a failed one none, so for those the plan only warns.
func (pl *planner) dropOverwritten(ctx context.Context, p *plan, now *comparison, before []*earlierWork) error {
	if now.spec.GetWorkdir() == "" || len(p.reuse) == 0 {
		return nil
	}
	oldest := oldestJob(p.reuse)
	var newest uint64                      // the last job of another program in the directory
	finishedBy := map[sharding.ID]uint64{} // the last job of the same command that finished a point
	left := uint64(maxReuse)               // points that may still be compared
	for _, e := range before {
		if e.program == now.program || e.spec.GetWorkdir() != now.spec.GetWorkdir() || e.runs[0].job < oldest {
			continue
		}
		newest = max(newest, e.runs[0].job)
		if !sameCommand(now.spec, e.spec) || now.spec.GetMultiNode() != nil || now.size() > maxReuse || e.size > left {
			continue
		}
		left -= e.size
		points, err := pl.pointsOf(e)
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
		p.response.Reasons = append(p.response.Reasons,
			fmt.Sprintf("job %d has since run another program in the workdir, and may have overwritten the files of earlier results: --fresh runs all again", newest))
	}
	return nil
}

// oldestJob returns the oldest job whose results are reused. reuse must not be
// empty.
func oldestJob(reuse []*journalv1.Reuse) uint64 {
	oldest := reuse[0].GetFromJob()
	for _, r := range reuse {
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
func differences(now *volleyv1.JobSpec, before *earlierJob) []string {
	var out []string
	since := fmt.Sprintf("since job %d", before.id)
	if !slices.Equal(now.GetCommand(), before.spec.GetCommand()) || now.GetRun() != before.spec.GetRun() {
		out = append(out, "the command changed "+since)
	}
	if now.GetWorkdir() != before.spec.GetWorkdir() {
		out = append(out, "the working directory changed "+since)
	}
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
	inputs := map[string][]byte{}
	for _, in := range before.spec.GetInputs() {
		if !sharding.IsEmptyDir(in) {
			inputs[in.GetPath()] = sharding.InputIdentity(in)
		}
	}
	for _, in := range now.GetInputs() {
		if sharding.IsEmptyDir(in) {
			continue
		}
		old, ok := inputs[in.GetPath()]
		delete(inputs, in.GetPath())
		switch {
		case !ok:
			out = append(out, fmt.Sprintf("%s is a new input %s", sharding.InputName(in), since))
		case !bytes.Equal(old, sharding.InputIdentity(in)):
			out = append(out, fmt.Sprintf("%s changed %s", sharding.InputName(in), since))
		}
	}
	for _, in := range before.spec.GetInputs() {
		if _, ok := inputs[in.GetPath()]; ok {
			out = append(out, fmt.Sprintf("%s is no longer an input %s", sharding.InputName(in), since))
		}
	}
	if a, b := now.GetSpace().GetMap(), before.spec.GetSpace().GetMap(); a != nil && b != nil && !proto.Equal(a.GetShard(), b.GetShard()) {
		out = append(out, "the shards of the map changed "+since)
	}
	if multiNodeIdentity(now) != multiNodeIdentity(before.spec) {
		out = append(out, "multiNode changed "+since)
	}
	return out
}

// multiNodeIdentity is the part of a job's identity that comes from multiNode.
// Settings that do not affect the work are not in it.
func multiNodeIdentity(spec *volleyv1.JobSpec) sharding.ID {
	return sharding.JobIdentity(&volleyv1.JobSpec{MultiNode: spec.GetMultiNode()})
}
