// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/volley-batch/volley/sharding"
)

const (
	// maxBatchBytes ends a batch, however many records were asked for.
	maxBatchBytes = 8 << 20
	// A program is broken when this many records in a row have crashed it, each by itself: brokenAfter if
	// it has never done a record, and brokenLaterAfter otherwise.
	brokenAfter      = 4
	brokenLaterAfter = 50
	// Bad records may be neighbours, so this many of those are taken from elsewhere: the last record that is
	// left, and then the one in the middle.
	distantRecords = 2
)

// Records are the records of one task, by their offsets. The calls never overlap.
type Records interface {
	// AppendRecord appends a record as a JSON object on one line. It may block, to fetch a file. A
	// *RecordError fails the record, and any other error the task.
	AppendRecord(dst []byte, offset uint64) ([]byte, error)
	// Done must copy the row, which may be nil.
	Done(offset uint64, row []byte)
	Fail(offset uint64, message string)
	// Flush makes the calls of Done and Fail so far outlive this process.
	Flush() error
}

// RecordError says why one record cannot be given to the program.
type RecordError struct{ Err error }

func (e *RecordError) Error() string { return e.Err.Error() }

func (e *RecordError) Unwrap() error { return e.Err }

// Crash is a record on which a process ended, also when it had no other.
type Crash struct {
	Offset uint64
	Cause  string
}

// item is a record that is ready to be handed out.
type item struct {
	offset uint64
	// Its text in Queue.text is a comma and the record.
	start, end int
}

// Queue decides which records of a task the program gets next. Between Session.Begin and Session.Finish it
// belongs to the session.
//
// When a process ends, the records that it held are suspects. The next process gets them one at a time, so
// that a record which ends that one too is known. A bad record thus costs two starts, whatever the batch.
type Queue struct {
	// Fetches: reading a record may wait for a download. Answers are not read meanwhile, so that time does
	// not count against the program.
	Fetches    bool
	hasFetched bool // since the session last looked
	// Worked is shared by the queues of a job, which run side by side: one has had a record done. It may be nil.
	Worked *atomic.Bool

	records     Records
	ids         idList
	order       batchOrder
	errorColumn errorColumn

	todo     []sharding.Run // not read yet
	ready    []item         // read ahead; those from taken on are not handed out
	taken    int
	text     []byte
	suspects []uint64
	alone    bool   // the program holds one suspect, and gets nothing else
	left     uint64 // records without an answer

	hasWorked bool    // the program has done a record, of this task or another
	crashes   int     // records in a row that have crashed it
	unproven  []Crash // not recorded yet, since the program may be at fault
	dirty     bool    // there is something to flush
	warning   string  // about the first row with a number that JSON lacks
	err       error   // the task cannot go on
}

// NewQueue returns a queue of the pending offsets, which are sorted. Their ids begin at firstID. hasWorked
// says that the program has done records before.
func NewQueue(records Records, pending []sharding.Run, firstID uint64, hasWorked bool) *Queue {
	q := &Queue{records: records, todo: slices.Clone(pending), ids: idList{first: firstID, next: firstID}, hasWorked: hasWorked}
	for _, run := range pending {
		q.left += run.Count
	}
	return q
}

// NextID returns the first id that the queue has not used so far.
func (q *Queue) NextID() uint64 { return q.ids.next }

// IsComplete reports whether every record is done or has failed.
func (q *Queue) IsComplete() bool { return q.left == 0 }

// CrashesInARow returns how many records in a row have crashed the program, and those of them that are not marked as
// failed.
func (q *Queue) CrashesInARow() (inARow int, unproven []Crash) { return q.crashes, q.unproven }

// Warning says what was left out of the rows; empty: nothing.
func (q *Queue) Warning() string { return q.warning }

// Err returns why records cannot be read.
func (q *Queue) Err() error { return q.err }

