// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/spelling"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// mapPlanner is the part of the planner for maps with Map.data.
type mapPlanner struct {
	engine request.Engine
	blobs  dataset.Blobs
}

// recordReuse is what a new map takes from earlier ones, apart from whole tasks.
type recordReuse struct {
	// layout replaces that of the client, unless it is nil.
	layout *sharding.Layout
	// seeds are the done records of tasks that are not reused.
	seeds []*volleyv1.RecordReport
	rows  []rowSource
	// done counts the records that are not run.
	done uint64
	// Of a map with Map.grow: how many records it begins with, Submit.added_records and DataSet.refetched.
	grownTo   uint64
	added     []*volleyv1.AddedRecord
	refetched []byte
}

// planRecords plans a map whose records are reused one by one. jobs are the
// earlier ones, the newest first.
func (mp *mapPlanner) planRecords(ctx context.Context, out *plan, now *comparison, jobs []*earlierJob, maxGroups int) error {
	m, err := mp.findDoneRecords(ctx, now, jobs)
	if err != nil {
		return err
	}
	m.takeRemovedFiles()
	if err := matchTableRuns(ctx, m, out); err != nil {
		return err
	}
	if err := explainByUnitJobs(ctx, m); err != nil {
		return err
	}
	data, causes := points.DataOf(now.Spec), m.causesOfTodo()
	freeMemoryIfLarge(data)
	counts := &volleyv1.RecordPlan{
		Total: data.GetRecords(), Reused: m.done.Len(), InProgress: causes.inProgress.Len(), Changed: causes.changed.Len(), Failed: causes.failed.Len(),
	}
	counts.NewRecords = m.todo.Len() - counts.InProgress - counts.Changed - counts.Failed
	out.response.Records, out.response.Reasons = counts, append(out.response.Reasons, m.reasonsToRunAgain()...)
	if counts.NewRecords > 0 {
		out.response.Reasons = append(out.response.Reasons, changedColumns(data, jobs)...)
	}

	layout := now.Set.Layout()
	if len(m.sources) > 0 {
		f := &taskFormer{spec: now.Spec.GetSpace().GetMap(), sources: m.sources, done: m.done, maxGroups: maxGroups}
		if err := f.formTasks(ctx, mp.engine, points.NewIdentityReader(ctx, mp.blobs, points.CommonIdentities(data, data).Of(data))); err != nil {
			return fmt.Errorf("form the tasks: %w", err)
		}
		if f.layout != nil {
			layout = f.layout
		}
		out.reuse = f.reuse
		out.records = &recordReuse{layout: f.layout, done: counts.Reused, rows: m.listRowSources()}
		if !now.Spec.GetResults().GetWrittenByTasks() || !f.spec.GetServe() { // else the table is the result, and a log is of many tasks anyway
			out.response.Reasons = append(out.response.Reasons, f.remarksOnLogs()...)
		}
	}
	countTasks(out, layout, m.done, causes)
	return nil
}

// largeDataSet is the number of records from which a step of planning may take
// tens of megabytes.
const largeDataSet = 4 << 20

// freeMemoryIfLarge frees what a step of planning took for a large data set.
// Otherwise the next step would take its memory in addition.
func freeMemoryIfLarge(d *volleyv1.DataSet) {
	if d.GetRecords() >= largeDataSet {
		debug.FreeOSMemory()
	}
}

// findDoneRecords finds the done records.
func (mp *mapPlanner) findDoneRecords(ctx context.Context, now *comparison, jobs []*earlierJob) (*recordMatcher, error) {
	m := newRecordMatcher(mp.engine, mp.blobs, now)
	if err := m.matchAll(ctx, jobs); err != nil || m.splitByNewer == nil || m.todo.Len() == 0 || now.keepDone || m.otherProgram != 0 {
		return m, err
	}
	// After a run over a subset, the shards of the run before it may fit better.
	others := slices.DeleteFunc(slices.Clone(jobs), func(j *earlierJob) bool { return j == m.splitByNewer })
	second := newRecordMatcher(mp.engine, mp.blobs, now)
	if err := second.matchAll(ctx, append([]*earlierJob{m.splitByNewer}, others...)); err != nil {
		return nil, err
	}
	if second.done.Len() > m.done.Len() {
		return second, nil
	}
	return m, nil
}

