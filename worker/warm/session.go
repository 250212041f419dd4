// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/sys/clock"
)

// maxAsks limits how often a program may ask ahead.
const maxAsks = 1 << 16

var endLine = []byte(`{"end":true}` + "\n")

// ask is a "next" that is not answered yet.
type ask struct {
	conn       *Conn
	n          uint64
	references bool // the program can read pieces
	values     bool // it wants the records beside those
	files      bool // also those of Queue.PiecesAreFiles
}

// Status is what a process has done so far.
type Status struct {
	// Ended: there are queues, and each is complete or has an error.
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
	// Holds is how many records it has neither answered nor computed.
	Holds int
	// Computed is how many records are in its open part, or in parts that are being staged.
	Computed int
	// WantsMore: an ask waits that only a further queue can fill, or all records are computed. If no queue
	// comes, the caller calls NoMore, and Flush when Holds is 0.
	WantsMore bool
	// Spoilt: it keeps failing records, gets no more and holds none. A new process should try them.
	Spoilt bool
	// Since is when the worker began to wait for it: for an answer, or else for it to ask. Of several queues,
	// only answers count for the one whose record it has held longest.
	Since time.Time
	// Idle: it has asked on the socket before, but holds no records and does not ask for those that are left.
	Idle bool
	// MidLineSince is since when the worker waits for the rest of a line on the socket; zero: it does not.
	MidLineSince time.Time
	Writers      Writers
}

// Writers is what a program has ever said about files that are whole only when it has exited.
type Writers struct {
	// LeftOpen: it has answered while it had a file open for writing.
	LeftOpen bool
	// WritesLater: it has a thread or an exit handler that may also change a file which is closed now.
	WritesLater bool
}

// news is what of a Status makes Changed fire when it becomes true.
type news struct{ wantsMore, allComputed, noneComputed, onlyDoubts bool }

// Session is the worker's side of the protocol with one process. It is safe for concurrent use. Its exported fields
// are set before the first call.
type Session struct {
	// Clock is that of Status.Since; nil: real time.
	Clock *clock.Pausable
	// Draws: a batch may have records of several queues, and one that would be short waits for Begin or NoMore.
	Draws bool
	// Replacements has failures in a row kept in doubt, see Status.Spoilt and SettleFailures; nil: each counts at once.
	Replacements *Replacements
	// StagePart makes a closed part with so many rows durable, and returns its Part and Digest. Calls may overlap. It
	// is set if, and only if, the queues have Parts.
	StagePart func(ctx context.Context, path string, numRows uint64) (rows.Receipt, error)
	// SpareNewProcess and SpareHalves may leave failed records out of the search for a bad one. Either may be nil.
	SpareNewProcess, SpareHalves Sparer

	changed      chan struct{}
	stagingTurns chan struct{} // has a value for each running StagePart

	mu   sync.Mutex
	wake sync.Cond // after each dispatch

	// Thousands of queues may wait for one part, so the work for a line never depends on their number.
	queues      map[*Queue]struct{}
	newest      *Queue   // the only one of a program that reads its standard input; nil: it has left
	touched     []*Queue // since the last flushTouched
	endedQueues []*Queue
	noMore      bool // see NoMore

	// What is to be handed out, in the order of the queues.
	suspects, lost, fresh []*supply
	halves                [][]*supply // of batches that were split; the last is next
	fetching              *Queue      // whose records are being read in the background; nil: none
	shortage              shortage    // of the first ask
	items                 []item      // scratch of handOut

	writers     Writers
	judge       failureJudge
	longestWait longestWait

	ids        idList
	rounds     rounds
	batchOrder batchOrder
	hasSuspect bool // the program holds one suspect, and gets nothing else

	computing  []*Conn // have sent "computed" since their last "flush"
	wantsPart  bool    // the program gets no new records until it has closed its part
	staging    []*stagingPart
	numStaging int // records in staging
	times      StageTimes

	told      news
	isDelayed bool // the program waits for the worker, so its time stands still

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
	s := &Session{
		changed: make(chan struct{}, 1), stagingTurns: make(chan struct{}, maxStaging),
		queues: map[*Queue]struct{}{}, midLine: map[*Conn]time.Time{}, rounds: rounds{},
	}
	s.wake.L, s.order.known = &s.mu, new(RowShapes)
	s.judge.session = s
	return s
}

// ShareShapes is called before OpenPipes, with what other processes of the program have shown.
func (s *Session) ShareShapes(known *RowShapes) { s.order.known = known }

// Changed gets a value when Status may have changed in a way that needs action.
func (s *Session) Changed() <-chan struct{} { return s.changed }

// TakeStageTimes returns the sum of the program's "times" since the last call.
func (s *Session) TakeStageTimes() StageTimes {
	s.mu.Lock()
	defer s.mu.Unlock()
	times := s.times
	s.times = StageTimes{}
	return times
}

// DropDoubtful forgets the rows that are unconfirmed, before the Finish of a task that ends unfinished.
func (s *Session) DropDoubtful() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.order.isUnconfirmed() && s.newest != nil {
		s.newest.endWithholding(false)
		s.order.novel = nil
	}
}