// TakeBack takes back the records of a process that has ended. If it held one suspect and blame is set, that
// record fails with the cause. If the program appears to fail for every record, and some have not run, it is
// broken: the last records on which it did are not marked as failed, and the task should end.
func (q *Queue) TakeBack(cause string, blame bool) (broken bool) {
	held := q.ids.heldOffsets()
	blame = blame && q.alone
	q.ids.clear()
	clear(q.order.held)
	q.alone = false
	if !blame {
		q.suspects = append(held, q.suspects...)
		return false
	}
	q.unproven = append(q.unproven, Crash{held[0], cause})
	q.crashes++
	limit := brokenAfter
	if q.hasWorked = q.hasWorked || q.Worked != nil && q.Worked.Load(); q.hasWorked {
		limit = brokenLaterAfter
	}
	if q.crashes >= limit && q.left > 1 {
		return true
	}
	if q.left--; q.hasWorked {
		q.recordCrashes()
	}
	switch {
	case q.left == 0:
	case q.crashes == limit-distantRecords:
		q.moveToFront(q.left - 1)
	case q.crashes > limit-distantRecords:
		q.moveToFront(q.left / 2)
	}
	q.flush()
	return false
}

// moveToFront makes one of the records that are left the first suspect, by its position among them. The program
// must hold none.
func (q *Queue) moveToFront(position uint64) {
	if position < uint64(len(q.suspects)) {
		offset := q.suspects[position]
		q.suspects = slices.Insert(slices.Delete(q.suspects, int(position), int(position)+1), 0, offset)
		return
	}
	// What was read ahead is read again, since the text of a batch can have no gap.
	unread := sharding.NewSet(q.todo...)
	for _, it := range q.ready[q.taken:] {
		unread.Add(it.offset)
	}
	position -= uint64(len(q.suspects))
	for run := range unread.Ranges() {
		if position < run.Count {
			q.suspects = slices.Insert(q.suspects, 0, run.First+position)
			unread.Remove(run.First + position)
			break
		}
		position -= run.Count
	}
	q.todo, q.ready, q.taken, q.text = slices.Collect(unread.Ranges()), q.ready[:0], 0, q.text[:0]
}

func (q *Queue) recordCrashes() {
	for _, c := range q.unproven {
		q.records.Fail(c.Offset, c.Cause)
		q.dirty = true
	}
	q.unproven = nil
}

// withhold keeps further answers from the records, until endWithholding.
func (q *Queue) withhold() {
	if w, ok := q.records.(*withheld); ok && w.bytes < maxWithheldBytes {
		return
	}
	q.endWithholding(true)
	q.records = &withheld{Records: q.records}
}

// endWithholding records the withheld answers if they count, and otherwise drops them.
func (q *Queue) endWithholding(count bool) {
	w, ok := q.records.(*withheld)
	if !ok {
		return
	}
	if q.records = w.Records; count {
		for _, call := range w.calls {
			call()
		}
		q.dirty = true
	}
}

func (q *Queue) flush() {
	if q.left == 0 {
		q.recordCrashes()
	}
	if q.dirty {
		q.dirty = false
		_ = q.records.Flush() // the rows are reported all the same
	}
}

// handOut returns up to n records, and the id of the first. They and their text are valid until the next call
// of it or readAhead.
func (q *Queue) handOut(n uint64) (items []item, firstID uint64) {
	if q.alone || q.err != nil {
		return nil, 0
	}
	for len(q.suspects) > 0 {
		// They come before what was read ahead, and are removed from it at once.
		count, size := len(q.ready), len(q.text)
		offset := q.suspects[0]
		q.suspects = q.suspects[1:]
		if q.readRecord(offset); q.err != nil {
			return nil, 0
		}
		if one := q.ready[count:]; len(one) > 0 {
			q.ready, q.text, q.alone = q.ready[:count], q.text[:size], true
			return one, q.ids.addBatch(one)
		}
	}
	q.readAhead(n)
	if items = q.ready[q.taken:]; len(items) == 0 {
		return nil, 0
	}
	items = items[:min(n, uint64(len(items)))]
	q.taken += len(items)
	firstID = q.ids.addBatch(items)
	q.order.keep(firstID, items, q.text)
	return items, firstID
}

