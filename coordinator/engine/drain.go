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
	begun, noted time.Duration
}

// drainNote is how often the journal is told how much of a drain has passed: a
// change of the leader makes it longer by so much at most, and by the time in
// which nobody leads; never shorter.
const drainNote = 15 * time.Second

// stopDrained turns limits of drains that have come into entries.
func (c *Core) stopDrained(now time.Time) {
	at := c.boot()
	for _, w := range c.state.Workers() {
		d := w.Drain()
		if d == nil || !d.CountingDown() {
			delete(c.drains, w.Num)
			continue
		}
		n, ok := c.drains[w.Num]
		if !ok || n.since != d.Since || n.limit != d.Limit {
			n = drainTimer{since: d.Since, limit: d.Limit, begun: at - time.Duration(d.Passed)*time.Millisecond, noted: at}
		}
		e := &journalv1.Entry{}
		switch passed := (at - n.begun).Milliseconds(); {
		case passed >= d.Limit:
			e.Op = &journalv1.Entry_NodeStop{NodeStop: &journalv1.NodeStop{NodeId: w.NodeID(), DeadlineAt: d.Deadline()}}
		case at-n.noted >= drainNote:
			n.noted = at
			e.Op = &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{
				NodeId: w.NodeID(), DeadlineMs: &d.Limit, Reason: d.Reason, PassedMs: passed,
			}}
		}
		c.drains[w.Num] = n
		if e.GetOp() != nil {
			// Refused only where a coordinator is too old for it: then the time is
			// not noted.
			_, _ = c.apply(now, e)
		}
	}
}

// forgetNodes forgets nodes that were lost or have left long ago.
func (c *Core) forgetNodes(now time.Time) {
	if c.opts.KeepNodes < 0 {
		return
	}
	var old []string
	for _, w := range c.state.Workers() {
		gone := w.Status == state.NodeLost || w.Status == state.NodeLeft
		if gone && now.Sub(time.UnixMilli(w.GoneAt())) > c.opts.KeepNodes && len(old) < maxPurge {
			old = append(old, w.NodeID())
		}
	}
	if len(old) > 0 {
		_, _ = c.apply(now, &journalv1.Entry{Op: &journalv1.Entry_NodeForget{NodeForget: &journalv1.NodeForget{NodeIds: old}}})
	}
}
