// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/sharding"
)

// The identities that one plan reads are bounded by the larger of
// minRecordsRead and readsPerRecord for each of its records, so that a long
// history of shuffled data does not make planning slow.
const (
	minRecordsRead = 256 << 20
	readsPerRecord = 64
)

// splitResultsReason is a reason of a plan, with a number of records.
const splitResultsReason = "%d of them run again, because their shards cannot stay whole and each reported one result for all its records"

// recordMatcher finds what earlier jobs have done of the records of a new map,
// one job after the other, the newest first. It makes one plan.
type recordMatcher struct {
	engine request.Engine
	blobs  dataset.Blobs
	now    *comparison

	// These are sets of the new job's records. done were done by the sources, and
	// todo are all others. overwritten, failedLast and lostOutputs do not take the
	// results of older jobs.
	done, todo                           *sharding.Bitmap
	overwritten, failedLast, lostOutputs *sharding.Bitmap
	// What earlier jobs say about records in todo. Where several apply, the first
	// of these counts.
	inProgress, repeated, lostResult, dropped, failed, changed *sharding.Bitmap

	sources []*recordSource
	reasons []string
	// otherProgram is the newest job that ran another program in the workdir, or 0.
	otherProgram uint64
	// splitByNewer is a job with shards that cannot be reused only because newer
	// jobs gave some of their records, or nil.
	splitByNewer *earlierJob
	recordsRead  uint64
	// mayBeFused: a job has a target duration, and others may have reused its tasks.
	mayBeFused bool
}

func newRecordMatcher(eng request.Engine, blobs dataset.Blobs, now *comparison) *recordMatcher {
	m := &recordMatcher{engine: eng, blobs: blobs, now: now}
	for _, set := range []**sharding.Bitmap{&m.done, &m.overwritten, &m.failedLast, &m.lostOutputs, &m.inProgress, &m.repeated, &m.lostResult, &m.dropped, &m.failed, &m.changed} {
		*set = sharding.NewBitmap(points.DataOf(now.Spec).GetRecords())
	}
	m.todo = m.done.Complement()
	return m
}

// matchAll compares the jobs in order, until nothing is left to do.
func (m *recordMatcher) matchAll(ctx context.Context, jobs []*earlierJob) error {
	limit := max(minRecordsRead, readsPerRecord*points.DataOf(m.now.Spec).GetRecords())
	m.mayBeFused = slices.ContainsFunc(jobs, hasTarget)
	for _, j := range jobs {
		switch {
		case m.todo.Len() == 0:
			return nil
		case points.DataOf(j.Spec) == nil:
			continue
		case m.recordsRead > limit:
			m.reasons = append(m.reasons, fmt.Sprintf("job %d and older ones were not compared: the jobs after it have too many other records", j.ID))
			return nil
		}
		if err := m.matchJob(ctx, j); errors.Is(err, blob.ErrNotFound) {
			m.reasons = append(m.reasons, fmt.Sprintf("job %d was not compared: the list of its records or some of its rows are lost", j.ID))
		} else if err != nil {
			return fmt.Errorf("compare the records with those of job %d: %w", j.ID, err)
		}
	}
	return nil
}

// takeRemovedFiles counts the files that are gone as done, whatever has changed: they cannot run again.
func (m *recordMatcher) takeRemovedFiles() {
	if m.now.removed == nil {
		return
	}
	s := m.now.removed.source
	for move := range m.now.removed.numbers.Moves() {
		for r := range m.todo.RunsIn(move.New()) {
			s.done.Add(sharding.Move{From: move.From + r.First - move.To, To: r.First, Count: r.Count})
			m.done.Add(r)
		}
	}
	if s.done.Len() > 0 {
		m.todo, m.sources = m.done.Complement(), append(m.sources, s)
	}
}

// listRowSources returns the sources, the oldest first.
func (m *recordMatcher) listRowSources() (list []rowSource) {
	for _, s := range slices.Backward(m.sources) {
		list = append(list, s.toRowSource())
	}
	return list
}

// jobPair has the identities of an earlier job and of the new one.
type jobPair struct{ old, now *points.IdentityReader }

