// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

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

// plan lists the results and checkpoints that a submit with reuse takes from
// earlier jobs.
type plan struct {
	reuse  []*journalv1.Reuse
	answer *volleyv1.PlanJobResponse
	// sources are checkpoints from which tasks without a reused result may continue.
	sources        []*volleyv1.CheckpointSource
	sourcesOmitted bool // more than maxSourceRuns were found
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
	out := &plan{answer: &volleyv1.PlanJobResponse{Total: p.size()}}
	now := &comparison{points: p, program: sharding.JobIdentity(p.spec), use: sharding.PlaceUseOf(p.spec), keepDone: keepDone}
	before, newest, err := pl.earlierWork(ctx, now, out)
	if err != nil {
		return nil, err
	}
	if newest == nil {
		out.answer.NewPoints = p.size()
		return out, nil
	}
	out.answer.Reasons = append(differences(p.spec, newest), out.answer.Reasons...)
	if newest.foreign {
		out.answer.Reasons = append(out.answer.Reasons, fmt.Sprintf("job %d has kept results of an earlier program", newest.id))
	}
	same := slices.IndexFunc(before, now.isWorkOf)
	switch {
	case p.spec.GetMultiNode() != nil: // done as a whole or not at all
		if same < 0 {
			out.answer.Changed = p.size()
			return out, nil
		}
		out.reuseAll(before[same])
	case same >= 0 && (len(before) == 1 || before[same].done.Len() == p.size() || p.size() > maxReuse):
		out.reuseAll(before[same])
	case p.size() > maxReuse:
		out.answer.NewPoints = p.size()
		out.answer.Reasons = append(out.answer.Reasons,
			fmt.Sprintf("%d points are too many to compare one by one (%d at most): all of them run", p.size(), maxReuse))
	default:
		if err := pl.compare(ctx, out, now, before); err != nil {
			return nil, err
		}
	}
	return out, pl.dropOverwritten(ctx, out, now, before)
}

// reuseAll reuses all results of jobs whose index i means the same as in the new job.
func (p *plan) reuseAll(e *earlier) {
	for _, d := range e.runs {
		for r := range d.set.Ranges() {
			p.reuse = append(p.reuse, &journalv1.Reuse{First: r.First, Count: r.Count, FromJob: d.job, FromFirst: r.First})
		}
	}
	slices.SortFunc(p.reuse, func(a, b *journalv1.Reuse) int { return cmp.Compare(a.GetFirst(), b.GetFirst()) })
	doing := e.doing.Clone()
	doing.Subtract(e.done)
	repeated := e.repeated.Clone()
	repeated.Subtract(e.done)
	repeated.Subtract(doing)
	p.answer.Reused, p.answer.InProgress = e.done.Len(), doing.Len()
	kept := e.kept.Clone()
	kept.Subtract(e.done)
	kept.Subtract(doing)
	kept.Subtract(repeated)
	p.answer.Changed = kept.Len()
	p.answer.Failed = p.answer.GetTotal() - e.done.Len() - doing.Len() - repeated.Len() - kept.Len()
	if p.countRepeated(repeated.Len()); !repeated.Empty() {
		return // their checkpoints also come from the changed inputs
	}
	for _, job := range e.saved {
		p.addCheckpointSource(job, 0, 0, p.answer.GetTotal())
	}
}

// countRepeated counts tasks that run again because their inputs changed while they ran.
func (p *plan) countRepeated(n uint64) {
	if n > 0 {
		p.answer.Changed += n
		p.answer.Reasons = append(p.answer.Reasons, fmt.Sprintf("inputs changed before %d of them had ended", n))
	}
}

// reuseOne reuses the result of task fromFirst of an earlier job as that of task first.
func (p *plan) reuseOne(first, job, fromFirst uint64) {
	p.answer.Reused++
	if n := len(p.reuse); n > 0 {
		l := p.reuse[n-1]
		if l.FromJob == job && l.First+l.Count == first && l.FromFirst+l.Count == fromFirst {
			l.Count++
			return
		}
	}
	p.reuse = append(p.reuse, &journalv1.Reuse{First: first, Count: 1, FromJob: job, FromFirst: fromFirst})
}

