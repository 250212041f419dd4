// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// A report is sent reportDelay after its first answer, or when it has reportBytes of rows or reportRuns
	// runs. With one more row it stays below the 2 MiB that a RecordReport may have. Each report costs the
	// coordinator a write to its disk: at 50 ms that was 2 % of two cores. The write-ahead file has the rows meanwhile.
	reportDelay = 250 * time.Millisecond
	reportBytes = 1<<20 - 64
	reportRuns  = 1 << 14

	// entryHead is the most bytes that an entry of package rows has before its text.
	entryHead = 2 * binary.MaxVarintLen64

	// maxMessage limits the error of a record, in bytes.
	maxMessage = 4 << 10
	// maxNamed is how many failures a Tracker keeps for the reason of its task.
	maxNamed = 3
)

// Task describes the task of a Tracker.
type Task struct {
	Job, Lease, Index uint64
	// Records are the numbers of its records in the data set, in the order of their offsets.
	Records []sharding.Run
	// DataSet is kept in the write-ahead file for whoever recovers it, and has to read the records.
	DataSet []byte `json:",omitempty"`
	// Done are the offsets that earlier attempts have done.
	Done []sharding.Run `json:",omitempty"`
	// HeldBack are the offsets that this attempt leaves to a later one. They count as done here, and are never reported.
	HeldBack []sharding.Run `json:",omitempty"`
	// Retried: an earlier attempt may have reported errors, which a record without a row has to withdraw.
	Retried bool `json:",omitempty"`
	// Whole: it succeeds or fails as a whole, so reports have only rows until ReportAll.
	Whole bool `json:",omitempty"`
	// Fused: each record is an index of the job, which needs its own error.
	Fused bool `json:",omitempty"`
	// FetchDir is the name of the directory with temporary copies of its records; empty: there are none. A
	// row's "path" there only says which record is meant, and is left out.
	FetchDir string `json:",omitempty"`
	// GrowColumns are the fields that added records may have; nil: rows add none. AddedRecord is the task's own
	// record if a row has added it, so that DataSet lacks it.
	GrowColumns []string `json:",omitempty"`
	AddedRecord string   `json:",omitempty"`
	// HasOutputs: a record is done only when its outputs are saved, see Tracker.SetSaveOutputs.
	HasOutputs bool `json:",omitempty"`
	// InParts: its rows are in Parquet files, see Tracker.DoneInPart.
	InParts bool `json:",omitempty"`
	// KeepsAllRows: a record fails rather than lose one of several rows, or a record that it adds.
	KeepsAllRows bool `json:",omitempty"`
	// EndsWithAnswer: the task ends with its one answer, so that would be in the spool about as soon as in a file of
	// its own. It is not written ahead.
	EndsWithAnswer bool `json:"-"`
}

// Failure is a record that has failed.
type Failure struct {
	Offset  uint64
	Message string
}

// Tracker is what became of the records of one task. It is safe for concurrent use.
type Tracker struct {
	// cellPaths: see SetCellPaths. It may be nil.
	cellPaths func(record uint64) iter.Seq2[string, string]
	// noteOfFailure: see SetNoteOfFailure. It may be nil.
	noteOfFailure func(offset uint64) string

	task       Task
	records    sequence
	report     func(*volleyv1.RecordReport)
	outputs    *outputQueue // nil: none are saved
	hasDropped atomic.Bool

	mu                 sync.Mutex
	done, failed       bitSet
	numDone, numFailed uint64
	failures           []Failure // the first maxNamed; all if the task is fused
	proposed           bitSet    // nil: there are no proposals
	proposedFrom       int64     // position in log before the first
	log                writeAhead
	scratch            []byte
	// Offsets that were answered since the last report, and those of them that are not in log yet.
	unreported, unwritten []sharding.Run
	rows                  []byte // the entries of unreported
	lastRows              int    // bytes of rows in the last report, as a guess for the next
	rowsWritten           int    // bytes of rows that are in log
	timer                 *time.Timer
	reportsAll            bool
	timerSet, closed      bool
}

