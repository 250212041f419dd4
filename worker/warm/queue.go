// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"fmt"
	"sync/atomic"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// A program is broken when this many records in a row have crashed it, each by itself: brokenAfter if
	// it has never done a record, and brokenLaterAfter otherwise.
	brokenAfter      = 4
	brokenLaterAfter = 50
	// Bad records may be neighbours, so this many of those are taken from elsewhere: the last record that is
	// left, and then the one in the middle.
	distantRecords = 2
	// A program is also broken when it has lost this many open parts in a row, and no record was to blame.
	maxLostParts = 6
)

// Records are the records of one task, by their offsets. The calls never overlap, but see Queue.Fetches.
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

// Pieces describes records that a program can read by itself.
type Pieces interface {
	// AppendPieces appends JSON objects, with commas between them. It does not block.
	AppendPieces(dst []byte, offsets sharding.Run) ([]byte, error)
}

// PartRecords are the Records of a task whose program writes its rows to parts.
type PartRecords interface {
	// Release says that the program has read these records for the last time, unless it crashes.
	Release(offsets sharding.Run)
	// Refetch fetches released records all at once, before AppendRecord is called for each. It may block.
	Refetch(offsets []sharding.Run)
	// DoneInPart says that each record has first.Rows rows in a staged part, from first.FirstRow on.
	DoneInPart(offsets sharding.Run, first rows.Receipt)
}

// NamedFiles describes records whose cells name files.
type NamedFiles interface {
	// AppendWithFiles is Records.AppendRecord for an ask for "references". The cells stay as they are written, and the
	// member "__files__" has their paths. Without withFields, that is the only member.
	AppendWithFiles(dst []byte, offset uint64, withFields bool) ([]byte, error)
}

// recordsWithFiles are Records for an ask for "references".
type recordsWithFiles struct {
	Records
	files      NamedFiles
	withFields bool
}