// comparison decides which points of earlier jobs are the same work as those of
// a new job.
type comparison struct {
	*points
	program sharding.ID
	// use is what the tasks read of their position. The new job's applies to all
	// jobs, because a job that reads something else has another program identity.
	use      *volleyv1.PlaceUse
	keepDone bool
}

// dependsOnPosition reports whether the job's command uses the index, the size or the first
// record, so that a task does other work at another position.
func (c *comparison) dependsOnPosition() bool {
	return c.use.GetIndex() || c.use.GetSize() || c.use.GetFirst()
}

// workIdentity is the identity of what task i of p does, whose parameters or records have the
// identity id.
func (c *comparison) workIdentity(p *points, i uint64, id sharding.ID) sharding.ID {
	if !c.dependsOnPosition() {
		return id
	}
	return id.At(c.use, p.place(i))
}

// isWorkOf reports whether every index means the same in e as in the new job.
func (c *comparison) isWorkOf(e *earlier) bool {
	return c.size() == e.size && c.program == e.program && proto.Equal(c.spec.GetSpace(), e.spec.GetSpace())
}

// earlierResult is what earlier jobs of the same program did for a point. job is 0 if none
// of them finished it.
type earlierResult struct {
	known      bool // one of the jobs had the point
	job, index uint64
	doing      bool
	repeated   bool // it finished with other inputs than were submitted
	failed     bool // older results do not count, see earlierWork.failed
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
func (pl *planner) compare(ctx context.Context, p *plan, now *comparison, before []*earlier) error {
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
			p.answer.Reasons = append(p.answer.Reasons,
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
			case e.doing.Contains(i):
				f = earlierResult{known: true, doing: true}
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
		case at.doing:
			p.answer.InProgress++
			saved.addTo(p, i, work[i])
		case at.repeated:
			repeated++
		case at.known:
			saved.addTo(p, i, work[i])
			p.answer.Failed++
		case had[params[i]].had:
			p.answer.Changed++
			if seen := had[params[i]]; seen.same {
				was, is := seen.at, now.place(i)
				index, size, first := now.use.GetIndex() && was.Index != is.Index, now.use.GetSize() && was.Size != is.Size, now.use.GetFirst() && was.First != is.First
				changed.Index, changed.Size, changed.First = changed.GetIndex() || index, changed.GetSize() || size, changed.GetFirst() || first
				if index || size || first {
					moved++
				}
			}
		default:
			p.answer.NewPoints++
		}
	}
	p.countRepeated(repeated)
	if moved > 0 {
		p.answer.Reasons = append(p.answer.Reasons, fmt.Sprintf("the job reads %s, which changed for %d of them", sharding.DescribePlaceUse(changed), moved))
	}
	return nil
}

// each calls f with the identities of all points of p, until ctx ends.
func (c *comparison) each(ctx context.Context, p *points, f func(i uint64, id sharding.ID)) error {
	for i := range p.size() {
		if i&0xfff == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		id, err := p.identity(i)
		if err != nil {
			return err
		}
		f(i, id)
	}
	return nil
}

// PlanJob implements JobService.
func (s *submitter) PlanJob(ctx context.Context, req *volleyv1.PlanJobRequest) (*volleyv1.PlanJobResponse, error) {
	if _, err := s.resolveCheckpoint(ctx, req.GetSpec()); err != nil {
		return nil, toStatus(err)
	}
	p, err := check(req.GetSpec())
	if err != nil {
		return nil, err
	}
	defer p.close()
	out, err := s.planner.planJob(ctx, p, req.GetKeepDone())
	if err != nil {
		return nil, toStatus(err)
	}
	return out.answer, nil
}
