// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// unitsPerFrame is how many gained units one frame of a snapshot has.
const unitsPerFrame = 256

// gainedUnits are those that a map with DataSet.units has got since its submit: the shards that its tasks have read, or
// the ranges that its listing has found. A job has only one of the two kinds. It is zero for other jobs.
type gainedUnits struct {
	// list is in the order of the records. Frozen copies and readers share it, so it is only appended to.
	list []*volleyv1.Unit
	// records is their sum.
	records uint64
	// firstTasks has Unit.first_task of each. It is nil before the first.
	firstTasks *sharding.Set
	// isListed says that the last unit has come.
	isListed bool
}

func (g gainedUnits) clone() gainedUnits {
	if g.firstTasks != nil {
		g.firstTasks = g.firstTasks.Clone()
	}
	return g
}

func (g *gainedUnits) add(u *volleyv1.Unit) {
	if g.firstTasks == nil {
		g.firstTasks = new(sharding.Set)
	}
	g.list = append(g.list, u)
	g.records += u.GetRecords()
	g.firstTasks.Add(u.GetFirstTask())
}

// gainUnit gives a unit the next record numbers.
func gainUnit(m *mapRecords, u *volleyv1.Unit, firstTask uint64) {
	u = proto.CloneOf(u)
	u.FirstRecord = m.total()
	u.FirstTask = firstTask
	m.units.add(u)
}

// GainedUnits returns those of a job in the order of their records. They may be kept.
func GainedUnits(j *Job) []*volleyv1.Unit {
	if j.records == nil {
		return nil
	}
	return slices.Clip(j.records.units.list)
}

// GainedUnitOf returns the unit of a task beyond DataSet.tasks; nil if its shard is unread, or there is no such task.
func GainedUnitOf(j *Job, task uint64) *volleyv1.Unit {
	units := GainedUnits(j)
	if len(units) == 0 || task >= j.Size {
		return nil
	}
	if j.records.data.GetUnits().GetIsOpen() {
		if i := sort.Search(len(units), func(i int) bool { return units[i].GetFirstTask() > task }); i > 0 {
			return units[i-1]
		}
		return nil
	}
	if !j.records.units.firstTasks.Contains(task) {
		return nil
	}
	for _, u := range slices.Backward(units) { // mostly it has just been read
		if u.GetFirstTask() == task {
			return u
		}
	}
	return nil
}

// LacksUnits reports whether the listing of a job's source is not complete.
func LacksUnits(j *Job) bool {
	return j.records != nil && j.records.data.GetUnits().GetIsOpen() && !j.records.units.isListed
}

// HoldsBackRows is RunFacts.holds_back_rows.
func HoldsBackRows(j *Job) bool { return LacksUnits(j) && j.records.data.GetUnits().GetHoldsBackRows() }

// hasUnknownUnits reports whether a job does not know all its records yet.
func hasUnknownUnits(j *Job) bool {
	return LacksUnits(j) || (j.records != nil && uint64(len(j.records.units.list)) < j.records.data.GetUnits().GetUnread())
}

// expectedRecords is for max_failures, so it errs upwards: an unread shard counts as twice the mean of those that
// tasks have read, and a job that cannot tell as full.
func expectedRecords(j *Job) uint64 {
	m := j.records
	known := m.data.GetRecords() + m.units.records
	read := uint64(len(m.units.list))
	switch {
	case !hasUnknownUnits(j):
		return known
	case LacksUnits(j) || m.units.records == 0:
		return sharding.MaxRecordsInUnits
	}
	return known + 2*m.units.records*(m.data.GetUnits().GetUnread()-read)/read
}

// checkGainedUnits returns an error unless the units fit into a map.
func checkGainedUnits(m *mapRecords, units ...*volleyv1.Unit) error {
	total := m.total()
	for _, u := range units {
		if u.GetRecords() > sharding.MaxRecordsInUnits-min(total, sharding.MaxRecordsInUnits) {
			return fmt.Errorf("%w: a job has at most %d records", ErrInvalid, uint64(sharding.MaxRecordsInUnits))
		}
		total += u.GetRecords()
	}
	return nil
}

