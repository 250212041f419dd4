// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// maxAsks limits how often a program may ask ahead.
const maxAsks = 1 << 16

var endLine = []byte(`{"end":true}` + "\n")

// ask is a "next" that is not answered yet.
type ask struct {
	conn *Conn
	n    uint64
}

// Status is what a process has done so far.
type Status struct {
	// Ended: the queue is complete, or has an error.
	Ended bool
	// Wrong is the first wrong line of the program. It gets no more records, and must be stopped.
	Wrong error
	// HasAsked and HasAnswered say whether it ever did.
	HasAsked, HasAnswered bool
	// InDoubt: a line of the program may have been no row. Only the end of the process can tell.
	InDoubt bool
	// Unconfirmed is InDoubt, or that its only line so far has nothing to be compared with.
	Unconfirmed bool
	// RepeatsID: its last line had the identifier of its record, which the record before did not have.
	RepeatsID bool
	// Holds is how many records it has not answered.
	Holds int
	// Since is when the worker began to wait for it: for an answer, or else for it to ask.
	Since time.Time
	// Idle: it has asked on the socket before, but holds no records and does not ask for those that are left.
	Idle bool
	// MidLineSince is since when the worker waits for the rest of a line on the socket; zero: it does not.
	MidLineSince time.Time
}

// Session is the worker's side of the protocol with one process. It is safe for concurrent use.
type Session struct {
	// Clock is that of Status.Since; nil: real time. It is set before the first call.
	Clock *clock.Pausable

	changed chan struct{}

	mu                    sync.Mutex
	wake                  sync.Cond // for the goroutine that feeds a program on its standard input
	queue                 *Queue    // nil: between tasks
	asks                  []ask
	midLine               map[*Conn]time.Time // since when each waits for the rest of a line
	usesSocket            bool                // it has asked there
	unsent                []*Conn             // with lines that dispatch has to send
	wrong                 error
	halted, ended         bool
	hasAsked, hasAnswered bool
	since                 time.Time
	progressed            bool   // since is out of date
	lineID                uint64 // of the last record on the program's standard input
	order                 lineOrder
	repeatsID             bool // see Status
}

// NewSession returns the session of a process that is about to start.
func NewSession() *Session {
	s := &Session{changed: make(chan struct{}, 1), midLine: map[*Conn]time.Time{}}
	s.wake.L, s.order.known = &s.mu, new(RowShapes)
	return s
}

// ShareShapes is called before OpenPipes, with what other processes of the program have shown.
func (s *Session) ShareShapes(known *RowShapes) { s.order.known = known }

// Changed gets a value when Status may have changed in a way that needs action.
func (s *Session) Changed() <-chan struct{} { return s.changed }

// Begin hands out the records of q, at once if the program has asked.
func (s *Session) Begin(q *Queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue, s.progressed = q, true
	s.dispatch()
}

// Finish gives the queue back to the caller, with its rows flushed. After ErrExtraLine those that were in
// doubt are dropped, and the queue cannot be used again.
func (s *Session) Finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue.endWithholding(!errors.Is(s.wrong, ErrExtraLine))
	if s.ended && s.wrong == nil && s.queue.ids.holds == 0 {
		s.order.confirmShapes() // as many lines as records
	}
	s.queue.flush()
	s.queue = nil
}

// DropDoubtful forgets the rows that are unconfirmed, before the Finish of a task that ends unfinished.
func (s *Session) DropDoubtful() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.order.isUnconfirmed() {
		s.queue.endWithholding(false)
		s.order.novel = nil
	}
}

// Status may block while a record is fetched.
func (s *Session) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Status{Wrong: s.wrong, HasAsked: s.hasAsked, HasAnswered: s.hasAnswered, Since: s.since, InDoubt: s.order.inDoubt()}
	if q := s.queue; q != nil {
		st.Ended, st.Holds = q.IsComplete() || q.err != nil, q.ids.holds
		st.Idle = s.usesSocket && !st.Ended && st.Holds == 0 && len(s.asks) == 0
	}
	for _, since := range s.midLine {
		if st.MidLineSince.IsZero() || since.Before(st.MidLineSince) {
			st.MidLineSince = since
		}
	}
	st.Unconfirmed, st.RepeatsID = s.order.isUnconfirmed(), s.repeatsID
	st.InDoubt = st.InDoubt || st.Ended && st.Unconfirmed // no second line will come
	return st
}

// Halt stops handing out records, to a process that is being stopped. Its answers still count.
func (s *Session) Halt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.halted = true
}

// End tells the program that no more records will come.
func (s *Session) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.dispatch()
}

// Accept returns the connection to use in place of one that the program has opened.
func (s *Session) Accept(conn net.Conn) *Conn { return newConn(s, conn) }

// serveRequest applies a request. Its rows are flushed, and it is answered, by the next dispatch.
func (s *Session) serveRequest(c *Conn, r *request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.acceptAnswers(r); err != nil {
		s.rejectLocked(c, err)
		return
	}
	switch {
	case r.next == 0:
	case len(s.asks) == maxAsks:
		s.rejectLocked(c, fmt.Errorf(`"next" was sent %d times without waiting for "records"`, maxAsks))
	default:
		if !s.hasAsked {
			s.hasAsked = true
			s.notify() // the timeout for records begins
		}
		s.asks, s.usesSocket = append(s.asks, ask{c, r.next}), true
	}
}

