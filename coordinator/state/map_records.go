// SPDX-License-Identifier: Apache-2.0

package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// RowChunk is a part of the rows of a map, in the format of package rows. One of its fields is set.
type RowChunk struct {
	// Held are rows that are in the state. They must not be written to, and may be kept.
	Held []byte
	// Digest is the SHA-256, not in hex, of a blob that has rows and nothing else.
	Digest string
}

// mapRecords is what has become of the records of a map with Map.data. A record that is done stays done
// until its whole job is run again.
type mapRecords struct {
	data *volleyv1.DataSet
	// reusedCount records were done by earlier jobs, doneCount by this one.
	reusedCount, doneCount uint64
	// done has the done records of tasks that have not succeeded. failed has records of all tasks, and none
	// of those in done.
	done, failed sharding.RecordSet
	// lastDone has, for shards with records in done, when the newest of them was reported.
	lastDone map[uint64]reportTime
	// rowBlobs and then heldRows are the rows in the order of arrival. Frozen copies and readers share
	// them, so they are only appended to or replaced.
	rowBlobs []string
	heldRows []byte
	growth   Growth
	units    gainedUnits
}

// reportTime is when a report has arrived, in Unix milliseconds, and from which attempt.
type reportTime struct {
	attempt uint16
	at      int64
}

// newMapRecords returns nil for a job that is no map with Map.data.
func newMapRecords(spec *volleyv1.JobSpec) *mapRecords {
	d := spec.GetSpace().GetMap().GetData()
	if d == nil {
		return nil
	}
	return &mapRecords{data: d, done: sharding.NewRecordSet(d), failed: sharding.NewRecordSet(d), lastDone: map[uint64]reportTime{}, growth: newGrowth(spec)}
}

// forRerun returns the same records, none of which has run. m may be nil.
func (m *mapRecords) forRerun(spec *volleyv1.JobSpec) *mapRecords {
	fresh := newMapRecords(spec)
	if m != nil && m.growth.isEnabled() {
		fresh.growth.Records, fresh.growth.Reruns = m.growth.Records, m.growth.Reruns+1
	}
	if m != nil {
		fresh.units = m.units.clone()
	}
	return fresh
}

// total is the number of records so far.
func (m *mapRecords) total() uint64 {
	return m.data.GetRecords() + uint64(len(m.growth.Records)) + m.units.records
}

// tasksOf returns the tasks that a report is about; false: the map has no such records. checkRecordReport
// must have accepted the report.
func (m *mapRecords) tasksOf(r *volleyv1.RecordReport, size uint64) (sharding.Run, bool) {
	end := uint64(1)
	for _, flat := range [][]uint64{r.GetDone(), r.GetFailed()} {
		for run := range runsOf(flat) {
			end = max(end, run.End())
		}
	}
	tasks := sharding.Run{First: r.GetIndex(), Count: 1}
	if m.done.OnePerTask() {
		tasks.Count = end
	}
	return tasks, tasks.End() <= size && end <= m.data.GetRecords()+m.units.records
}

// addReused records what earlier jobs have done, after their tasks were reused.
func (m *mapRecords) addReused(j *Job, op *journalv1.Submit) {
	for _, r := range op.GetDoneRecords() {
		for run := range runsOf(r.GetDone()) {
			m.done.Add(r.GetIndex(), run)
		}
	}
	for _, i := range slices.Collect(m.done.Tasks()) {
		if j.taskSucceeded(i) {
			m.done.RemoveTasks(sharding.Run{First: i, Count: 1})
		}
	}
	if m.reusedCount = op.GetReusedRecords(); m.done.OnePerTask() {
		m.reusedCount = j.skipped + m.done.Len()
	}
}

// applyReport applies a report about tasks that have not ended. repeated: it may have been applied before.
func (m *mapRecords) applyReport(r *volleyv1.RecordReport, repeated bool, when reportTime) {
	task, news := r.GetIndex(), uint64(0)
	for run := range runsOf(r.GetDone()) {
		news += m.done.Add(task, run)
		m.failed.Remove(task, run)
	}
	if m.doneCount += news; news > 0 && !m.done.OnePerTask() {
		m.lastDone[task] = when
	}
	for run := range runsOf(r.GetFailed()) {
		news += m.failed.AddExcept(task, run, m.done)
	}
	if repeated && news == 0 && len(r.GetDone())+len(r.GetFailed()) > 0 {
		return // all its records were done, and have their rows
	}
	m.holdRows(r.GetRows())
	if m.growth.isEnabled() && len(r.GetRows()) > 0 {
		m.growth.RowsVersion++
	}
}

// timeSinceDone is Job.timeSinceCheckpoint for the last record that the attempt has done. m may be nil.
func (m *mapRecords) timeSinceDone(i uint64, attempt uint16, start int64, us uint64) uint64 {
	if m == nil {
		return us
	}
	if m.done.OnePerTask() && m.done.Contains(i, 0) {
		return 0
	}
	if last := m.lastDone[i]; last.attempt == attempt && last.at > start {
		return us - min(us, uint64(last.at-start)*1000)
	}
	return us
}

