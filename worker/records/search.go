// SPDX-License-Identifier: Apache-2.0

package records

import (
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// BrokenAfter is how many records must fail alone, while none has succeeded, for the program to count as broken.
const BrokenAfter = 3

// noRow is the error of a record for which a process that succeeded has no row.
const noRow = "the program exited with 0, but reported no row for this record"

// Outcome is what a Search needs to know about a process that has ended.
type Outcome struct {
	Ending
	Summary
	// Message says how it failed.
	Message string
	// HasResult: it has reported a result that speaks for all its records.
	HasResult bool
}

// Verdict is how a Search ended.
type Verdict uint8

const (
	// Answered means that each record is done or has failed by itself.
	Answered Verdict = iota
	// AsLastProcess means that the task ends as its last process did, which no single record explains.
	AsLastProcess
	// Broken means that the first BrokenAfter records that ran alone failed, and none has succeeded.
	Broken
	// AsFirstProcess means that the task ends as its first process did: see Search.MayDivide.
	AsFirstProcess
)

// Search runs the unanswered records of a task: in one process, and if that fails in more, until the
// records that fail alone are found. If the program reports rows as it goes, a bad record costs two more
// processes; otherwise up to two for each halving.
type Search struct {
	Tracker *Tracker
	// Run runs a process for some offsets, and gives its rows to the tracker.
	Run func(offsets []sharding.Run) Outcome
	// Successive: the records of a process must follow each other.
	Successive bool
	// OneResult: the task has one result for all its records, so that of a part is of no use.
	OneResult bool
	// Quiet: if one process does all records without a row, there is nothing to report.
	Quiet bool
	// HasWorked: the program has done records in an earlier job, so it does not count as broken.
	HasWorked bool
	// RowsRequired: if the program reports rows, a record without one has failed.
	RowsRequired bool
	// MayDivide reports whether the records of a process that has ended may run in other processes than all
	// together. If not, the search ends at once. Nil: they may.
	MayDivide func(*Outcome) bool
	// SpareHalves reports whether records that have failed together, in a process that left no file of rows, should
	// not run again. The search then ends. It may be nil.
	SpareHalves func(offsets []sharding.Run, message string) bool
	// MayLeaveOut reports whether the task succeeds although records have failed.
	MayLeaveOut func() bool
	// KeepResult is called with the offsets that the last result speaks for, just before they are done. It may be nil.
	KeepResult func(offsets []sharding.Run)

	firstError  string        // of the first process, if it has failed without a sign that it reports rows as it goes
	todo        []part        // a stack
	suspects    []Failure     // have failed alone while nothing had succeeded
	good        *sharding.Set // have succeeded in a process with a result, and are not done until the task is
	covered     uint64        // records that the last result speaks for
	succeeded   bool          // a process has
	failed      bool          // a process has
	reportsRows bool          // a process that failed had answered records
	distrust    bool          // see Process.DistrustOrder
	// checksOrder: the next process has the record at which the last one failed, if the order of its rows is right.
	checksOrder bool
	hasRows     bool // a process has reported some
}

// part is a list of offsets that is yet to run.
type part struct {
	offsets []sharding.Run
	// failedBefore: it ran with the part before it, to no effect. If that succeeds, the fault is here.
	failedBefore bool
}

// DistrustsOrder reports whether a process has shown that the program does not write one row for each record.
func (s *Search) DistrustsOrder() bool { return s.distrust }

// Do runs the search. If adopted is not nil, these are the offsets of a process that runs already, and the
// first call of Run waits for it.
func (s *Search) Do(adopted []sharding.Run) (Verdict, error) {
	if adopted != nil {
		s.todo = append(s.todo, part{offsets: adopted})
	}
	verdict := s.runParts()
	if err := s.Tracker.settleProposals(verdict != Broken); err != nil {
		return AsLastProcess, err
	}
	if verdict != Answered {
		return verdict, nil
	}
	s.blameSuspects()
	return s.runTogether(), nil
}

func (s *Search) runParts() Verdict {
	for len(s.todo) > 0 || s.planRest() {
		offsets := s.nextPart()
		isSpared := s.sparePart(offsets)
		if isSpared {
			return AsFirstProcess
		}
		out := s.Run(offsets)
		s.noteFirstError(&out)
		s.hasRows = s.hasRows || out.Rows > 0
		hadFailed := s.failed
		s.failed = s.failed || out.Ending == Failed
		if done, _ := s.Tracker.Counts(); s.failed && done == 0 && !s.hasRows && out.Ending != Interrupted && s.MayDivide != nil && !s.MayDivide(&out) {
			if hadFailed {
				return AsFirstProcess
			}
			return AsLastProcess
		}
		if s.checkOrder(offsets, &out); out.Ending == Succeeded {
			if s.noteSuccess(offsets, &out) {
				break
			}
			continue
		}
		if out.Ending != Failed || s.Tracker.task.Whole {
			return AsLastProcess
		}
		if Count(offsets) > 1 {
			if !s.planAfterFailure(offsets, &out) {
				return AsLastProcess
			}
			continue
		}
		s.suspects = append(s.suspects, Failure{offsets[0].First, out.Message})
		if s.hasSucceeded() {
			s.blameSuspects()
		} else if len(s.suspects) == BrokenAfter {
			return Broken
		}
		if n := len(s.todo); n > 0 {
			s.todo[n-1].failedBefore = false // the record explains it
		}
	}
	return Answered
}

func (s *Search) noteFirstError(out *Outcome) {
	isFirstFailure := !s.failed && out.Ending == Failed
	if isFirstFailure && !out.HasFile && out.Rows == 0 {
		s.firstError = out.Message
	}
}

func (s *Search) sparePart(offsets []sharding.Run) bool {
	if s.SpareHalves == nil || s.firstError == "" {
		return false
	}
	return s.SpareHalves(offsets, s.firstError)
}

// planRest plans the records that are left: at first all, later those whose proposals were rejected.
func (s *Search) planRest() bool {
	rest := s.Tracker.unanswered([]sharding.Run{{Count: s.Tracker.Len()}})
	if s.good != nil || len(s.suspects) > 0 {
		rest = filter(rest, func(offset uint64) bool {
			return (s.good == nil || !s.good.Contains(offset)) && !slices.ContainsFunc(s.suspects, func(f Failure) bool { return f.Offset == offset })
		})
	}
	if len(rest) == 0 {
		return false
	}
	if s.Successive {
		rest = rest[:1]
	}
	s.todo = append(s.todo, part{offsets: rest})
	return true
}

// nextPart returns the offsets of the next process.
func (s *Search) nextPart() []sharding.Run {
	// Bad records may be neighbours, so the one that decides whether the program is broken is the last.
	if len(s.suspects) == BrokenAfter-1 && !s.hasSucceeded() {
		if rest, last := splitRuns(s.todo[0].offsets, Count(s.todo[0].offsets)-1); len(rest) > 0 {
			s.todo[0] = part{offsets: rest}
			return last
		}
	}
	for {
		p := s.todo[len(s.todo)-1]
		s.todo = s.todo[:len(s.todo)-1]
		n := Count(p.offsets)
		if !p.failedBefore || n == 1 {
			return p.offsets
		}
		s.planParts(p.offsets, n/2, false)
	}
}

// planParts plans the first n of some offsets, and then the others.
func (s *Search) planParts(offsets []sharding.Run, n uint64, failedBefore bool) {
	first, rest := splitRuns(offsets, n)
	if len(rest) > 0 {
		s.todo = append(s.todo, part{rest, failedBefore})
	}
	s.todo = append(s.todo, part{offsets: first})
}

// checkOrder forgets the proposals of earlier processes if this one shows that they may be wrong.
func (s *Search) checkOrder(offsets []sharding.Run, out *Outcome) {
	// If that record is good, the program may have passed over another, and its later rows are shifted.
	// After an interruption nobody knows.
	shifted := s.checksOrder && out.Ending != Failed
	s.checksOrder = false
	if shifted || out.OrderRefuted || out.Ending == Succeeded && out.Rows != Count(offsets) {
		s.distrust = true
		_ = s.Tracker.settleProposals(false) // only accepting reads the file
	}
}

// noteSuccess marks the records of a process as done. It returns true if the task has nothing more to do or say.
func (s *Search) noteSuccess(offsets []sharding.Run, out *Outcome) bool {
	t := s.Tracker
	s.succeeded = true
	if s.Quiet && out.Rows == 0 && Count(offsets) == t.Len() {
		return true
	}
	s.blameSuspects()
	if out.HasResult {
		t.writeFrame(frameResult, nil, false)
	}
	if s.OneResult && out.HasResult {
		if s.good == nil {
			s.good = sharding.NewSet()
		}
		s.covered = Count(t.notFailed(offsets))
	}
	if s.good != nil {
		s.good.Union(sharding.NewSet(offsets...))
	} else {
		s.markDone(offsets)
	}
	return false
}

func (s *Search) markDone(offsets []sharding.Run) {
	for offset := range All(s.Tracker.unanswered(offsets)) {
		if s.hasRows && s.RowsRequired {
			s.Tracker.Fail(offset, noRow)
			continue
		}
		s.Tracker.Done(offset, nil)
	}
}

// planAfterFailure plans the unanswered records of a process that has failed. It returns false if none of them is to blame.
func (s *Search) planAfterFailure(offsets []sharding.Run, out *Outcome) bool {
	rest := s.Tracker.unanswered(offsets)
	n := Count(rest)
	switch {
	case n == 0:
		return true // it has reported errors, which its exit code repeats
	case out.AnswersAll:
		return false
	case n < Count(offsets):
		s.reportsRows, s.checksOrder = true, out.Proposed
		s.planParts(rest, 1, false)
	case s.reportsRows || !s.hasSucceeded():
		s.planParts(rest, 1, true)
	default:
		s.planParts(rest, n/2, false)
	}
	return true
}

// hasSucceeded reports whether the program is known to work for some record.
func (s *Search) hasSucceeded() bool {
	done, _ := s.Tracker.Counts()
	return s.HasWorked || s.succeeded || done > 0
}

func (s *Search) blameSuspects() {
	for _, f := range s.suspects {
		s.Tracker.Fail(f.Offset, f.Message)
	}
	s.suspects = nil
}

// runTogether gives a task that can succeed one result for all its good records, if it has only those of parts.
func (s *Search) runTogether() Verdict {
	t := s.Tracker
	if _, failed := t.Counts(); s.good == nil || failed > 0 && !s.MayLeaveOut() {
		return Answered
	}
	good := t.notFailed([]sharding.Run{{Count: t.Len()}})
	if s.covered < Count(good) && s.Run(good).Ending != Succeeded {
		return AsLastProcess
	}
	if s.KeepResult != nil && len(good) > 0 {
		s.KeepResult(good)
	}
	s.markDone(good)
	return Answered
}

// splitRuns returns the first n numbers of the runs, and the others.
func splitRuns(runs []sharding.Run, n uint64) (first, rest []sharding.Run) {
	seq := newSequence(runs)
	return seq.appendRange(nil, sharding.Run{Count: n}), seq.appendRange(nil, sharding.Run{First: n, Count: seq.len() - n})
}