// pairAndRemove pairs some of the earlier records with some of the new ones, and
// removes them from both sets.
func (p jobPair) pairAndRemove(old, now *sharding.Bitmap, paired func(sharding.Move)) error {
	return sharding.Match(p.old.Candidates(old), p.now.Candidates(now), paired)
}

// markPaired is pairAndRemove that adds the new records to a set.
func (p jobPair) markPaired(old, now, set *sharding.Bitmap) error {
	return p.pairAndRemove(old, now, func(m sharding.Move) { set.Add(m.New()) })
}

// discardEqualPieces removes from old what is in the same pieces as records of
// now. That reads nothing, and spares later matches reading them.
func (p jobPair) discardEqualPieces(old, now *sharding.Bitmap) {
	sharding.MatchPieces(p.old.Candidates(old), p.now.Candidates(now), func(sharding.Move) {})
}

func (m *recordMatcher) matchJob(ctx context.Context, j *earlierJob) error {
	was, is := points.DataOf(j.Spec), points.DataOf(m.now.Spec)
	kind := points.CommonIdentities(was, is)
	if len(kind.Of(was)) == 0 || len(kind.Of(is)) == 0 {
		return nil // a table and files
	}
	pair := jobPair{points.NewIdentityReader(ctx, m.blobs, kind.Of(was)), points.NewIdentityReader(ctx, m.blobs, kind.Of(is))}
	defer func() { m.recordsRead += pair.old.RecordsRead + pair.now.RecordsRead }()
	sameProgram := m.now.keepDone || j.program == m.now.program
	sharesFiles := m.now.sharesFilesWith(j)
	if !sameProgram {
		if sharesFiles {
			m.otherProgram = max(m.otherProgram, j.ID)
		}
		if err := m.markChanged(pair, was.GetRecords()); err != nil || !sharesFiles || !m.now.writesSameFilesAs(j) {
			return err
		}
	}
	layout, err := j.readLayout(ctx, m.blobs)
	if err != nil {
		return err
	}
	states, err := jobresults.ReadRecordStates(ctx, m.engine, &j.Progress, layout, m.now.keepDone)
	if err != nil {
		return err
	}
	if !sameProgram { // see Planner.dropOverwritten
		return pair.markPaired(states.Done, m.todo.Clone(), m.overwritten)
	}
	if err := jobresults.CheckRowsStored(ctx, m.blobs, states.Earlier, states.Chunks); err != nil {
		return err
	}
	return m.reuseFromJob(ctx, pair, j, &recordSource{job: j.ID, layout: layout, states: states, succeeded: j.Done, undone: new(sharding.Renumbering)})
}

// markChanged marks the records that a job of another program had.
func (m *recordMatcher) markChanged(pair jobPair, records uint64) error {
	old, unknown := sharding.NewBitmap(records).Complement(), m.todo.Clone()
	unknown.Subtract(m.changed)
	pair.discardEqualPieces(old, unknown.Complement())
	return pair.markPaired(old, unknown, m.changed)
}