// NewTracker returns the tracker of a task. path is its write-ahead file, which is created when there is
// something to write. report takes ownership of its argument, and may block; calls do not overlap.
func NewTracker(task Task, path string, report func(*volleyv1.RecordReport)) *Tracker {
	t := &Tracker{task: task, records: newSequence(task.Records), report: report, log: writeAhead{path: path}}
	t.done, t.failed = newBitSet(t.Len()), newBitSet(t.Len())
	for _, run := range slices.Concat(task.Done, task.HeldBack) {
		for offset := run.First; offset < min(run.End(), t.Len()); offset++ {
			t.markDone(offset)
		}
	}
	return t
}

// HoldBack sets Task.HeldBack and Task.Whole. It must precede the first process and the first answer.
func (t *Tracker) HoldBack(offsets *sharding.Set, whole bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.task.HeldBack, t.task.Whole = slices.Collect(offsets.Ranges()), whole
	for offset := range offsets.All() {
		t.markDone(offset)
	}
}

// Task describes the task.
func (t *Tracker) Task() *Task { return &t.task }

// SetSaveOutputs must precede the first answer of a task with HasOutputs. Otherwise its records stay unanswered.
func (t *Tracker) SetSaveOutputs(save SaveOutputs) { t.outputs = newOutputQueue(save) }

// AwaitOutputs blocks while outputs are being saved. So do Close, and the methods that tell what became of records.
func (t *Tracker) AwaitOutputs() { t.outputs.awaitEmpty() }

// Len is the number of the task's records.
func (t *Tracker) Len() uint64 { return t.records.len() }

// Record returns the number in the data set of the record at an offset.
func (t *Tracker) Record(offset uint64) uint64 { return t.records.at(offset) }

// Records returns the numbers in the data set of the records at some offsets.
func (t *Tracker) Records(offsets []sharding.Run) (records []sharding.Run) {
	for _, run := range offsets {
		records = t.records.appendRange(records, run)
	}
	return records
}

// Pending returns the offsets without an answer, in order.
func (t *Tracker) Pending() []sharding.Run {
	t.AwaitOutputs()
	t.mu.Lock()
	defer t.mu.Unlock()
	all := []sharding.Run{{Count: t.Len()}}
	if t.numDone+t.numFailed == 0 {
		return all
	}
	return filter(all, func(offset uint64) bool { return !t.done.has(offset) && !t.failed.has(offset) })
}

// Counts returns how many records are done, also by earlier attempts, and how many have failed.
func (t *Tracker) Counts() (done, failed uint64) {
	t.AwaitOutputs()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.numDone, t.numFailed
}

// HasDroppedRecords reports whether a row has added a record that was too large, and was left out.
func (t *Tracker) HasDroppedRecords() bool { return t.hasDropped.Load() }

// Failures returns the first few records that have failed, or all of a fused task.
func (t *Tracker) Failures() []Failure {
	t.AwaitOutputs()
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.failures)
}

// SetCellPaths names the paths that the task has got in place of a record's cells. A row that only repeats such a
// path loses it, so that results show the cell. It is called before the first row.
func (t *Tracker) SetCellPaths(paths func(record uint64) iter.Seq2[string, string]) {
	t.cellPaths = paths
}

// SetNoteOfFailure has a function called for each record that fails, whose result is added to the record's error
// unless it is empty. It is called before the first row.
func (t *Tracker) SetNoteOfFailure(note func(offset uint64) string) { t.noteOfFailure = note }

// Done records that a record is done. row is a JSON object on one line, or nil; it is copied. A row above
// rows.MaxRow makes the record fail.
func (t *Tracker) Done(offset uint64, row []byte) {
	row = rows.UnpackFloats(row)
	if dir := t.task.FetchDir; dir != "" && bytes.Contains(row, []byte(dir)) {
		var o object
		o.split(row)
		if path := o.find("path"); path != nil && bytes.Contains(path.value, []byte(dir)) {
			row = o.appendWithout(nil, "path")
		}
	}
	if t.cellPaths != nil && len(row) > 0 {
		row = withoutRepeatedPaths(row, t.cellPaths(t.Record(offset)))
	}
	if columns := t.task.GrowColumns; columns != nil {
		switch shorter := rows.DropLongRecords(row, columns); {
		case shorter == nil:
		case t.task.KeepsAllRows:
			t.Fail(offset, fmt.Sprintf("its row adds a record that is larger than %d KiB; `warnings: {%s: warn}` leaves those out", rows.MaxAddedRecord>>10, finding.RowLeftOut.Name))
			return
		default:
			row = shorter
			t.hasDropped.Store(true)
		}
		if _, err := rows.AddedRecords(row, columns); err != nil {
			t.Fail(offset, "its row "+err.Error())
			return
		}
	}
	switch {
	case t.task.InParts && len(row) > 0:
		t.Fail(offset, "its row was reported as JSON, but with `results.writer: tasks` rows belong in a Parquet file")
	case t.task.InParts:
		t.DoneInPart(sharding.Run{First: offset, Count: 1}, rows.Receipt{})
	case !t.task.HasOutputs:
		t.recordRow(offset, row)
	case t.outputs != nil:
		kept := bytes.Clone(row)
		t.outputs.add(offset, func(files []*volleyv1.OutputFile, err error) {
			if err == nil {
				t.recordRow(offset, filelist.Prepend(files, kept))
			} else if !errors.Is(err, ErrUnanswered) {
				t.Fail(offset, err.Error())
			}
		})
	}
}

