// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// This file has what a session does with the program's word on records. All is called under Session.mu.

// acceptAnswers applies all of a request but its ask.
func (s *Session) acceptAnswers(c *Conn, r *request) error {
	s.times.add(r.times)
	if r.hasRows {
		if err := s.checkBatch(r.first, r.rows); err != nil {
			return err
		}
	}
	for i := range r.rows {
		r.rows[i].id = r.first + uint64(i)
		if err := s.acceptAnswer(&r.rows[i]); err != nil {
			return err
		}
	}
	for i := range r.answers {
		if err := s.acceptAnswer(&r.answers[i]); err != nil {
			return err
		}
	}
	if len(r.computed) > 0 {
		s.acceptWarning(r.computed[0], r.warning)
		if err := s.acceptComputed(c, r.computed); err != nil {
			return err
		}
	}
	if r.split != nil {
		if err := s.splitBatch(*r.split.First, (&answer{failure: r.split.Error}).message()); err != nil {
			return err
		}
	}
	if r.part != nil {
		return s.acceptPart(r.part)
	}
	return nil
}

// acceptWarning gives a warning, if there is one, to the tasks of some records that the program holds.
func (s *Session) acceptWarning(ids sharding.Run, warning string) {
	const maxWarningBytes = 500
	if warning == "" || s.ids.checkOpen(ids) != nil { // acceptComputed reports that
		return
	}
	for p := range s.ids.spans(s.ids.held, ids) {
		if p.queue.session == s {
			p.queue.warning = cmp.Or(p.queue.warning, finding.ProgramWarning.New("", text.Clip(warning, maxWarningBytes)))
		}
	}
}

// checkBatch returns an error unless a batch begins with the id first, and has a record for each row. Rows are matched
// by their order, so with one too few, too many or out of place, none of them can be trusted.
func (s *Session) checkBatch(first uint64, rows []answer) error {
	switch records := s.ids.batchSize(first); records {
	case 0:
		return errNoBatch(first)
	case len(rows):
		return s.batchOrder.check(first, rows)
	default:
		return fmt.Errorf(`"rows" has %d for a batch of %d: give each record a row, null or {"error": "why"}`, len(rows), records)
	}
}

// acceptAnswer records a row or a failure.
func (s *Session) acceptAnswer(a *answer) error {
	if s.StagePart != nil && a.row != nil && a.failure == nil {
		return s.failQueues(errRowInsteadOfPart)
	}
	q, offset := s.ids.release(a.id)
	if q == nil {
		return errNotHeld(a.id)
	}
	if len(s.batchOrder.held) > 0 && s.ids.has(s.ids.batchStarts, a.id) {
		s.batchOrder.forget(a.id)
	}
	s.noteAnswer()
	if q.session != s {
		return nil
	}
	record := idRun{a.id, offset, q}
	if a.failure != nil && !q.errorColumn.isPassedOn(offset, a) {
		s.failRecord(record, a.message())
	} else {
		s.countAnswered(q, 1)
		q.recordRow(offset, a)
		s.noteSuccess(span{record, 1})
	}
	q.errorColumn.forget(offset)
	return nil
}

// noteAnswer notes a sign of life: the program has let go of some record.
func (s *Session) noteAnswer() {
	s.hasAsked, s.hasAnswered, s.progressed = true, true, true
	s.hasSuspect = s.hasSuspect && s.ids.holds > 0
}

// failRecord records that the program has failed on a record of an open queue. Its id is released.
func (s *Session) failRecord(record idRun, message string) {
	s.judge.weighFailure(doubt{record, message})
	record.queue.noteSurvival()
}

// noteSuccess notes that the program has given a row for records of an open queue, or has computed them.
func (s *Session) noteSuccess(records span) {
	s.judge.weighSuccess(records.id + records.count - 1)
	q := records.queue
	if !q.hasWorked && q.Worked != nil {
		q.Worked.Store(true)
	}
	q.hasWorked = true
	q.noteSurvival()
}

// countAnswered notes that q's Records are told the outcome of n records.
func (s *Session) countAnswered(q *Queue, n uint64) {
	q.left, q.dirty = q.left-n, true
	s.touch(q)
}

// splitBatch takes back what the program holds of a batch that has raised an error, to hand it out in halves. A
// batch of one record fails.
func (s *Session) splitBatch(first uint64, message string) error {
	size := uint64(s.ids.batchSize(first))
	held := slices.Collect(s.ids.spans(s.ids.held, sharding.Run{First: first, Count: size}))
	if len(held) == 0 {
		return errNoBatch(first)
	}
	s.batchOrder.forget(first)
	var records uint64
	for _, p := range held {
		s.ids.releaseHeld(p.id, p.count)
		records += p.count
	}
	s.noteAnswer()
	if size == 1 && held[0].queue.session == s {
		s.failRecord(held[0].idRun, message)
		return nil
	}
	isSpared := s.SpareHalves.judgeSpans(held, message)
	if isSpared || s.judge.isHopeless(held[0].queue) {
		s.judge.failWholeBatch(held, message)
		return nil
	}
	s.judge.streak.extend(first, message, true)
	var halves [2][]*supply
	room := [2]uint64{records - records/2, records / 2}
	for _, p := range held {
		for i := range halves {
			n := min(p.count, room[i])
			if n > 0 && p.queue.session == s {
				half := &supply{queue: p.queue}
				half.todo.push(sharding.Run{First: p.offset, Count: n})
				halves[i] = append(halves[i], half)
			}
			p.offset, p.count, room[i] = p.offset+n, p.count-n, room[i]-n
		}
	}
	s.halves = append(s.halves, halves[1], halves[0])
	return nil
}

func errNoBatch(first uint64) error {
	return fmt.Errorf(`the program holds no batch whose "first" is %d: repeat the number that came with "records"`, first)
}

func errNotHeld(id uint64) error {
	return fmt.Errorf(`the program does not hold a record with the id %d: answer each once; the ids of a batch count from its "first"`, id)
}
