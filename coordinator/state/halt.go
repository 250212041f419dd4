// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// A task that is stopped although its user wants it to go on is halted: its device
// failed, or it was preempted. It ends uncharged, with a reason that says so, and
// runs again elsewhere. A result that was good before it was stopped counts.

type haltCause uint8

const (
	// haltDevice: bounded as lost nodes are, since the task may be what breaks the
	// devices.
	haltDevice haltCause = iota + 1
	haltPreempt
	// haltIdle: it did nothing with its devices. The second time it fails.
	haltIdle
)

// halt of a lease. It is replaced, never written to.
type halt struct {
	cause  haltCause
	status string
	// set: the indexes that are stopped; nil: all of the lease.
	set *sharding.Set
}

// halted is why task i of the lease was stopped; nil: it was not.
func (l *Lease) halted(i uint64) *halt {
	if l.halt == nil || l.halt.set != nil && !l.halt.set.Contains(i) {
		return nil
	}
	return l.halt
}

// stopLease halts a lease or, if the halt names some, indexes of it. The worker is
// told by sendHalt.
func (s *State) stopLease(l *Lease, h halt) {
	if len(l.Numbers) > 0 {
		s.haltMultiNode(l, h)
		return
	}
	if l.halt != nil && l.halt.set == nil {
		return // all of it is stopped already
	}
	if l.halt != nil && h.set != nil {
		h.set.Union(l.halt.set)
	}
	l.halt = &h
	l.asked.Union(l.Unstarted(l.remaining.Len()))
	if h.set != nil {
		l.asked.Intersect(h.set)
	}
	s.updateBacklog(l)
}

// sendHalt tells the worker; again after every Hello.
func (s *State) sendHalt(l *Lease) {
	if l.halt == nil || l.remaining.Empty() {
		return
	}
	r := &volleyv1.Revoke{LeaseId: l.ID, Kill: true}
	if l.halt.set != nil {
		set := l.halt.set.Clone()
		if set.Intersect(l.remaining); set.Empty() {
			return
		}
		r.Runs = set.AppendPacked(nil)
	}
	s.emit(RevokeEffect{Worker: l.Worker, Revoke: r})
}

// applyHalt says of an attempt of task i that did not end well how it ended.
func (j *Job) applyHalt(l *Lease, i uint64, e *attemptEnd) {
	h := l.halted(i)
	if h == nil || e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED || j.cancel || j.killing.Contains(i) {
		return
	}
	e.status, e.uncharged, e.drained, e.hostLost = h.status, true, h.cause != haltDevice, h.cause == haltPreempt
	if h.cause != haltIdle {
		return
	}
	if j.reclaimed == nil {
		j.reclaimed = new(sharding.Set)
	}
	if j.reclaimed.Contains(i) {
		e.uncharged, e.final = false, true
		e.status += ", for the second time"
	}
	j.reclaimed.Add(i)
}

// preemptTask stops a task, or all of a lease, and has it queued again.
func (s *State) preemptTask(op *journalv1.Preempt) (Result, error) {
	l := s.leases[op.GetLeaseId()]
	if l == nil || op.Index != nil && !l.remaining.Contains(op.GetIndex()) {
		return Result{}, fmt.Errorf("preempt of lease %d: %w", op.GetLeaseId(), ErrNotFound)
	}
	j := s.jobs[l.Job]
	if l.halt != nil && (l.halt.set == nil || op.Index != nil && l.halt.set.Contains(op.GetIndex())) {
		return Result{Lease: l.ID, Existed: true}, nil
	}
	j = s.writableJob(j.ID)
	h := halt{cause: haltPreempt, status: reasonPreempted}
	if op.GetReason() != "" {
		h.status += ": " + op.GetReason()
	}
	if op.GetHost() {
		h.status = hostReason(s.workers[l.Worker].Name())
	}
	if op.GetIdle() {
		h.cause = haltIdle
	}
	if op.Index != nil {
		h.set = sharding.NewSet(sharding.Run{First: op.GetIndex(), Count: 1})
	}
	s.stopLease(l, h)
	s.sendHalt(l)
	s.jobChanged(j)
	return Result{Lease: l.ID}, nil
}

func (h *halt) snapshot() *journalv1.SnapshotHalt {
	if h == nil {
		return nil
	}
	m := &journalv1.SnapshotHalt{Cause: uint32(h.cause), Status: h.status}
	if h.set != nil {
		m.Runs = h.set.AppendPacked(nil)
	}
	return m
}

func readHalt(m *journalv1.SnapshotHalt) (*halt, error) {
	if m == nil {
		return nil, nil
	}
	h := &halt{cause: haltCause(m.GetCause()), status: m.GetStatus()}
	if m.GetCause() == 0 || h.cause > haltIdle {
		return nil, fmt.Errorf("halt for cause %d", m.GetCause())
	}
	if len(m.GetRuns()) > 0 {
		set, err := sharding.ParsePacked(m.GetRuns())
		if err != nil {
			return nil, fmt.Errorf("halt: %w", err)
		}
		h.set = set
	}
	return h, nil
}
