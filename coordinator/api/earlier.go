// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// blockSize is the number of task records in a block of the state.
	blockSize = 1024
	// blocksPerView is how many blocks one view walks.
	blocksPerView = 64
)

// earlierWork is the merged work of one or more earlier jobs. Jobs whose
// indexes mean the same points are merged, so that repeating a job a thousand
// times does not make planning a thousand times slower.
type earlier struct {
	// program, spec and size hold for all its jobs. program is the digest of what
	// the points share, and spec is the spec of one of the jobs.
	program sharding.ID
	spec    *volleyv1.JobSpec
	size    uint64
	// adjusted is set if spec was modified, see withOpened and withWritten.
	adjusted bool
	runs     []doneRun
	// done are the tasks that succeeded in any of the jobs.
	done *sharding.Set
	// inProgress are the tasks that are waiting or running in any of the jobs.
	doing *sharding.Set
	// repeated are the tasks that succeeded with other inputs than were
	// submitted.
	repeated *sharding.Set
	// kept are the tasks with results of other programs, see earlierJob.foreign.
	kept *sharding.Set
	// failed are the tasks that failed after their last success. With keepDone
	// their older results do not count, since those may come from a program that
	// was changed since.
	failed *sharding.Set
	// saved are the jobs whose tasks may have checkpoints, newest first.
	saved []uint64
}

// doneRun is the tasks that a job finished and no newer job did.
type doneRun struct {
	job uint64
	set *sharding.Set
}

func (e *earlier) jobOf(i uint64) uint64 {
	for _, r := range e.runs {
		if r.set.Contains(i) {
			return r.job
		}
	}
	return 0
}

// earlierJob is what one view copies of a job.
type earlierJob struct {
	id     uint64
	size   uint64
	spec   *volleyv1.JobSpec
	blocks []uint64
	live   bool
	// adjusted is set if spec was modified, see withOpened and withWritten.
	adjusted bool
	// succeeded is set if the job succeeded as a whole.
	won bool
	// foreign is set if the results that the job reused may come from another
	// program. They do not count.
	foreign bool
	// inputsChanged is set if some tasks ran with other inputs than were
	// submitted.
	changed bool
	// done are the tasks that succeeded. inProgress are the tasks of a live job
	// that have not ended.
	done, doing *sharding.Set
	// repeated are the tasks that succeeded with other inputs than were
	// submitted.
	repeated *sharding.Set
	// kept are the results that do not count because they are foreign.
	kept *sharding.Set
	// failed are the tasks that have run and failed; only read with keepDone.
	failed *sharding.Set
}