// Status returns what the process has done so far.
func (s *Session) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushTouched()
	st := Status{Wrong: s.wrong, HasAsked: s.hasAsked, HasAnswered: s.hasAnswered, Since: s.since, InDoubt: s.order.inDoubt()}
	st.Holds, st.Computed, st.WantsMore = s.ids.holds, s.ids.numComputed+s.numStaging, s.wantsMore()
	if len(s.queues) > 0 {
		st.Ended = len(s.endedQueues) == len(s.queues)
		st.Idle = s.usesSocket && !st.Ended && st.Holds+st.Computed == 0 && len(s.asks) == 0
	}
	st.Writers = s.writers
	st.Spoilt = st.Holds == 0 && s.judge.seemsSpoilt()
	if st.Holds > 0 && len(s.queues) > 1 {
		st.Since = s.longestWait.update(&s.ids, s.since)
	}
	if s.isDelayed {
		st.Since = s.Clock.Now()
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

// SettleFailures decides on the failures that are in doubt, if the program has no record left that could: either they
// count, or Status.Spoilt is set.
func (s *Session) SettleFailures() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, why := s.nextSupplies(); len(s.judge.streak.doubts) == 0 || s.ids.holds > 0 || why != lacksRecords {
		return
	}
	if s.judge.isWorthANewProcess() {
		s.judge.countSparedDoubts()
	} else {
		s.judge.countDoubtsBefore(s.ids.next)
	}
	s.judge.streak.isSpoilt = len(s.judge.streak.doubts) > 0
	s.dispatch()
}

// IsUnfitForRetry reports whether a retry should get a new process, since this one has done nothing after its last failure.
func (s *Session) IsUnfitForRetry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.judge.streak.hasBegun() && (s.Replacements == nil || s.Replacements.retriesInVain < maxInVain)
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

// ListHeld returns the records that the program works on.
func (s *Session) ListHeld() []Held {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rounds.listHeld(&s.ids)
}

// Accept returns the connection to use in place of one that the program has opened.
func (s *Session) Accept(conn net.Conn) *Conn { return newConn(s, conn) }

// serveRequest applies a request. Its rows are flushed, and it is answered, by the next dispatch.
func (s *Session) serveRequest(c *Conn, r *request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writers.LeftOpen = s.writers.LeftOpen || r.writers.LeftOpen
	s.writers.WritesLater = s.writers.WritesLater || r.writers.WritesLater
	if err := s.acceptAnswers(c, r); err != nil {
		s.rejectLocked(c, err)
		return
	}
	if r.again != nil {
		s.serveAgain(c, r)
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
		s.judge.largestAsk = max(s.judge.largestAsk, r.next)
		s.asks = append(s.asks, ask{c, r.next, r.references, r.values, r.files})
		s.usesSocket = true
	}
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
	s.computing = slices.DeleteFunc(s.computing, func(other *Conn) bool { return other == c })
	s.dispatch()
}

// mayHandOut is called under mu.
func (s *Session) mayHandOut() bool {
	return !s.halted && !s.ended && s.wrong == nil && !s.judge.seemsSpoilt()
}

// wantsMore is called under mu.
func (s *Session) wantsMore() bool {
	return s.shortage == lacksRecords && s.usesSocket && s.mayHandOut()
}

// dispatch flushes the rows, and then answers as many asks as it can. Called under mu.
func (s *Session) dispatch() {
	s.flushTouched()
	s.shortage = noShortage
	last := s.answerAsks()
	if s.ids.holds == 0 && s.ids.numComputed > 0 {
		if len(s.asks) == 0 {
			_, s.shortage = s.nextSupplies()
		}
		if s.ended || s.shortage == waitsForProgram {
			s.requestPart()
		}
	}
	for _, c := range s.unsent {
		_, _ = c.Write(c.batch) // the end of the process is noticed elsewhere
		c.batch = c.batch[:0]
	}
	s.unsent = s.unsent[:0]
	if last.n > 0 && len(s.fresh) > 0 {
		s.gather(s.fresh, last) // while the program works
	}
	s.noteProgress()
	s.wake.Broadcast()
}

// noteProgress is called under mu after the queues have changed.
func (s *Session) noteProgress() {
	s.flushTouched()
	if s.isDelayed {
		s.progressed, s.longestWait.since = true, time.Time{}
	}
	s.isDelayed = s.shortage == waitsForWorker || s.ids.holds == 0 && len(s.staging) > 0
	if s.progressed {
		s.since, s.progressed = s.Clock.Now(), false
	}
	was := s.told
	s.told = news{s.wantsMore(), s.ids.holds == 0 && len(s.computing) > 0, s.ids.numComputed+s.numStaging == 0, s.ids.holds == 0 && len(s.judge.streak.doubts) > 0}
	if s.told.wantsMore && !was.wantsMore || s.told.allComputed && !was.allComputed || s.told.noneComputed && !was.noneComputed ||
		s.told.onlyDoubts && !was.onlyDoubts {
		s.notify()
	}
}

// answerAsks adds the answers to the batches of their connections. It returns the last ask that has got records.
func (s *Session) answerAsks() (last ask) {
	answered := 0
	for _, a := range s.asks {
		c := a.conn
		was := len(c.batch)
		if s.ended {
			c.batch = append(c.batch, endLine...)
		} else if s.mayHandOut() && was < maxBatchBytes && !c.isBehind() {
			c.batch = s.appendBatch(c.batch, a)
			if len(c.batch) > was {
				last = a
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
		if !s.mayHandOut() || s.ids.holds > 0 {
			continue
		}
		plan, start := s.planBatch(ask{n: 1}), len(dst)
		if plan.count > 0 {
			s.lineID = s.ids.next
			dst = s.handOut(dst, plan)
		}
		s.noteProgress()
		if plan.count > 0 {
			dst = slices.Delete(dst, start, start+1) // its comma
			s.order.expectRowFor(dst[start:])
			return append(dst, '\n'), true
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
	q := s.newest
	if q == nil || s.ids.holds == 0 {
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

// ReadActivity returns a number that is 0 until the program answers, and changes with each answer. isDelayed says that
// the program waits for the worker.
func (s *Session) ReadActivity() (stamp int64, isDelayed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasAnswered {
		stamp = s.since.UnixMicro()
	}
	return stamp, s.isDelayed
}