// reuseFromJob takes the records that a job of the same program has done, and notes
// what became of its others.
func (m *recordMatcher) reuseFromJob(ctx context.Context, pair jobPair, j *earlierJob, s *recordSource) error {
	repeated, kept, err := m.untrustedRecords(ctx, j, s)
	if err != nil {
		return err
	}
	s.states.Done.Subtract(repeated)
	s.states.Done.Subtract(kept)
	undone := s.states.Done.Complement()
	undone.Subtract(repeated)
	undone.Subtract(kept)
	lost, err := m.now.outputs.takeLostRecords(ctx, j, s.layout, s.states.Done)
	if err != nil {
		return err
	}
	left, err := m.takeDone(ctx, pair, j, s)
	if err != nil {
		return err
	}
	if s.done.Len() > 0 {
		m.sources = append(m.sources, s)
	}
	if err := pair.markPaired(left, jobresults.Intersection(m.overwritten, m.todo), m.dropped); err != nil {
		return err
	}

	open := m.todo.Clone() // not paired with this job yet
	open.Subtract(m.lostResult)
	if err := pair.pairAndRemove(lost, open, func(move sharding.Move) {
		s.undone.Add(move)
		m.lostOutputs.Add(move.New())
	}); err != nil {
		return err
	}
	if err := pair.pairAndRemove(repeated, open, func(move sharding.Move) {
		if m.failed.Count(move.New()) == 0 {
			m.repeated.Add(move.New())
		}
	}); err != nil {
		return err
	}
	if err := pair.markPaired(kept, open, m.changed); err != nil {
		return err
	}
	inProgress, failed := jobresults.RecordsOfTasks(s.layout, j.InProgress), jobresults.RecordsOfTasks(s.layout, j.Failed)
	failed.Union(s.states.Failed)
	pair.discardEqualPieces(undone, m.done.Clone())
	return pair.pairAndRemove(undone, open, func(move sharding.Move) {
		if s.done.Len() > 0 {
			s.undone.Add(move)
		}
		m.failed.Add(move.New())
		addMoved(m.inProgress, move, inProgress)
		if m.now.keepDone { // older results may be those of a program that was changed since
			addMoved(m.failedLast, move, failed)
		}
	})
}

// untrustedRecords returns the records that a job counts as done and a new one does
// not: those done while an input had changed, and those kept from another
// program.
func (m *recordMatcher) untrustedRecords(ctx context.Context, j *earlierJob, s *recordSource) (repeated, kept *sharding.Bitmap, err error) {
	repeated, kept = sharding.NewBitmap(s.layout.Records()), sharding.NewBitmap(s.layout.Records())
	if j.InputsChanged && !m.now.keepDone {
		repeated = s.states.Done.Clone()
		repeated.Subtract(jobresults.RecordsOfTasks(s.layout, j.UnaffectedTasks()))
	}
	if !j.Foreign {
		return repeated, kept, nil
	}
	kept = jobresults.RecordsOfTasks(s.layout, j.Kept) // j.kept has the job's own results too
	kept.Subtract(jobresults.RecordsOfTasks(s.layout, j.Done))
	return repeated, kept, jobresults.AddEarlierRecords(ctx, m.blobs, s.states.Earlier, kept, s.layout.Records())
}

// takeDone moves records from todo to done, and returns the job's done records
// that it did not pair.
func (m *recordMatcher) takeDone(ctx context.Context, pair jobPair, j *earlierJob, s *recordSource) (left *sharding.Bitmap, err error) {
	left, s.done = s.states.Done.Clone(), new(sharding.Renumbering)
	wanted := m.todo.Clone()
	wanted.Subtract(m.overwritten)
	wanted.Subtract(m.failedLast)
	if removed := m.now.removed; removed != nil && removed.source.job != j.ID { // they keep their last rows
		for move := range removed.numbers.Moves() {
			wanted.Remove(move.New())
		}
	}
	if m.now.outputs.table == nil { // else this job may have written the folder, and the newer one another
		wanted.Subtract(m.lostOutputs)
	}
	// A result that a newer job has passed on must not count for a duplicate too.
	// Finding those is costly, and needless if the job has nothing to give.
	if m.done.Len() > 0 {
		passedOn, gives := m.done.Clone(), false
		pair.discardEqualPieces(left, passedOn)
		if err := pair.pairAndRemove(left.Clone(), wanted.Clone(), func(sharding.Move) { gives = true }); err != nil || !gives {
			return left, err
		}
		if err := pair.pairAndRemove(left, passedOn, func(sharding.Move) {}); err != nil {
			return nil, err
		}
	}
	if err := pair.pairAndRemove(left, wanted, s.done.Add); err != nil {
		return nil, err
	}
	if err := m.dropSplitResults(ctx, j, s, left); err != nil {
		return nil, err
	}
	for move := range s.done.Moves() {
		m.done.Add(move.New())
		m.todo.Remove(move.New())
	}
	return left, nil
}