// loadEarlierWork collects the work of the jobs with the same name, newest
// first.
func (pl *planner) earlierWork(ctx context.Context, now *comparison, out *plan) (list []*earlier, newest *earlierJob, err error) {
	var jobs []*earlierJob
	if err := pl.engine.View(ctx, func(st *state.State) {
		for _, id := range slices.Backward(st.JobsNamed(now.spec.GetName())) {
			j := st.Job(id)
			jobs = append(jobs, &earlierJob{id: id, size: j.Size, spec: j.Spec, blocks: j.Blocks(), live: j.Live(), won: j.State() == succeeded, foreign: j.KeptDone && !now.keepDone, changed: j.Repeated()})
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
		j.spec, j.adjusted = withOpened(spec, next)
		j.adjusted = j.adjusted || written
	}
	out.answer.PreviousJobId = formatID(jobs[0].id)
	if i := slices.IndexFunc(jobs, func(j *earlierJob) bool { return j.live }); i >= 0 {
		j := jobs[i]
		out.answer.LiveJobId = formatID(j.id)
		out.answer.SameWork = sharding.JobIdentity(j.spec) == now.program && j.size == now.size() && proto.Equal(j.spec.GetSpace(), now.spec.GetSpace())
	}
	kinds := map[kind]*earlier{}
	for _, part := range [][]*earlierJob{jobs[:1], jobs[1:]} {
		if err := pl.readProgress(ctx, part, now.keepDone); err != nil {
			return nil, nil, err
		}
		for _, j := range part {
			k, err := now.kindOf(j)
			if err != nil {
				return nil, nil, err
			}
			e := kinds[k]
			if e == nil {
				e = &earlier{program: k.program, spec: j.spec, size: j.size, adjusted: j.adjusted, done: new(sharding.Set), doing: new(sharding.Set), repeated: new(sharding.Set), kept: new(sharding.Set), failed: new(sharding.Set)}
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

// workKey identifies what the indexes of a job mean. Thousands of jobs with one
// point each have as many keys.
type kind struct {
	program sharding.ID
	size    uint64
	space   [sha256.Size]byte
}

func (c *comparison) kindOf(j *earlierJob) (kind, error) {
	space, err := proto.MarshalOptions{Deterministic: true}.Marshal(j.spec.GetSpace())
	if err != nil {
		return kind{}, fmt.Errorf("points of job %d: %w", j.id, err)
	}
	program := c.program
	if !c.keepDone { // with keepDone any program counts
		program = sharding.JobIdentity(j.spec)
	}
	return kind{program, j.size, sha256.Sum256(space)}, nil
}

// add merges a job that is older than all jobs added so far. With keepDone a
// result counts even if its inputs had changed.
func (e *earlier) add(j *earlierJob, keepDone bool) {
	if j.spec.GetCheckpoint() != nil && len(j.blocks) > 0 && len(e.saved) < maxSources {
		e.saved = append(e.saved, j.id)
	}
	if keepDone {
		j.done.Subtract(e.failed)
		j.failed.Subtract(e.done)
		e.failed.Union(j.failed)
	} else {
		j.done.Subtract(j.repeated)
		e.repeated.Union(j.repeated)
	}
	j.done.Subtract(e.done)
	e.done.Union(j.done)
	e.doing.Union(j.doing)
	e.kept.Union(j.kept)
	// If nothing was done, the newest job still stands for the work.
	if j.done.Len() > 0 || len(e.runs) == 0 {
		e.runs = append(e.runs, doneRun{j.id, j.done})
	}
}

// withOpened adds to an earlier job's spec the inputs that its client did not
// detect yet: files that tasks open in place or by absolute path. They are
// assumed to have been the same as for the next job, since all points would run
// again otherwise.
func withOpened(spec, next *volleyv1.JobSpec) (*volleyv1.JobSpec, bool) {
	if spec.GetFindsOpened() || len(next.GetOpened()) == 0 {
		return spec, false
	}
	had := map[string]bool{}
	for _, in := range spec.GetInputs() {
		had[in.GetPath()] = true
	}
	inputs := slices.Clone(spec.GetInputs())
	for _, in := range next.GetInputs() {
		if !had[in.GetPath()] && slices.Contains(next.GetOpened(), in.GetPath()) {
			inputs = append(inputs, in)
		}
	}
	if len(inputs) == len(had) {
		return spec, false
	}
	spec = proto.CloneOf(spec)
	spec.Inputs = inputs
	return spec, true
}

// pointsOf returns the points of earlier work, from the cache unless the spec
// was adjusted.
func (pl *planner) pointsOf(e *earlier) (*points, error) {
	if e.adjusted {
		return newPoints(e.spec)
	}
	return pl.points.of(e.runs[0].job, e.spec)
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
					job.AddRepeated(p.job.repeated, b)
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
		j.done, j.doing, j.repeated, j.kept, j.failed = new(sharding.Set), new(sharding.Set), new(sharding.Set), new(sharding.Set), new(sharding.Set)
		if j.spec.GetMultiNode() != nil {
			switch {
			case j.won && j.foreign:
				j.kept.AddRange(0, j.size)
			case j.won:
				j.done.AddRange(0, j.size)
				if j.changed {
					j.repeated.AddRange(0, j.size)
				}
			case j.live:
				j.doing.AddRange(0, j.size)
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
			j.doing.AddRange(0, j.size)
			j.doing.Subtract(set)
		}
	})
}