func (r recordsWithFiles) AppendRecord(dst []byte, offset uint64) ([]byte, error) {
	return r.files.AppendWithFiles(dst, offset, r.withFields)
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

// Queue has the records of a task that are not answered. From Session.Begin until Finish or TakeEnded it
// belongs to the session. The queues of a session are of one job.
//
// When a process ends, the records that it held are suspects. The next process gets them one at a time, so
// that a record which ends that one too is known. A bad record thus costs two starts, whatever the batch.
type Queue struct {
	// Fetches: reading a record may wait for a download. So records are read in the background, one at a time
	// in a session, while other methods of Records may be called. That time does not count against the program.
	Fetches bool
	// LacksErrorColumn: no record has a field "error". To look for one takes a fifth of the time for a record.
	LacksErrorColumn bool
	// Pieces serves asks for "references"; nil: they get the records themselves.
	Pieces Pieces
	// PiecesAreFiles keeps them for asks that have "files" too, since older programs cannot read those.
	PiecesAreFiles bool
	// NamedFiles is nil unless cells name files.
	NamedFiles NamedFiles
	// Parts is nil unless the program writes parts.
	Parts PartRecords
	// Worked is shared by the queues of a job, which run side by side: one has had a record done. It may be nil.
	Worked *atomic.Bool
	// IsRetry and IsLaterRun say that its records may be those which an earlier attempt, or an earlier job, has failed.
	IsRetry, IsLaterRun bool

	records     Records
	errorColumn errorColumn
	nextID      uint64

	suspects supply
	lost     supply // computed by a process that has ended before it closed its part
	fresh    supply
	left     uint64 // records without an answer

	// Of the time in a session.
	session           *Session    // nil: it is in none
	leaving           atomic.Bool // it hands out no more; also read by a fetch
	touched, hasEnded bool        // it is in Session.touched, or has been put into Session.endedQueues

	last      lastProcess
	lostParts int    // in a row, see maxLostParts
	maxOpen   uint64 // how many of lost a part should have at most; 0: all

	hasWorked bool              // the program has done a record, of this task or another
	answers   uint64            // how often the program has dealt with some of its records
	crashes   int               // records in a row that have crashed it
	unproven  []Crash           // not recorded yet, since the program may be at fault
	dirty     bool              // there is something to flush
	warning   *volleyv1.Finding // the first
	err       error             // the task cannot go on
}

// lastProcess is what a process had of a queue at Session.Finish.
type lastProcess struct {
	held, computed runList
	// hadSuspect: it held nothing but one suspect, of this queue or another.
	hadSuspect bool
}

// NewQueue returns a queue of the pending offsets, which are sorted. In a session without other records their
// ids are at least firstID. hasWorked says that the program has done records before.
func NewQueue(records Records, pending []sharding.Run, firstID uint64, hasWorked bool) *Queue {
	q := &Queue{records: records, nextID: firstID, hasWorked: hasWorked}
	for _, p := range q.supplies() {
		p.queue = q
	}
	q.fresh.todo.push(pending...)
	q.left = q.fresh.todo.count
	return q
}

func (q *Queue) supplies() [3]*supply { return [...]*supply{&q.suspects, &q.lost, &q.fresh} }

// NextID returns the first id that the queue has not used so far.
func (q *Queue) NextID() uint64 { return q.nextID }

// IsComplete reports whether every record is done or has failed.
func (q *Queue) IsComplete() bool { return q.left == 0 }

// CrashesInARow returns how many records in a row have crashed the program, and those of them that are not marked as
// failed.
func (q *Queue) CrashesInARow() (inARow int, unproven []Crash) { return q.crashes, q.unproven }

// Finding says what was left out of the rows, that batches were cut, or what the program has warned of; nil: nothing.
func (q *Queue) Finding() *volleyv1.Finding { return q.warning }

// Err returns why the task cannot go on, through no fault of a record.
func (q *Queue) Err() error { return q.err }

// TakeBack takes back the records of a process that has ended. If it held one suspect and blame is set, that
// record fails with the cause. If the program appears to fail for every record, and some have not run, it is
// broken: the last records on which it did are not marked as failed, and the task should end.
// It is broken too if it never gets to close a part, and then Err says so.
func (q *Queue) TakeBack(cause string, blame bool) (broken bool) {
	last := q.last
	q.last = lastProcess{}
	q.lost.todo.pushFront(last.computed)
	if !blame || !last.hadSuspect || last.held.count == 0 {
		q.suspects.todo.pushFront(last.held)
		if last.computed.count == 0 || blame && last.hadSuspect {
			return false
		}
		return q.noteLostPart(last.computed.count, cause)
	}
	q.unproven = append(q.unproven, Crash{last.held.runs[0].First, cause})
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

// noteLostPart counts a part with so many records of the queue. From the second on the next is to be smaller,
// since its size may be what ends the process.
func (q *Queue) noteLostPart(records uint64, cause string) (broken bool) {
	q.lostParts++
	if q.lostParts > 1 {
		q.maxOpen = max(1, records/2)
	}
	if q.lostParts < maxLostParts {
		return false
	}
	q.err = fmt.Errorf("the program ended %d times in a row before it had closed its part: %s", q.lostParts, cause)
	return true
}

// moveToFront makes one of the records that are left the first suspect, by its position among them. The queue
// must be in no session.
func (q *Queue) moveToFront(position uint64) {
	for _, p := range q.supplies() {
		if position < p.todo.count {
			before, record := p.todo.pop(position), p.todo.pop(1)
			p.todo.pushFront(before)
			q.suspects.todo.pushFront(record)
			return
		}
		position -= p.todo.count
	}
}

// noteSurvival notes that the program has dealt with a record without a crash. So earlier crashes were the
// fault of their records.
func (q *Queue) noteSurvival() {
	q.crashes = 0
	q.answers++
	if q.unproven != nil {
		q.recordCrashes()
	}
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

// recordRow passes on the answer of a record that is done.
func (q *Queue) recordRow(offset uint64, a *answer) {
	if q.Parts != nil { // its row is null
		record := sharding.Run{First: offset, Count: 1}
		q.Parts.Release(record)
		q.Parts.DoneInPart(record, rows.Receipt{})
		return
	}
	q.records.Done(offset, a.row)
}