// countTasks counts the tasks of a plan, each by its first record that has to
// run, and lists the done records of those that are not reused.
func countTasks(p *plan, layout *sharding.Layout, done *sharding.Bitmap, causes *recordCauses) {
	r := p.response
	r.Total = layout.Tasks()
	toRun := sharding.NewSet(sharding.Run{Count: layout.Tasks()})
	for _, reused := range p.reuse {
		toRun.RemoveRange(reused.GetFirst(), reused.GetCount())
		r.Reused += reused.GetCount()
	}
	todo := done.Complement()
	// Without a layout blob, the offsets of a report count on into the next tasks.
	var shared *volleyv1.RecordReport
	if p.records != nil && p.records.layout == nil {
		shared = &volleyv1.RecordReport{}
	}
	for task := range toRun.All() {
		var offsets []uint64
		at, first := uint64(0), uint64(sharding.MaxRecords)
		for run := range layout.RecordsAt(layout.Positions(task, 1)) {
			for d := range done.RunsIn(run) {
				offsets = appendPackedRun(offsets, at+d.First-run.First, d.Count)
			}
			for open := range todo.RunsIn(run) {
				first = min(first, open.First)
				break
			}
			at += run.Count
		}
		switch {
		case len(offsets) == 0:
		case shared != nil:
			shared.Done = appendPackedRun(shared.Done, task, 1)
		default:
			p.records.seeds = append(p.records.seeds, &volleyv1.RecordReport{Index: task, Done: offsets})
		}
		switch {
		case first == sharding.MaxRecords, causes.failed.Contains(first):
			r.Failed++
		case causes.inProgress.Contains(first):
			r.InProgress++
		case causes.changed.Contains(first):
			r.Changed++
		default:
			r.NewPoints++
		}
	}
	if len(shared.GetDone()) > 0 {
		p.records.seeds = []*volleyv1.RecordReport{shared}
	}
}

// appendPackedRun appends a run to pairs of first and count.
func appendPackedRun(flat []uint64, first, count uint64) []uint64 {
	if n := len(flat); n > 0 && flat[n-2]+flat[n-1] == first {
		flat[n-1] += count
		return flat
	}
	return append(flat, first, count)
}

// carryWholeShards completes the plan of a map whose shards were compared as a
// whole, with the rows of the reused ones.
func (mp *mapPlanner) carryWholeShards(ctx context.Context, out *plan, now *comparison, jobs []*earlierJob) error {
	r := out.response
	if r.GetNewPoints()+r.GetChanged() > 0 {
		r.Reasons = append(r.Reasons, changedColumns(points.DataOf(now.Spec), jobs)...)
	}
	if points.DataOf(now.Spec).GetRecords() == r.GetTotal() {
		r.Records = &volleyv1.RecordPlan{Total: r.GetTotal(), Reused: r.GetReused(), NewRecords: r.GetNewPoints(), Changed: r.GetChanged(), Failed: r.GetFailed(), InProgress: r.GetInProgress()}
	}
	byJob := map[uint64][]*journalv1.Reuse{}
	for _, reused := range out.reuse {
		byJob[reused.GetFromJob()] = append(byJob[reused.GetFromJob()], reused)
	}
	out.records = &recordReuse{}
	for _, j := range slices.Backward(jobs) {
		if len(byJob[j.ID]) == 0 || points.DataOf(j.Spec) == nil {
			continue
		}
		layout, err := j.readLayout(ctx, mp.blobs)
		if err != nil {
			return err
		}
		s := rowSource{job: j.ID, records: layout.Records(), numbers: new(sharding.Renumbering)}
		for _, reused := range byJob[j.ID] { // both layouts are in order
			to := now.Set.Layout().Positions(reused.GetFirst(), reused.GetCount())
			s.numbers.Add(sharding.Move{From: layout.Positions(reused.GetFromFirst(), 1).First, To: to.First, Count: to.Count})
		}
		if err := jobresults.ViewEarlierJob(ctx, mp.engine, j.ID, func(job *state.Job) { s.earlier, s.chunks = job.EarlierRows(), job.RowChunks() }); err != nil {
			return err
		}
		if err := jobresults.CheckRowsStored(ctx, mp.blobs, s.earlier, s.chunks); errors.Is(err, blob.ErrNotFound) {
			return status.Errorf(codes.FailedPrecondition, "some rows of job %d are lost (%v): run this job with %s", j.ID, err, spelling.For(now.Spec).Option(spelling.Fresh))
		} else if err != nil {
			return err
		}
		out.records.rows, out.records.done = append(out.records.rows, s), out.records.done+s.numbers.Len()
	}
	return nil
}

