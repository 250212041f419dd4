// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxTaskGroups bounds the runs of reused tasks, each of which takes room in the
// journal and the state. If putting the tasks into the order of their records
// needs more, they keep their earlier order.
const maxTaskGroups = 1 << 20

// taskFormer forms the tasks of a new map from those of its sources and from
// the records that are left. Tasks are in the order of their first records, so
// that logs are in the order of the data as far as possible. It is used once.
type taskFormer struct {
	spec    *volleyv1.Map
	sources []*recordSource
	// done are the records that the sources have done.
	done *sharding.Bitmap
	// maxGroups is maxTaskGroups, or less in tests.
	maxGroups int

	// joined has for a task of a source the tasks of other sources that have the
	// same result. absorbed are those, which form no task of their own.
	joined   map[sourceTask][]sourceTask
	absorbed map[sourceTask]bool
	// partlyDone has the records of the tasks that are continued.
	partlyDone map[sourceTask][]sharding.Run
	// shards has the records that are in no task of a source; nil if there are none.
	shards *sharding.Layout

	// The outcome. layout is nil if task i is record i.
	layout *sharding.Layout
	reuse  []*journalv1.Reuse
	// stale counts records that reused tasks have done and the new job does not
	// take from them.
	stale uint64
	// elsewhere counts done records that are in no reused task. Those of the
	// newest source are in job elsewhereJob.
	elsewhere, elsewhereJob uint64
}

// sourceTask is a task of sources[source], or with len(sources) one of the new
// shards.
type sourceTask struct{ source, task uint32 }

// taskGroup is count successive tasks between whose records no other task begins.
type taskGroup struct {
	sourceTask
	count, firstRecord uint32
}

// formTasks forms the tasks. sizes has the new job's records.
func (f *taskFormer) formTasks(ctx context.Context, eng request.Engine, sizes *points.IdentityReader) error {
	if !dataset.HasShards(f.spec) {
		return f.formSingles(sizes)
	}
	if err := f.joinSameResults(ctx, eng); err != nil {
		return err
	}
	if err := f.cutShards(f.continuePartlyDone(), sizes); err != nil {
		return err
	}
	groups, complete := f.sortedGroups()
	if !complete {
		groups = f.earlierOrder()
	}
	f.buildLayout(groups)
	return nil
}

// formSingles is formTasks for a map whose tasks have one record each.
func (f *taskFormer) formSingles(sizes *points.IdentityReader) error {
	groups, complete := f.sortedGroups()
	// A worker fuses successive tasks for a target only if they are successive records.
	if !complete && f.spec.GetShard().GetTargetMs() == 0 {
		left := f.done.Complement()
		for n, s := range f.sources {
			for task := range s.layout.Tasks() {
				if !f.isReused(sourceTask{uint32(n), uint32(task)}) {
					for _, r := range s.appendMapped(nil, task, s.done) {
						left.Add(r)
					}
				}
			}
		}
		if err := f.cutShards(left, sizes); err != nil {
			return err
		}
		f.buildLayout(f.earlierOrder())
		return nil
	}
	reused := make([]uint64, len(f.sources))
	for _, g := range groups {
		f.reuse = append(f.reuse, &journalv1.Reuse{First: uint64(g.firstRecord), Count: uint64(g.count), FromJob: f.sources[g.source].job, FromFirst: uint64(g.task)})
		reused[g.source] += uint64(g.count)
	}
	f.countElsewhere(reused)
	return nil
}

// isReused reports whether a task of a source becomes a task of the new job
// that has succeeded, if it has any of its records.
func (f *taskFormer) isReused(t sourceTask) bool {
	if int(t.source) == len(f.sources) {
		return false
	}
	s := f.sources[t.source]
	return s.succeeded.Contains(uint64(t.task)) && (dataset.HasShards(f.spec) || s.layout.Positions(uint64(t.task), 1).Count == 1)
}

