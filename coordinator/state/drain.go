// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Drain takes a node out of use on request. It belongs to the node and not to the worker
// process, so that a node which is rebooted while it is drained gets no work after it.
type Drain struct {
	Since int64
	// Limit is for how long running tasks may go on, in milliseconds; noLimit: to their end.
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

// Drain of the worker's node; nil: it is not drained.
func (w *Worker) Drain() *Drain { return w.drain }

// stopping reports whether tasks that the worker reports as killed were killed for its drain.
func (w *Worker) stopping() bool { return w.drain != nil && w.drain.Stopping }

// nodeDrain takes a node out of use. A repeated call with the same limit changes nothing:
// otherwise it would move the deadline.
func (s *State) nodeDrain(op *journalv1.NodeDrain) (Result, error) {
	w, err := s.findNode(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	if op.GetPassedMs() != 0 {
		return s.passDrain(w, op)
	}
	d := &Drain{Since: s.now, Limit: noLimit, Reason: op.GetReason()}
	if op.DeadlineMs != nil {
		d.Limit = op.GetDeadlineMs()
		if d.Limit < 0 || d.Limit > maxDrain {
			return Result{}, fmt.Errorf("drain of %q: %w: deadline of %d ms", w.Name(), ErrInvalid, d.Limit)
		}
	}
	if w.drain != nil && w.drain.Limit == d.Limit && w.drain.Reason == d.Reason {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	// Tasks that were told to stop cannot be told to go on.
	d.Stopping = d.Limit == 0 || w.stopping()
	w.drain = d
	if !w.isAway() {
		s.setStatus(w, NodeDraining)
	}
	for _, id := range w.leases {
		s.recallLease(w, s.leases[id])
	}
	s.updateMultiNodeJobsOn(w)
	return Result{Worker: w.Num}, nil
}

// passDrain records how much of a drain's limit has passed.
func (s *State) passDrain(w *Worker, op *journalv1.NodeDrain) (Result, error) {
	if w.drain == nil || !w.drain.CountingDown() || w.drain.Limit != op.GetDeadlineMs() || w.drain.Reason != op.GetReason() {
		return Result{}, fmt.Errorf("time of the drain of %q: %w: there is no such drain", w.Name(), ErrConflict)
	}
	if op.GetPassedMs() < 0 || op.GetPassedMs() > w.drain.Limit {
		return Result{}, fmt.Errorf("time of the drain of %q: %w: %d of %d ms", w.Name(), ErrInvalid, op.GetPassedMs(), w.drain.Limit)
	}
	if op.GetPassedMs() <= w.drain.Passed {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	d := *w.drain
	d.Passed = op.GetPassedMs()
	w.drain = &d
	return Result{Worker: w.Num}, nil
}

// nodeStop stops the tasks that still run on a drained node.
func (s *State) nodeStop(op *journalv1.NodeStop) (Result, error) {
	w, err := s.findNode(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	if w.drain == nil || w.drain.Stopping || w.drain.Deadline() != op.GetDeadlineAt() || op.GetDeadlineAt() == 0 {
		return Result{}, fmt.Errorf("stop of %q: %w: its drain has no such deadline", w.Name(), ErrConflict)
	}
	d := *w.drain
	d.Stopping = true
	w.drain = &d
	for _, id := range w.leases {
		s.recallLease(w, s.leases[id])
	}
	s.updateMultiNodeJobsOn(w)
	return Result{Worker: w.Num}, nil
}

// recallLease asks the worker to return what it has not started of a lease, and after the
// deadline of a drain all of it: if the worker is drained, a device of the lease is out of use,
// or tasks of the job turned out to need more than the lease has. It is repeated after every
// Hello.
func (s *State) recallLease(w *Worker, l *Lease) {
	if w.drain == nil && w.DevicesUsable(l) && !s.jobs[l.Job].needsMoreThan(l) || l.remaining.Empty() {
		return
	}
	if len(l.Numbers) > 0 {
		s.recallMultiNode(w, l)
		return
	}
	idle := l.Unstarted(math.MaxUint64)
	l.asked.Union(idle)
	s.updateBacklog(l)
	switch {
	case w.stopping():
		// All of it: tasks may have started that were not reported yet.
		s.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Kill: true}})
	case !idle.Empty():
		s.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: idle.AppendPacked(nil)}})
	}
}

// nodeResume ends a drain.
func (s *State) nodeResume(op *journalv1.NodeResume) (Result, error) {
	w, err := s.findNode(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	if w.drain == nil {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	w.drain = nil
	if !w.isAway() {
		s.setStatus(w, w.connectedStatus())
		s.dirtyWorkers.add(w.Num)
	}
	return Result{Worker: w.Num}, nil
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