func (t *Tracker) recordRow(offset uint64, row []byte) {
	if len(row) > rows.MaxRow {
		t.Fail(offset, fmt.Sprintf("its row is larger than %d MiB: write large values to a separate file", rows.MaxRow>>20))
		return
	}
	t.mu.Lock()
	if len(row) > 0 || t.task.Retried || t.failed.has(offset) {
		if cap(t.rows)-len(t.rows) < len(row)+entryHead { // append grows by a quarter, and would copy each row five times
			t.rows = slices.Grow(t.rows, max(len(t.rows), t.lastRows+t.lastRows/8, len(row)+entryHead))
		}
		t.rows = rows.Append(t.rows, rows.Entry{Record: t.Record(offset), Text: row})
	}
	t.markDone(offset)
	t.noteAnswer(offset)
	t.mu.Unlock()
}

// DoneInPart records that successive records are done. Each has first.Rows rows in a part, from first.FirstRow on.
func (t *Tracker) DoneInPart(offsets sharding.Run, first rows.Receipt) {
	if first.Rows == 0 {
		first = rows.Receipt{} // so that they outlive the part
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	offset := offsets.First
	for _, run := range t.records.appendRange(nil, offsets) {
		t.scratch = first.Slice(offset-offsets.First, run.Count).AppendTo(t.scratch[:0])
		t.rows = rows.Append(t.rows, rows.Entry{Record: run.First, Text: t.scratch})
		for end := offset + run.Count; offset < end; offset++ {
			t.markDone(offset)
			t.unreported, t.unwritten = appendNumber(t.unreported, offset), appendNumber(t.unwritten, offset)
		}
		t.scheduleReport()
	}
}

// DoneWithRows is DoneInPart for all records of a process. One that has failed and has no rows stays failed.
func (t *Tracker) DoneWithRows(offsets []sharding.Run, part rows.Receipt, ofEach []PartRows) {
	good := sharding.NewSet(t.notFailed(offsets)...)
	var run sharding.Run
	for offset := range All(offsets) {
		own := ofEach[0]
		ofEach = ofEach[1:]
		if own.Count == 0 && !good.Contains(offset) {
			continue
		}
		if run.Count == 0 || offset != run.End() || own != (PartRows{part.FirstRow + run.Count*part.Rows, part.Rows}) {
			t.DoneInPart(run, part)
			run, part.FirstRow, part.Rows = sharding.Run{First: offset}, own.First, own.Count
		}
		run.Count++
	}
	t.DoneInPart(run, part)
}

// Fail records that a record has failed, unless it is done.
func (t *Tracker) Fail(offset uint64, message string) {
	message = text.Clip(message, maxMessage)
	if t.noteOfFailure != nil {
		message = why.WithRecordNote(message, t.noteOfFailure(offset), maxMessage)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done.has(offset) {
		return
	}
	t.rows = rows.Append(t.rows, rows.Entry{Record: t.Record(offset), Failed: true, Text: []byte(message)})
	t.markFailed(offset, message)
	t.noteAnswer(offset)
}

// FailUnanswered fails those of some offsets that have no answer.
func (t *Tracker) FailUnanswered(offsets []sharding.Run, message string) {
	for offset := range All(t.unanswered(offsets)) {
		t.Fail(offset, message)
	}
}

// HasFailed reports whether a record has failed.
func (t *Tracker) HasFailed(offset uint64) bool {
	return len(t.notFailed([]sharding.Run{{First: offset, Count: 1}})) == 0
}

// Flush writes all answers to the write-ahead file with one system call. After an error they are still reported.
func (t *Tracker) Flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.flush()
}

// ReportAll reports which records are done and which have failed, for a task that is Whole and succeeds.
func (t *Tracker) ReportAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reportsAll = true
	all := sharding.NewSet(sharding.Run{Count: t.Len()})
	all.Subtract(sharding.NewSet(t.task.HeldBack...))
	t.unreported = slices.AppendSeq(t.unreported[:0], all.Ranges())
	t.unwritten = append(t.unwritten[:0], t.unreported...)
}

