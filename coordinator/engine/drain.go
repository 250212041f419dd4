// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// drainTimer is how this leader counts the time of a drain, by the Boot clock: a
// wall clock that is set by an hour must neither end a drain nor make it an hour
// longer.
type drainTimer struct {
	// Of which drain.
	since, limit int64
	// begun is when it would have begun, had this leader counted all along; noted
	// is when the journal was told last.
	begun, journaled time.Duration
}

// drainJournalInterval is how often the journal is told how much of a drain has passed: a
// change of the leader makes it longer by so much at most, and by the time in
// which nobody leads; never shorter.
const drainJournalInterval = 15 * time.Second

// drainTimers has a timer for each drain whose limit has not passed, by the number of the worker.
type drainTimers map[uint32]drainTimer

// tick turns limits of drains that have come into entries.
func (t drainTimers) tick(s *state.State, propose proposeFunc, at time.Duration) {
	for _, w := range s.Workers() {
		d := w.Drain()
		if d == nil || !d.CountingDown() {
			delete(t, w.Num)
			continue
		}
		n, ok := t[w.Num]
		if !ok || n.since != d.Since || n.limit != d.Limit {
			n = drainTimer{since: d.Since, limit: d.Limit, begun: at - time.Duration(d.Passed)*time.Millisecond, journaled: at}
		}
		e := &journalv1.Entry{}
		switch passed := (at - n.begun).Milliseconds(); {
		case passed >= d.Limit:
			e.Op = &journalv1.Entry_NodeStop{NodeStop: &journalv1.NodeStop{NodeId: w.NodeID(), DeadlineAt: d.Deadline()}}
		case at-n.journaled >= drainJournalInterval:
			n.journaled = at
			e.Op = &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{
				NodeId: w.NodeID(), DeadlineMs: &d.Limit, Reason: d.Reason, PassedMs: passed,
			}}
		}
		t[w.Num] = n
		if e.GetOp() != nil {
			// Refused only where a coordinator is too old for it: then the time is
			// not noted.
			_ = propose(e)
		}
	}
}
