// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"errors"
	"slices"
)

// This file has how queues enter and leave a session.

// Begin hands out the records of q after those of the queues that are open, at once if the program has asked.
func (s *Session) Begin(q *Queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids.open() == 0 {
		s.ids.restartAt(q.nextID)
	}
	q.session, q.hasEnded = s, false
	q.leaving.Store(false)
	s.queues[q], s.newest = struct{}{}, q
	for i, list := range s.supplyLists() {
		if p := q.supplies()[i]; p.available() > 0 {
			*list = append(*list, p)
		}
	}
	s.noMore, s.progressed = false, s.progressed || s.ids.holds == 0
	s.told.wantsMore = false // if q is not enough, that is news
	s.touch(q)
	s.dispatch()
}

// supplyLists is in the order of Queue.supplies.
func (s *Session) supplyLists() [3]*[]*supply { return [...]*[]*supply{&s.suspects, &s.lost, &s.fresh} }

// NoMore says that no further queue can be had now. Until the next Begin, an ask gets the records that there are.
func (s *Session) NoMore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noMore = true
	s.dispatch()
}

// TakeEnded gives back the queues that are complete or have an error, with their rows flushed. What the program
// still says about their records is ignored. It blocks while a record of one with an error is being fetched.
func (s *Session) TakeEnded() []*Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushTouched()
	ended := s.endedQueues
	s.endedQueues = nil
	for _, q := range ended {
		s.removeQueue(q)
	}
	return ended
}

// Finish gives all queues back, with their rows flushed. It blocks while a part is staged or a record is fetched. After
// ErrExtraLine the rows that were in doubt are dropped, and the queue cannot be used again.
func (s *Session) Finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	halves := slices.Concat(s.halves...) // a dispatch drops those of leaving queues
	for q := range s.queues {
		q.leaving.Store(true)
	}
	for len(s.staging) > 0 || s.fetching != nil {
		s.wake.Wait()
	}
	if s.ended && s.wrong == nil && s.ids.holds == 0 {
		s.order.confirmShapes() // as many lines as records
	}
	s.returnRecords(s.judge.returnDoubts(halves))
	s.flushTouched()
	s.suspects, s.halves, s.lost, s.fresh, s.endedQueues = nil, nil, nil, nil, nil
	for q := range s.queues {
		q.last.hadSuspect = s.hasSuspect
		s.removeQueue(q)
	}
	s.ids.restartAt(0)
	clear(s.batchOrder.held)
	s.hasSuspect = false
}

// The methods below are called under mu.

// returnRecords gives the queues the records that only the session knows of: some halves, and those with ids.
func (s *Session) returnRecords(halves []*supply) {
	for _, p := range halves {
		if p.queue.session == s {
			p.dropText()
			p.queue.fresh.todo.push(p.todo.runs...)
		}
	}
	for p := range s.ids.spans(s.ids.held, s.ids.all()) {
		if p.queue.session == s {
			p.queue.last.held.push(p.offsets())
		}
	}
	for p := range s.ids.spans(s.ids.computed, s.ids.all()) {
		if p.queue.session == s {
			p.queue.last.computed.push(p.offsets())
		}
	}
}

// removeQueue releases mu while a record of q is being fetched. Its supplies leave the lists when their turn comes.
func (s *Session) removeQueue(q *Queue) {
	q.leaving.Store(true)
	for s.fetching == q {
		s.wake.Wait()
	}
	s.flushTouched()
	q.endWithholding(!errors.Is(s.wrong, ErrExtraLine))
	q.flush()
	for _, p := range q.supplies() {
		p.dropText()
	}
	q.session, q.nextID = nil, s.ids.next
	delete(s.queues, q)
	if s.newest == q {
		s.newest = nil
	}
}

// touch has the next dispatch flush q, and look whether it has ended.
func (s *Session) touch(q *Queue) {
	if !q.touched {
		q.touched, s.touched = true, append(s.touched, q)
	}
}

func (s *Session) flushTouched() {
	for _, q := range s.touched {
		q.touched = false
		q.flush()
		if !q.hasEnded && (q.IsComplete() || q.err != nil) {
			q.hasEnded, s.endedQueues = true, append(s.endedQueues, q)
			s.notify()
		}
	}
	clear(s.touched)
	s.touched = s.touched[:0]
}

// failQueue ends a task, and blames none of its records.
func (s *Session) failQueue(q *Queue, err error) {
	if q.session == s && q.err == nil && !q.IsComplete() {
		q.err = err
		s.touch(q)
	}
}

// failQueues is for a mistake that the program would make with any record. It returns err.
func (s *Session) failQueues(err error) error {
	for q := range s.queues {
		s.failQueue(q, err)
	}
	return err
}
