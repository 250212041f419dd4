// SPDX-License-Identifier: Apache-2.0

package state

import journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"

// Drain takes a node out of use on request. It belongs to the node and not to the worker
// process, so that a node which is rebooted while it is drained gets no work after it.
type Drain struct {
	Since int64
	// Limit is how long running tasks may continue, in milliseconds; noLimit: until they end.
	Limit  int64
	Reason string
	// Passed is how much of Limit has passed by the leaders' monotonic clocks, in
	// milliseconds, as far as that was journaled: a new leader counts from there.
	Passed int64
	// Stopping: the limit has passed, and running tasks were told to stop.
	Stopping bool
}

const noLimit = -1

// maxDrain is the longest limit, a leap year.
const maxDrain = 366 * 24 * 3600 * 1000

// CountingDown reports whether there is a limit that has not passed yet.
func (d *Drain) CountingDown() bool { return !d.Stopping && d.Limit != noLimit }

// Deadline is when the limit passes, in Unix milliseconds by the wall clock of the leader that
// began the drain; 0: there is none. It is shown to users and identifies the drain. The
// engine, with its monotonic clock, decides when the limit has passed.
func (d *Drain) Deadline() int64 {
	if d.Limit == noLimit {
		return 0
	}
	return d.Since + d.Limit
}

// snapshot of a drain; nil: there is none.
func (d *Drain) snapshot() *journalv1.SnapshotDrain {
	if d == nil {
		return nil
	}
	m := &journalv1.SnapshotDrain{Since: d.Since, Reason: d.Reason, Stopping: d.Stopping, PassedMs: d.Passed}
	if d.Limit != noLimit {
		m.DeadlineMs = &d.Limit
	}
	return m
}

func readDrain(m *journalv1.SnapshotDrain) *Drain {
	if m == nil {
		return nil
	}
	d := &Drain{Since: m.GetSince(), Limit: noLimit, Reason: m.GetReason(), Stopping: m.GetStopping(), Passed: m.GetPassedMs()}
	if m.DeadlineMs != nil {
		d.Limit = m.GetDeadlineMs()
	}
	return d
}