// acceptAnswers is called under mu.
func (s *Session) acceptAnswers(r *request) error {
	if r.hasRows {
		if s.queue == nil {
			return errNoBatch(r.first)
		}
		if err := s.queue.checkBatch(r.first, r.rows); err != nil {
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
	return nil
}

// acceptAnswer is called under mu.
func (s *Session) acceptAnswer(a *answer) error {
	if s.queue == nil {
		return errNotHeld(a.id)
	}
	err := s.queue.acceptAnswer(a)
	if err == nil {
		s.hasAsked, s.hasAnswered, s.progressed = true, true, true
	}
	return err
}

// reject notes a wrong line, and tells the program on c, which may be nil.
func (s *Session) reject(c *Conn, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rejectLocked(c, err)
}

func (s *Session) rejectLocked(c *Conn, err error) {
	if c != nil {
		if line, err := json.Marshal(map[string]string{"error": err.Error()}); err == nil {
			_, _ = c.Write(append(line, '\n')) // the program may be gone
		}
	}
	if s.wrong == nil {
		s.wrong = err
	}
	s.notify()
}

func (s *Session) notify() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// catchUp is called when all lines that have arrived on a connection are served. So the lines of a program
// that asks ahead share their system calls.
func (s *Session) catchUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatch()
}

// setMidLine notes whether c waits for the rest of a line.
func (s *Session) setMidLine(c *Conn, waits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if waits {
		s.midLine[c] = time.Now()
	} else {
		delete(s.midLine, c)
	}
}

// dropAsks drops the asks of a connection that is closed.
func (s *Session) dropAsks(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asks = slices.DeleteFunc(s.asks, func(a ask) bool { return a.conn == c })
	s.dispatch()
}

// mayHandOut is called under mu.
func (s *Session) mayHandOut() bool { return s.queue != nil && !s.halted && !s.ended && s.wrong == nil }

// handOut gives the program up to n records. Called under mu.
func (s *Session) handOut(n uint64) (items []item, firstID uint64) {
	// While the program holds records, only an answer shows that it is alive.
	waits := s.queue.ids.holds > 0
	items, firstID = s.queue.handOut(n)
	s.progressed = s.progressed || !waits && len(items) > 0
	return items, firstID
}

// dispatch flushes the rows, and then answers as many asks as it can. Called under mu.
func (s *Session) dispatch() {
	q := s.queue
	if q != nil {
		q.flush()
	}
	answered := s.answerAsks()
	for _, c := range s.unsent {
		_, _ = c.Write(c.batch) // the end of the process is noticed elsewhere
		c.batch = c.batch[:0]
	}
	s.unsent = s.unsent[:0]
	if answered > 0 && s.mayHandOut() {
		q.readAhead(answered) // while the program works
	}
	s.noteProgress()
	s.wake.Signal()
}

// noteProgress is called under mu after the queue has changed.
func (s *Session) noteProgress() {
	if q := s.queue; q != nil && q.hasFetched {
		q.hasFetched, s.progressed = false, true
	}
	if s.progressed {
		s.since, s.progressed = s.Clock.Now(), false
	}
	if q := s.queue; q != nil && (q.IsComplete() || q.err != nil) {
		s.notify()
	}
}

// answerAsks adds the answers to the batches of their connections. It returns for how many records the last
// answered ask was.
func (s *Session) answerAsks() (last uint64) {
	answered := 0
	for _, a := range s.asks {
		c := a.conn
		was := len(c.batch)
		if s.ended {
			c.batch = append(c.batch, endLine...)
		} else if s.mayHandOut() && was < maxBatchBytes && !c.isBehind() {
			if items, firstID := s.handOut(a.n); len(items) > 0 {
				c.batch, last = s.queue.appendItems(c.batch, items, firstID), a.n
			}
		}
		if len(c.batch) == was {
			break
		}
		if answered++; was == 0 {
			s.unsent = append(s.unsent, c)
		}
	}
	s.asks = slices.Delete(s.asks, 0, answered)
	return last
}

// awaitRecord blocks until the program holds no record and there is one for it, and appends that as a line. ok
// is false after End.
func (s *Session) awaitRecord(dst []byte) (_ []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; !s.ended; s.wake.Wait() {
		if !s.mayHandOut() || s.queue.ids.holds > 0 {
			continue
		}
		q := s.queue
		items, id := s.handOut(1)
		s.noteProgress()
		if len(items) == 1 {
			s.lineID = id
			record := q.text[items[0].start+1 : items[0].end]
			s.order.expectRowFor(record)
			return append(append(dst, record...), '\n'), true
		}
	}
	return dst, false
}

// noteReading records that the program has begun to read its standard input.
func (s *Session) noteReading() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasAsked {
		s.hasAsked, s.since = true, s.Clock.Now()
		s.notify()
	}
}

// serveRow takes a row for the record of the last awaitRecord.
func (s *Session) serveRow(a *answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wrong == nil {
		if err := s.acceptRow(a); err != nil {
			s.rejectLocked(nil, err)
		}
	}
	s.dispatch()
}

// acceptRow is called under mu.
func (s *Session) acceptRow(a *answer) error {
	q := s.queue
	if q == nil || q.ids.holds == 0 {
		return ErrExtraLine
	}
	proven, err := s.order.check(a)
	if err != nil {
		return err
	}
	s.repeatsID = proven
	if proven || len(s.order.novel) == 0 {
		q.endWithholding(true)
	}
	if len(s.order.novel) > 0 {
		q.withhold()
	}
	a.id = s.lineID
	return s.acceptAnswer(a)
}