// dropSplitResults gives up the shards that reported a result of their own and
// cannot stay whole, since the result speaks for all their records. removed are
// the done records that the new job does not have.
func (m *recordMatcher) dropSplitResults(ctx context.Context, j *earlierJob, s *recordSource, removed *sharding.Bitmap) error {
	if s.done.Len() == 0 || s.layout.Tasks() == s.layout.Records() && !m.mayBeFused {
		return nil
	}
	withResult, err := jobresults.TasksWithResult(ctx, m.engine, &j.Progress)
	if err != nil {
		return err
	}
	withResult.Intersect(j.Done)
	split, hasShards := new(sharding.Set), dataset.HasShards(m.now.Spec.GetSpace().GetMap())
	for task := range withResult.All() {
		positions := s.layout.Positions(task, 1)
		taken, done := s.countRecords(task)
		if taken == 0 || taken == done && (hasShards || positions.Count == 1) {
			continue
		}
		split.Add(task)
		gone := uint64(0)
		for r := range s.layout.RecordsAt(positions) {
			gone += removed.Count(r)
		}
		if gone == 0 && hasShards && m.splitByNewer == nil {
			m.splitByNewer = j
		}
	}
	if m.mayBeFused && !withResult.Empty() {
		fused, err := splitFusedTasks(ctx, m.engine, j, withResult, func(task uint64) (bool, bool) {
			taken, done := s.countRecords(task)
			return taken > 0, taken < done || !s.succeeded.Contains(task)
		})
		if err != nil {
			return err
		}
		if !fused.Empty() && m.splitByNewer == nil && jobresults.Intersection(jobresults.RecordsOfTasks(s.layout, fused), removed).Len() == 0 {
			m.splitByNewer = j
		}
		split.Union(fused)
	}
	if split.Empty() {
		return nil
	}
	lost, whole := jobresults.RecordsOfTasks(s.layout, split), new(sharding.Renumbering)
	for r := range lost.Complement().Runs() {
		for move := range s.done.MovesIn(r) {
			whole.Add(move)
		}
	}
	for move := range s.done.Moves() {
		addMoved(m.lostResult, move, lost)
	}
	s.done = whole
	return nil
}

// reasonsToRunAgain returns why records that earlier jobs have done run again.
func (m *recordMatcher) reasonsToRunAgain() []string {
	reasons := m.reasons
	for _, r := range []struct {
		records *sharding.Bitmap
		format  string
	}{
		{m.repeated, "inputs changed before %d of them had ended"},
		{m.lostResult, splitResultsReason},
		{m.lostOutputs, m.now.outputs.lostReason()},
		{m.dropped, m.now.overwrittenReason()},
	} {
		if n := jobresults.Intersection(r.records, m.todo).Len(); n > 0 {
			reasons = append(reasons, fmt.Sprintf(r.format, n))
		}
	}
	if slices.ContainsFunc(m.sources, func(s *recordSource) bool { return s.job != 0 && s.job < m.otherProgram }) {
		reasons = append(reasons, mayBeOverwritten(m.now.Spec, m.otherProgram))
	}
	return reasons
}

// causesOfTodo returns why each record in todo has to run.
func (m *recordMatcher) causesOfTodo() *recordCauses {
	c := &recordCauses{inProgress: jobresults.Intersection(m.inProgress, m.todo), changed: m.changed.Clone(), failed: jobresults.Intersection(m.failed, m.todo)}
	c.changed.Subtract(c.failed)
	for _, again := range []*sharding.Bitmap{m.repeated, m.lostResult, m.lostOutputs, m.dropped} {
		c.changed.Union(again)
	}
	c.changed.Subtract(m.done)
	c.changed.Subtract(c.inProgress)
	c.failed.Subtract(c.changed)
	c.failed.Subtract(c.inProgress)
	return c
}

// recordCauses are disjoint sets of the records that have to run. All others of
// those are new.
type recordCauses struct{ inProgress, changed, failed *sharding.Bitmap }

// addMoved adds the new numbers of those records of a move that are among old.
func addMoved(to *sharding.Bitmap, move sharding.Move, old *sharding.Bitmap) {
	for r := range old.RunsIn(move.Old()) {
		to.Add(sharding.Run{First: move.To + r.First - move.From, Count: r.Count})
	}
}