func (m *mapRecords) holdRows(more []byte) {
	if n := len(m.heldRows) + len(more); n > cap(m.heldRows) {
		m.heldRows = append(make([]byte, 0, 2*n), m.heldRows...) // append grows by a quarter, and would copy each row five times
	}
	m.heldRows = append(m.heldRows, more...)
}

// taskSucceeded forgets which records of the task are done: all that have not failed. Only with skip can a
// task succeed although records have failed.
func (m *mapRecords) taskSucceeded(i uint64, skip bool) {
	task := sharding.Run{First: i, Count: 1}
	if !skip {
		m.failed.RemoveTasks(task)
	}
	if m.done.OnePerTask() && !m.done.Contains(i, 0) && !m.failed.Contains(i, 0) {
		m.doneCount++ // a task that is one record need not report it
	}
	m.done.RemoveTasks(task)
	delete(m.lastDone, i)
}

// taskFailed is called when a task has failed by itself and has no attempt left.
func (m *mapRecords) taskFailed(i uint64) {
	if m.done.OnePerTask() {
		m.failed.AddExcept(i, sharding.Run{Count: 1}, m.done)
	}
}

// allFailed reports whether every record of the data set has failed. m may be nil.
func (m *mapRecords) allFailed() bool {
	return m != nil && m.failed.Len() > 0 && m.failed.Len() >= m.total()
}

// storeRows replaces the first held rows with the blob that has them; false: they have changed meanwhile.
func (m *mapRecords) storeRows(op *journalv1.StoreRows) bool {
	n := op.GetLength()
	if n == 0 || n > uint64(len(m.heldRows)) || OutputSum(m.heldRows[:n]) != op.GetSum() {
		return false
	}
	m.rowBlobs = append(m.rowBlobs, string(op.GetDigest()))
	// A copy frees the stored rows. It waits for the last blob of a backlog, or each would copy all the rest.
	if m.heldRows = m.heldRows[n:]; uint64(len(m.heldRows)) <= n {
		m.heldRows = append([]byte(nil), m.heldRows...)
	}
	return true
}

// earlierRows returns nil after the whole job was run again.
func (m *mapRecords) earlierRows() []*volleyv1.EarlierRows {
	if m.reusedCount == 0 {
		return nil
	}
	return m.data.GetEarlierRows()
}

// counts takes m as nil, too. whole says that every task has succeeded.
func (m *mapRecords) counts(whole bool) *volleyv1.RecordCounts {
	if m == nil {
		return nil
	}
	// The sizes of shards are not known here, so reports could name more records than there are.
	c := &volleyv1.RecordCounts{Total: m.total(), GrowthNote: m.growth.Note, HasRows: len(m.heldRows)+len(m.rowBlobs) > 0}
	c.HasRows = c.HasRows || slices.ContainsFunc(m.earlierRows(), func(e *volleyv1.EarlierRows) bool { return len(e.GetBlobs()) > 0 })
	c.Failed = min(m.failed.Len(), c.Total)
	c.Reused = min(m.reusedCount, c.Total-c.Failed)
	if c.Done = c.Total - c.Failed - c.Reused; !whole {
		c.Done = min(c.Done, m.doneCount)
	}
	return c
}

func (m *mapRecords) clone() *mapRecords {
	if m == nil {
		return nil
	}
	n := *m
	n.units = m.units.clone()
	n.done, n.failed, n.lastDone = m.done.Clone(), m.failed.Clone(), maps.Clone(m.lastDone)
	return &n
}

// snapshot leaves out the held rows, which get frames of their own.
func (m *mapRecords) snapshot() *journalv1.SnapshotRecords {
	if m == nil {
		return nil
	}
	s := &journalv1.SnapshotRecords{
		ReusedCount: m.reusedCount, DoneCount: m.doneCount, Done: m.done.AppendPacked(nil), Failed: m.failed.AppendPacked(nil),
		Growth: m.growth.snapshot(), IsListed: m.units.isListed,
	}
	for _, digest := range m.rowBlobs {
		s.RowBlobs = append(s.RowBlobs, []byte(digest))
	}
	for _, i := range slices.Sorted(maps.Keys(m.lastDone)) {
		s.LastDone = append(s.LastDone, i, uint64(m.lastDone[i].attempt), uint64(m.lastDone[i].at))
	}
	return s
}

// restore reads what snapshot has written, and the held rows that earlier versions put there. m may be nil.
func (m *mapRecords) restore(s *journalv1.SnapshotRecords) error {
	if m == nil {
		if s != nil {
			return errors.New("the job has none")
		}
		return nil
	}
	m.reusedCount, m.doneCount, m.heldRows = s.GetReusedCount(), s.GetDoneCount(), s.GetHeldRows()
	m.growth = readGrowth(s.GetGrowth())
	m.units.isListed = s.GetIsListed()
	for _, digest := range s.GetRowBlobs() {
		m.rowBlobs = append(m.rowBlobs, string(digest))
	}
	if len(s.GetLastDone())%3 != 0 {
		return errors.New("the times of done records do not come in threes")
	}
	for last := range slices.Chunk(s.GetLastDone(), 3) {
		m.lastDone[last[0]] = reportTime{uint16(last[1]), int64(last[2])}
	}
	return errors.Join(m.done.AddPacked(s.GetDone()), m.failed.AddPacked(s.GetFailed()))
}