// readAhead reads records until n are ready.
func (q *Queue) readAhead(n uint64) {
	if uint64(len(q.ready)-q.taken) >= n || len(q.todo) == 0 {
		return
	}
	q.dropTaken()
	for uint64(len(q.ready)) < n && len(q.todo) > 0 && len(q.text) < maxBatchBytes && q.err == nil {
		run := &q.todo[0]
		q.readRecord(run.First)
		if run.First, run.Count = run.First+1, run.Count-1; run.Count == 0 {
			q.todo = q.todo[1:]
		}
	}
}

func (q *Queue) dropTaken() {
	if q.taken == 0 {
		return
	}
	shift := q.ready[q.taken-1].end
	q.text = q.text[:copy(q.text, q.text[shift:])]
	q.ready, q.taken = q.ready[:copy(q.ready, q.ready[q.taken:])], 0
	for i := range q.ready {
		it := &q.ready[i]
		it.start, it.end = it.start-shift, it.end-shift
	}
}

// readRecord appends a record to ready, unless it cannot be read.
func (q *Queue) readRecord(offset uint64) {
	text, err := q.records.AppendRecord(append(q.text, ','), offset)
	q.hasFetched = q.Fetches
	if err == nil {
		q.errorColumn.noteRecord(offset, text[len(q.text)+1:])
		q.ready = append(q.ready, item{offset, len(q.text), len(text)})
		q.text = text
	} else if _, ok := errors.AsType[*RecordError](err); ok {
		q.records.Fail(offset, err.Error())
		q.left--
		q.dirty = true
	} else {
		q.err = err
	}
}

// appendItems appends the line that hands out items.
func (q *Queue) appendItems(dst []byte, items []item, firstID uint64) []byte {
	dst = append(strconv.AppendUint(append(dst, `{"first":`...), firstID, 10), `,"records":[`...)
	dst = append(dst, q.text[items[0].start+1:items[len(items)-1].end]...)
	return append(dst, "]}\n"...)
}

// checkBatch returns an error unless a batch begins with the id first, and has a record for each row. Rows are matched
// by their order, so with one too few, too many or out of place, none of them can be trusted.
func (q *Queue) checkBatch(first uint64, rows []answer) error {
	switch records := q.ids.batchSize(first); records {
	case 0:
		return errNoBatch(first)
	case len(rows):
		return q.order.check(first, rows)
	default:
		return fmt.Errorf(`"rows" has %d for a batch of %d: give each record a row, null or {"error": "why"}`, len(rows), records)
	}
}

func errNoBatch(first uint64) error {
	return fmt.Errorf(`the program holds no batch whose "first" is %d: repeat the number that came with "records"`, first)
}

// acceptAnswer records an answer.
func (q *Queue) acceptAnswer(a *answer) error {
	offset, ok := q.ids.release(a.id)
	if !ok {
		return errNotHeld(a.id)
	}
	if len(q.order.held) > 0 && q.ids.has(q.ids.batchStarts, a.id) {
		q.order.forget(a.id)
	}
	q.left--
	q.alone, q.dirty, q.crashes = false, true, 0
	if a.failure != nil && !q.errorColumn.isPassedOn(offset, a) {
		q.records.Fail(offset, a.message())
	} else {
		q.records.Done(offset, a.row)
		if !q.hasWorked && q.Worked != nil {
			q.Worked.Store(true)
		}
		q.hasWorked = true
		if a.nonFinite != nil && q.warning == "" {
			q.warning = `"` + *a.nonFinite + `" is NaN or infinite in a row, and is left out`
		}
	}
	q.errorColumn.forget(offset)
	if q.unproven != nil {
		q.recordCrashes()
	}
	return nil
}

func errNotHeld(id uint64) error {
	return fmt.Errorf(`the program does not hold a record with the id %d: answer each once; the ids of a batch count from its "first"`, id)
}
