// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// haltCause says why tasks are halted, that is, stopped without their user having asked for it. A
// halted attempt is not charged, its reason names the cause, and the task runs again elsewhere. A
// task that succeeded before it could be stopped keeps its result.

type haltCause uint8

const (
	// haltDevice: a device failed. Retries are bounded as for lost nodes, since the task may be
	// what breaks the devices.
	haltDevice haltCause = iota + 1
	haltPreempt
	// haltIdle: the task left its GPUs idle. The second time, it fails.
	haltIdle
	// haltSilent: the task has exceeded its silenceTimeout. Unlike the others, this attempt is charged.
	haltSilent
)

// halt of a lease. It is replaced, never written to.
type halt struct {
	cause  haltCause
	status string
	// forJob is the job that the tasks make way for; 0: none.
	forJob uint64
	// at is when it began, in Unix milliseconds; 0: unknown. It only serves explanations, and is in no snapshot.
	at int64
	// set: the indexes that are stopped; nil: all of the lease.
	set *sharding.Set
	// earlier are the halts that this one has replaced, oldest first, where tasks are preempted for
	// other jobs: each task keeps the reason for which it was stopped first.
	earlier []halt
}

// keepEarlier notes the halt that h replaces, which has a set; nil: there is none.
func (h *halt) keepEarlier(old *halt) {
	switch {
	case old == nil:
	case old.status == h.status:
		h.earlier = old.earlier
	case old.isOnlyForItsTasks() || h.isOnlyForItsTasks() || len(old.earlier) > 0:
		h.earlier = append(slices.Clip(old.earlier), halt{cause: old.cause, status: old.status, forJob: old.forJob, at: old.at, set: old.set})
	}
}

// isOnlyForItsTasks reports whether it would be wrong to merge h with another halt of the lease.
func (h *halt) isOnlyForItsTasks() bool { return h.forJob != 0 || h.cause == haltSilent }

// firstOf returns the first halt that has stopped task i, which h stops.
func (h *halt) firstOf(i uint64) *halt {
	for n := range h.earlier {
		if h.earlier[n].set.Contains(i) {
			return &h.earlier[n]
		}
	}
	return h
}

func (h *halt) snapshot() *journalv1.SnapshotHalt {
	if h == nil {
		return nil
	}
	m := &journalv1.SnapshotHalt{Cause: uint32(h.cause), Status: h.status, ForJob: h.forJob}
	if h.set != nil {
		m.Runs = h.set.AppendPacked(nil)
	}
	for n := range h.earlier {
		m.Earlier = append(m.Earlier, h.earlier[n].snapshot())
	}
	return m
}

func readHalt(m *journalv1.SnapshotHalt) (*halt, error) {
	if m == nil {
		return nil, nil
	}
	h := &halt{cause: haltCause(m.GetCause()), status: m.GetStatus(), forJob: m.GetForJob()}
	if m.GetCause() == 0 || h.cause > haltSilent {
		return nil, fmt.Errorf("halt for cause %d", m.GetCause())
	}
	if len(m.GetRuns()) > 0 {
		set, err := sharding.ParsePacked(m.GetRuns())
		if err != nil {
			return nil, fmt.Errorf("halt: %w", err)
		}
		h.set = set
	}
	for _, e := range m.GetEarlier() {
		if len(e.GetRuns()) == 0 {
			return nil, errors.New("halt: an earlier one names no tasks")
		}
		old, err := readHalt(e)
		if err != nil {
			return nil, err
		}
		h.earlier = append(h.earlier, *old)
	}
	return h, nil
}