// Close reports the last answers. It returns the path of the write-ahead file, which the caller removes
// when the reports are safe; empty: there is none.
func (t *Tracker) Close() (path string) {
	t.AwaitOutputs()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
	}
	t.sendReport()
	t.closed = true
	if t.log.close(); t.log.file == nil {
		return ""
	}
	return t.log.path
}

// recordAnswer records an entry whose Record is an offset.
func (t *Tracker) recordAnswer(e rows.Entry) {
	if e.Failed {
		t.Fail(e.Record, string(e.Text))
	} else {
		t.Done(e.Record, e.Text)
	}
}

// propose keeps an answer in the write-ahead file until settleProposals.
func (t *Tracker) propose(e rows.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markProposed(e.Record, t.log.size())
	t.scratch = rows.Append(t.scratch[:0], e)
	t.addFrame(frameProposal, t.scratch)
}

// settleProposals records all proposals as answers, or forgets them.
func (t *Tracker) settleProposals(accept bool) (err error) {
	t.mu.Lock()
	none, from := t.proposed == nil, t.proposedFrom
	t.proposed = nil
	t.mu.Unlock()
	if none {
		return nil
	}
	if accept {
		_, err = readFrames(t.framesFrom(from), func(kind frameKind, payload []byte, _ int64) {
			if kind != frameProposal {
				return
			}
			if e, _, err := rows.Cut(payload); err == nil && e.Record < t.Len() {
				t.recordAnswer(e)
			}
		})
	}
	t.writeFrame(frameSettled, nil, true)
	return err
}

// unanswered returns those of some offsets that have neither an answer nor a proposal.
func (t *Tracker) unanswered(offsets []sharding.Run) []sharding.Run {
	t.AwaitOutputs()
	t.mu.Lock()
	defer t.mu.Unlock()
	return filter(offsets, func(i uint64) bool {
		return !t.done.has(i) && !t.failed.has(i) && (t.proposed == nil || !t.proposed.has(i))
	})
}

// notFailed returns those of some offsets that have not failed.
func (t *Tracker) notFailed(offsets []sharding.Run) []sharding.Run {
	t.AwaitOutputs()
	t.mu.Lock()
	defer t.mu.Unlock()
	return filter(offsets, func(i uint64) bool { return !t.failed.has(i) })
}

// writeFrame adds a frame after all answers so far, and returns the position after it. With flush it is written.
func (t *Tracker) writeFrame(kind frameKind, payload []byte, flush bool) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.frameAnswers()
	if t.addFrame(kind, payload); flush {
		_ = t.log.flush() // the buffer keeps what cannot be written
	}
	return t.log.size()
}

// framesFrom returns the frames of the write-ahead file from a position on.
func (t *Tracker) framesFrom(position int64) io.Reader {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.log.snapshot(position)
}

// The methods below are called under mu.

func (t *Tracker) markProposed(offset uint64, position int64) {
	if t.proposed == nil {
		t.proposed, t.proposedFrom = newBitSet(t.Len()), position
	}
	t.proposed.add(offset)
}

// replay notes what a report in the write-ahead file says.
func (t *Tracker) replay(r *volleyv1.RecordReport) {
	offsetsOf := func(packed []uint64) []sharding.Run {
		set, err := sharding.ParsePacked(packed)
		if err != nil {
			return nil
		}
		set.Intersect(sharding.NewSet(sharding.Run{Count: t.Len()}))
		return slices.Collect(set.Ranges())
	}
	for offset := range All(offsetsOf(r.GetDone())) {
		t.markDone(offset)
	}
	if len(r.GetFailed()) == 0 {
		return
	}
	messages := make(map[uint64]string)
	for rest := r.GetRows(); len(rest) > 0; {
		var e rows.Entry
		if e, rest, _ = rows.Cut(rest); e.Failed { // an error ends the loop
			messages[e.Record] = string(e.Text)
		}
	}
	for offset := range All(offsetsOf(r.GetFailed())) {
		t.markFailed(offset, messages[t.Record(offset)])
	}
}