// appendRecords appends the new numbers of the records of a task; none if it
// does not become a task of the new job.
func (f *taskFormer) appendRecords(dst []sharding.Run, t sourceTask) []sharding.Run {
	switch {
	case int(t.source) == len(f.sources):
		return f.shards.AppendRecords(dst, f.shards.Positions(uint64(t.task), 1))
	case !f.isReused(t):
		return append(dst, f.partlyDone[t]...)
	case f.absorbed[t]:
		return dst
	}
	dst = f.sources[t.source].appendMapped(dst, uint64(t.task), f.sources[t.source].done)
	for _, o := range f.joined[t] {
		dst = f.sources[o.source].appendMapped(dst, uint64(o.task), f.sources[o.source].done)
	}
	return dst
}

// joinSameResults finds tasks of several sources that stand for the same
// execution, as when a job over a subset has reused a shard with some of its
// records. They become one task, or its log would be there twice.
func (f *taskFormer) joinSameResults(ctx context.Context, eng request.Engine) error {
	if len(f.sources) < 2 {
		return nil
	}
	f.joined, f.absorbed = map[sourceTask][]sourceTask{}, map[sourceTask]bool{}
	owners := map[state.TaskRef]sourceTask{}
	for n, s := range slices.Backward(f.sources) {
		var tasks []uint64
		for task := range s.succeeded.All() {
			if taken, _ := s.countRecords(task); taken > 0 && (n == 0 && len(owners) > 0 || n > 0 && s.layout.Tasks() < s.layout.Records()) {
				tasks = append(tasks, task)
			}
		}
		for part := range slices.Chunk(tasks, jobresults.BlocksPerView*jobresults.BlockSize) {
			if err := jobresults.ViewEarlierJob(ctx, eng, s.job, func(job *state.Job) {
				for _, task := range part {
					origin, reused := job.RanBy(task)
					if !reused || !job.TakenOver(task) {
						origin = state.TaskRef{Job: s.job, Index: task}
					}
					t := sourceTask{uint32(n), uint32(task)}
					if owner, ok := owners[origin]; ok {
						f.joined[owner], f.absorbed[t] = append(f.joined[owner], t), true
					} else if n > 0 {
						owners[origin] = t
					}
				}
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// continuePartlyDone keeps the records of each partly done task together, and
// returns those that are left for new shards.
func (f *taskFormer) continuePartlyDone() *sharding.Bitmap {
	left := f.done.Complement()
	f.partlyDone = map[sourceTask][]sharding.Run{}
	for n, s := range f.sources {
		unfinished := sharding.NewSet(sharding.Run{Count: s.layout.Tasks()})
		unfinished.Subtract(s.succeeded)
		for task := range unfinished.All() {
			runs := s.appendMapped(nil, task, s.done)
			if len(runs) == 0 {
				continue
			}
			for _, undone := range s.appendMapped(nil, task, s.undone) {
				for r := range left.RunsIn(undone) {
					runs = append(runs, r)
					left.Remove(r)
				}
			}
			slices.SortFunc(runs, compareRuns)
			f.partlyDone[sourceTask{uint32(n), uint32(task)}] = runs
		}
	}
	return left
}

func compareRuns(a, b sharding.Run) int { return cmp.Compare(a.First, b.First) }

// cutShards forms new shards.
func (f *taskFormer) cutShards(records *sharding.Bitmap, sizes *points.IdentityReader) error {
	if records.Len() == 0 {
		return nil
	}
	var b sharding.LayoutBuilder
	cutter := dataset.NewShardCutter(f.spec, records.Len(), &b)
	for r := range records.Runs() {
		if !cutter.NeedsSizes() {
			cutter.AddRun(r)
			continue
		}
		for record := r.First; record < r.End(); record++ {
			_, size, err := sizes.At(record)
			if err != nil {
				return err
			}
			cutter.Add(record, size)
		}
	}
	f.shards = b.Layout()
	return nil
}

// earlierOrder returns all tasks of the sources, also those that are left out,
// and then the new shards.
func (f *taskFormer) earlierOrder() (groups []taskGroup) {
	for n, s := range f.sources {
		groups = append(groups, taskGroup{sourceTask: sourceTask{source: uint32(n)}, count: uint32(s.layout.Tasks())})
	}
	if f.shards != nil {
		groups = append(groups, taskGroup{sourceTask: sourceTask{source: uint32(len(f.sources))}, count: uint32(f.shards.Tasks())})
	}
	return groups
}

// sortedGroups returns the tasks in the order of their first records. If they
// form too many groups, some are missing and complete is false.
func (f *taskFormer) sortedGroups() (groups []taskGroup, complete bool) {
	defer func() {
		slices.SortFunc(groups, func(a, b taskGroup) int { return cmp.Compare(a.firstRecord, b.firstRecord) })
	}()
	var runs []sharding.Run
	for _, all := range f.earlierOrder() {
		next := uint64(sharding.MaxRecords) // the record with which this task continues the last group
		for task := range all.count {
			t := sourceTask{all.source, task}
			if runs = f.appendRecords(runs[:0], t); len(runs) == 0 {
				next = sharding.MaxRecords
				continue
			}
			first := slices.MinFunc(runs, compareRuns)
			switch {
			case first.First == next:
				groups[len(groups)-1].count++
			case len(groups) == f.maxGroups:
				return groups, false
			default:
				groups = append(groups, taskGroup{t, 1, uint32(first.First)})
			}
			next = first.End()
		}
	}
	return groups, true
}

// buildLayout makes the layout, and the list of reused tasks.
func (f *taskFormer) buildLayout(groups []taskGroup) {
	var b sharding.LayoutBuilder
	var runs []sharding.Run
	expected := uint64(0) // nearly all runs, if the data were shuffled
	for _, s := range f.sources {
		for range s.done.Moves() {
			expected++
		}
	}
	b.Grow(expected + expected/64)
	reused := make([]uint64, len(f.sources))
	for _, g := range groups {
		for n := range g.count {
			t := sourceTask{g.source, g.task + n}
			if runs = f.appendRecords(runs[:0], t); len(runs) == 0 {
				continue
			}
			if f.isReused(t) {
				f.reuse = appendReuse(f.reuse, b.Tasks(), f.sources[t.source].job, uint64(t.task))
				taken, done := f.sources[t.source].countRecords(uint64(t.task))
				reused[t.source] += taken
				for _, o := range f.joined[t] {
					more, _ := f.sources[o.source].countRecords(uint64(o.task))
					reused[o.source] += more
					taken += more
				}
				f.stale += done - min(taken, done)
			}
			for _, r := range runs {
				b.Add(r)
			}
			b.EndTask()
		}
	}
	f.layout = b.Layout()
	f.countElsewhere(reused)
}

// countElsewhere takes for each source how many of its records are in reused tasks.
func (f *taskFormer) countElsewhere(reused []uint64) {
	for n, s := range f.sources {
		if others := s.done.Len() - reused[n]; others > 0 && s.job != 0 {
			f.elsewhere, f.elsewhereJob = f.elsewhere+others, max(f.elsewhereJob, s.job)
		}
	}
}

// remarksOnLogs say where the logs of the new job differ from those of a fresh run.
func (f *taskFormer) remarksOnLogs() (list []string) {
	if f.stale > 0 {
		list = append(list, fmt.Sprintf("the logs will include old output of %s that changed or left the data", countRecords(f.stale)))
	}
	if f.elsewhere > 0 {
		where := fmt.Sprintf("job %d", f.elsewhereJob)
		if f.elsewhereJob > 1 {
			where += " or an earlier one"
		}
		list = append(list, fmt.Sprintf("for the logs of %s done before, see %s", countRecords(f.elsewhere), where))
	}
	return list
}

func countRecords(n uint64) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}