// adoptManifests lets earlier jobs with a manifest stand for jobs over the new
// job's data set, if their files are unchanged: then record i is the same in
// both. It returns a reason if that fails for the newest job.
func adoptManifests(ctx context.Context, now *comparison, jobs []*earlierJob) (reasons []string) {
	var last *volleyv1.Map
	var layout *sharding.Layout
	for n, j := range jobs {
		m := j.Spec.GetSpace().GetMap()
		if len(m.GetManifest()) == 0 {
			continue
		}
		if !proto.Equal(m, last) {
			last, layout = m, layoutOfManifest(ctx, m, now.Set)
		}
		if layout == nil || !now.byRecord && !bytes.Equal(layout.Encode(), now.Set.Layout().Encode()) {
			if n == 0 && layout == nil {
				reasons = append(reasons, fmt.Sprintf("the data changed since job %d, which an older volley submitted without the identities of its records: all run once more", j.ID))
			}
			continue
		}
		space := proto.CloneOf(now.Spec.GetSpace())
		space.GetMap().Shard = m.GetShard()
		j.Spec = proto.CloneOf(j.Spec)
		j.Spec.Space, j.layout, j.adjusted = space, layout, true
	}
	return reasons
}

// withColumnAliases returns the spec of an earlier map with a manifest as a client
// would submit it now. In a map without shards, {size} meant a column of that name,
// which a data set calls {size_}.
func withColumnAliases(earlier, now *volleyv1.JobSpec) *volleyv1.JobSpec {
	if m := earlier.GetSpace().GetMap(); len(m.GetManifest()) == 0 || m.GetShard() != nil {
		return earlier
	}
	columns, newNames := points.DataOf(now).GetColumns(), map[string]string{}
	aliases, _ := sharding.ColumnAliases(columns) // checked when the data set was opened
	for i, alias := range aliases {
		if sharding.BuiltinName(columns[i]) && !sharding.ReservedName(columns[i]) {
			newNames[columns[i]] = alias
		}
	}
	if len(newNames) > 0 {
		earlier = proto.CloneOf(earlier)
		sharding.RenamePlaceholders(earlier, newNames)
	}
	return earlier
}

// layoutOfManifest returns the shards of a map with a manifest, or nil if that
// is not of the same files as set.
func layoutOfManifest(ctx context.Context, m *volleyv1.Map, set *dataset.Set) *sharding.Layout {
	manifest, err := sharding.ParseManifest(m.GetManifest())
	if err != nil {
		return nil
	}
	shards, err := sharding.Split(manifest, m.GetShard())
	if err != nil || !set.HasFilesOf(ctx, manifest, shards, m.GetShardDigests()) {
		return nil
	}
	var b sharding.LayoutBuilder
	for k := range shards.Len() {
		b.Add(shards.At(k))
		b.EndTask()
	}
	return b.Layout()
}

// submittedSpace returns a job's space without what the coordinator may have
// set in it, for comparisons.
func submittedSpace(spec *volleyv1.JobSpec) *volleyv1.Space {
	if points.DataOf(spec) == nil {
		return sharding.SpaceAsWritten(spec.GetSpace())
	}
	space := spaceWithoutRows(spec)
	space.GetMap().Data.Layout, space.GetMap().Data.Tasks = nil, 0
	return space
}

// spaceWithoutRows returns what says which records each task of a job has. For
// a map with Map.data it is a copy.
func spaceWithoutRows(spec *volleyv1.JobSpec) *volleyv1.Space {
	if points.DataOf(spec) == nil {
		return spec.GetSpace()
	}
	space := proto.CloneOf(spec.GetSpace())
	space.GetMap().Data.EarlierRows = nil
	space.GetMap().Data.Refetched = nil
	return space
}