func (t *Tracker) markDone(offset uint64) {
	if t.failed.has(offset) {
		t.failed.remove(offset)
		t.numFailed--
		t.failures = slices.DeleteFunc(t.failures, func(f Failure) bool { return f.Offset == offset })
	}
	if !t.done.has(offset) {
		t.done.add(offset)
		t.numDone++
	}
}

func (t *Tracker) markFailed(offset uint64, message string) {
	if t.done.has(offset) || t.failed.has(offset) {
		return
	}
	t.failed.add(offset)
	t.numFailed++
	if len(t.failures) < maxNamed || t.task.Fused {
		t.failures = append(t.failures, Failure{offset, message})
	}
}

// noteAnswer adds an offset to the next report.
func (t *Tracker) noteAnswer(offset uint64) {
	t.unreported, t.unwritten = appendNumber(t.unreported, offset), appendNumber(t.unwritten, offset)
	t.scheduleReport()
}

// scheduleReport sends a full report at once, and any other after reportDelay.
func (t *Tracker) scheduleReport() {
	switch {
	case len(t.rows) >= reportBytes || len(t.unreported) >= reportRuns:
		t.sendReport()
	case t.timerSet:
	case t.timer == nil:
		t.timer, t.timerSet = time.AfterFunc(reportDelay, t.sendLate), true
	default:
		t.timer.Reset(reportDelay)
		t.timerSet = true
	}
}

// sendLate is the function of the timer, and takes mu.
func (t *Tracker) sendLate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timerSet = false
	t.sendReport()
}

func (t *Tracker) sendReport() {
	if len(t.unreported) == 0 || t.closed {
		return
	}
	_ = t.flush() // the file is only for the case that this process is killed
	r := t.newReport(t.unreported, t.rows)
	t.unreported, t.rows, t.rowsWritten, t.lastRows = t.unreported[:0], nil, 0, len(t.rows)
	if len(r.GetDone())+len(r.GetFailed())+len(r.GetRows()) > 0 {
		t.report(r)
	}
}

func (t *Tracker) flush() error {
	if t.task.EndsWithAnswer {
		return nil
	}
	t.frameAnswers()
	return t.log.flush()
}

// frameAnswers adds the new answers to the write-ahead file's buffer.
func (t *Tracker) frameAnswers() {
	if len(t.unwritten) == 0 {
		return
	}
	// The message has no string, so it cannot be invalid.
	t.scratch, _ = proto.MarshalOptions{}.MarshalAppend(t.scratch[:0], t.newReport(t.unwritten, t.rows[t.rowsWritten:]))
	t.addFrame(frameReport, t.scratch)
	t.unwritten, t.rowsWritten = t.unwritten[:0], len(t.rows)
}

// addFrame adds a frame to the write-ahead file, after the description of the task.
func (t *Tracker) addFrame(kind frameKind, payload []byte) {
	if t.log.size() == 0 {
		head, _ := json.Marshal(t.task) //nolint:errchkjson // numbers and lists of them
		t.log.add(frameTask, head)
	}
	t.log.add(kind, payload)
}

// newReport returns the report about some offsets, with their entries.
func (t *Tracker) newReport(offsets []sharding.Run, entries []byte) *volleyv1.RecordReport {
	r := &volleyv1.RecordReport{Index: t.task.Index, Rows: entries}
	if t.task.Fused {
		r.Tasks = t.Len()
	}
	if t.task.Whole && !t.reportsAll {
		return r
	}
	done := offsets
	if t.numFailed > 0 || t.reportsAll { // otherwise all that is answered is done
		done = filter(offsets, t.done.has)
	}
	r.Done = sharding.NewSet(done...).AppendPacked(nil)
	if t.numFailed > 0 {
		r.Failed = sharding.NewSet(filter(offsets, t.failed.has)...).AppendPacked(nil)
	}
	return r
}