// addUnits gives a map with UnitPlan.is_open the tasks of further units.
func addUnits(lc *jobLifecycle, op *journalv1.AddUnits) (Result, error) {
	j := lc.jobs.byID[op.GetJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetJob(), ErrNotFound)
	}
	if j.records == nil || !j.records.data.GetUnits().GetIsOpen() || j.IsDeferred() {
		return Result{}, fmt.Errorf("%w: the source of job %d is not being listed", ErrInvalid, j.ID)
	}
	known := uint64(len(GainedUnits(j)))
	switch isRepeated := op.GetAddedBefore() < known || j.records.units.isListed; {
	case isRepeated:
		return Result{Existed: true}, nil
	case op.GetAddedBefore() > known || j.cancel:
		return Result{}, fmt.Errorf("%w: job %d takes no further units", ErrConflict, j.ID)
	}
	if err := checkGainedUnits(j.records, op.GetUnits()...); err != nil {
		return Result{}, err
	}
	reused, err := listReusedRecords(j.records, op)
	if err != nil {
		return Result{}, err
	}
	j = lc.jobs.writable(j.ID)
	sizeBefore := j.Size
	for _, u := range op.GetUnits() {
		gainUnit(j.records, u, j.Size)
		addTasksOfRange(lc, j, j.records.units.list[len(j.records.units.list)-1], reused)
	}
	j.records.reusedCount += reused.Len()
	j.records.holdRows(op.GetReceipts())
	j.records.units.isListed = op.GetIsLast()
	lc.jobChanged(j)
	return Result{Count: j.Size - sizeBefore}, nil
}

// listReusedRecords returns those for which new units come with receipts.
func listReusedRecords(m *mapRecords, op *journalv1.AddUnits) (*sharding.Set, error) {
	next := m.total()
	end := next
	for _, u := range op.GetUnits() {
		end += u.GetRecords()
	}
	reused := new(sharding.Set)
	for e, err := range rows.ReadRuns(bytes.NewReader(op.GetReceipts())) {
		receipt, isReceipt := e.Receipt()
		isInOrder := next <= e.Record && e.Record < end && receipt.Records <= end-e.Record
		if err != nil || !isReceipt || !isInOrder {
			return nil, fmt.Errorf("%w: the receipts are not those of the new records, in their order", ErrInvalid)
		}
		reused.AddRange(e.Record, receipt.Records)
		next = e.Record + receipt.Records
	}
	return reused, nil
}

// addTasksOfRange appends those of a unit that a job has just gained. A task whose records are all reused never runs.
func addTasksOfRange(lc *jobLifecycle, j *Job, u *volleyv1.Unit, reused *sharding.Set) {
	toRun := new(sharding.Set)
	for range sharding.TasksOfUnit(u) {
		task := j.Size
		j.Size++
		records := sharding.RecordsOfGainedTask(u, task)
		done := slices.Collect(reused.RangesIn(records))
		if len(done) == 1 && done[0] == records {
			_, _, rec := j.writableRecord(task)
			rec.setPhase(phaseReused)
			rec.reason = j.internReason(reasonInTable, "")
			j.succeeded++
			j.skipped++
			lc.step.events.appendEvent(j, sharding.Run{First: task, Count: 1}, stateSubmitted, stateSucceeded, 0)
			continue
		}
		toRun.Add(task)
		for _, run := range done {
			j.records.done.Add(task, sharding.Run{First: run.First - records.First, Count: run.Count})
		}
	}
	for tasks := range toRun.Ranges() {
		if j.IsKeptWaiting() || j.UnsatisfiedDependencies() > 0 {
			lc.step.events.appendEvent(j, tasks, stateSubmitted, statePending, 0)
			continue
		}
		lc.step.events.appendEvent(j, tasks, stateSubmitted, stateRunnable, 0)
		j.ready.AddRange(tasks.First, tasks.Count)
	}
}

// readUnit gives the records of an unread shard their numbers, unless an earlier attempt has.
func readUnit(lc *jobLifecycle, op *journalv1.ReadUnit) (Result, error) {
	j := lc.jobs.byID[op.GetJob()]
	if j == nil || j.records == nil {
		return Result{}, fmt.Errorf("the map of job %d: %w", op.GetJob(), ErrNotFound)
	}
	data := j.records.data
	isUnreadShard := op.GetTask() >= data.GetTasks() && op.GetTask()-data.GetTasks() < data.GetUnits().GetUnread()
	if !isUnreadShard || op.GetUnit() == nil || op.GetUnit().GetRecordsPerTask() > 0 {
		return Result{}, fmt.Errorf("%w: task %d of job %d does not read a shard", ErrInvalid, op.GetTask(), j.ID)
	}
	if GainedUnitOf(j, op.GetTask()) != nil {
		return Result{Existed: true}, nil
	}
	if j.TasksEnded() {
		return Result{}, fmt.Errorf("%w: the tasks of job %d have ended", ErrConflict, j.ID)
	}
	if err := checkGainedUnits(j.records, op.GetUnit()); err != nil {
		return Result{}, err
	}
	j = lc.jobs.writable(j.ID)
	gainUnit(j.records, op.GetUnit(), op.GetTask())
	lc.jobChanged(j)
	return Result{}, nil
}

func restoreGainedUnits(j *Job, m *volleyv1.UnitList) error {
	if j == nil || j.records == nil || j.records.data.GetUnits() == nil {
		return errors.New("units do not follow a map that is planned by unit")
	}
	for _, u := range m.GetUnits() {
		j.records.units.add(u)
	}
	return nil
}