// check is the part of CheckInvariants about the records of job j. m may be nil.
func (m *mapRecords) check(j *Job) error {
	if m == nil {
		return nil
	}
	for i := range m.done.Tasks() {
		if i >= j.Size || j.taskSucceeded(i) {
			return fmt.Errorf("done records are kept for task %d, which has succeeded or does not exist", i)
		}
	}
	for i := range m.lastDone {
		if i >= j.Size || len(m.done.Offsets(sharding.Run{First: i, Count: 1})) == 0 {
			return fmt.Errorf("task %d has a time of its last done record, and no such record", i)
		}
	}
	for i := range m.failed.Tasks() {
		if i >= j.Size {
			return fmt.Errorf("failed records are kept for task %d, which does not exist", i)
		}
	}
	if m.growth.isEnabled() && m.total() != j.Size {
		return fmt.Errorf("it has grown to %d records, and has %d tasks", m.total(), j.Size)
	}
	if m.done.Overlaps(m.failed) {
		return errors.New("a record is done and has failed")
	}
	if slices.ContainsFunc(m.rowBlobs, func(digest string) bool { return len(digest) != sha256.Size }) {
		return errors.New("a blob of rows has no SHA-256")
	}
	return nil
}

// maxReportedRows is the largest size of RecordReport.rows in bytes.
const maxReportedRows = 2 << 20

// checkRecordReport validates what can be known of a report without its job.
func checkRecordReport(r *volleyv1.RecordReport) error {
	if r.GetIndex() >= sharding.MaxRecords {
		return fmt.Errorf("index %d is out of range", r.GetIndex())
	}
	for _, flat := range [][]uint64{r.GetDone(), r.GetFailed()} {
		if len(flat)%2 != 0 {
			return fmt.Errorf("a set of records has %d numbers, they come in pairs", len(flat))
		}
		for run := range runsOf(flat) {
			if checkRun(run) != nil || run.End() > sharding.MaxRecords {
				return fmt.Errorf("run (%d, %d) of records is out of range", run.First, run.Count)
			}
		}
	}
	if n := len(r.GetRows()); n > maxReportedRows {
		return fmt.Errorf("%d bytes of rows, at most %d are allowed", n, maxReportedRows)
	}
	for rest := r.GetRows(); len(rest) > 0; {
		e, next, err := rows.Cut(rest)
		if err != nil {
			return err
		}
		if e.Record >= sharding.MaxRecords || len(e.Text) > rows.MaxRow {
			return fmt.Errorf("a row of %d bytes for record %d is out of range", len(e.Text), e.Record)
		}
		rest = next
	}
	return nil
}

// checkRecordsSubmit is the part of checkSubmit about the records of a map.
func checkRecordsSubmit(op *journalv1.Submit) error {
	m := newMapRecords(op.GetSpec())
	if m == nil {
		if len(op.GetDoneRecords()) > 0 || op.GetReusedRecords() > 0 {
			return fmt.Errorf("%w: records are reused, and the job has none", ErrInvalid)
		}
		return nil
	}
	total, size := m.data.GetRecords(), op.GetSize()
	if m.growth.isEnabled() {
		total = size // see inheritedRecords
	}
	if units := m.data.GetUnits(); units != nil {
		if m.done.OnePerTask() || (units.GetIsOpen() && units.GetUnread() > 0) {
			return fmt.Errorf("%w: a map with units needs a layout, and is either open or has unread shards", ErrInvalid)
		}
		total += min(units.GetUnread(), sharding.MaxRecords)
	}
	switch {
	case op.GetSpec().GetMultiNode() != nil:
		return fmt.Errorf("%w: a multi-node job cannot be a map", ErrInvalid)
	case total > sharding.MaxRecords, size > total, m.done.OnePerTask() && size != total, !m.done.OnePerTask() && size > sharding.MaxShards:
		return fmt.Errorf("%w: a map of %d records cannot have %d tasks", ErrInvalid, total, size)
	case op.GetReusedRecords() > total:
		return fmt.Errorf("%w: %d of %d records are reused", ErrInvalid, op.GetReusedRecords(), total)
	}
	for n, r := range op.GetDoneRecords() {
		if err := checkRecordReport(r); err != nil {
			return fmt.Errorf("done_records[%d]: %w: %w", n, ErrInvalid, err)
		}
		if _, ok := m.tasksOf(r, size); !ok {
			return fmt.Errorf("done_records[%d]: %w: task %d of %d has no such records", n, ErrInvalid, r.GetIndex(), size)
		}
	}
	return nil
}
