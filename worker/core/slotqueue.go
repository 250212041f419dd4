// SPDX-License-Identifier: Apache-2.0

package core

import "slices"

// slotQueue is the leases that use one slot of the worker, one after the other; see Grant.slot. The first
// has the slot, and the others are queued.
type slotQueue[T any] struct {
	id     uint64
	leases []*Lease[T]
}

// add appends a lease.
func (q *slotQueue[T]) add(l *Lease[T]) {
	l.slotQueue, l.queued = q, len(q.leases) > 0
	q.leases = append(q.leases, l)
}

// remove removes a lease, and returns the one that gets the slot by that; nil: none does.
func (q *slotQueue[T]) remove(l *Lease[T]) (next *Lease[T]) {
	hadSlot := !l.queued
	l.slotQueue, l.queued = nil, false
	if !hadSlot {
		at := slices.Index(q.leases, l)
		q.leases = slices.Delete(q.leases, at, at+1)
		return nil
	}
	if q.leases[0], q.leases = nil, q.leases[1:]; len(q.leases) == 0 {
		return nil
	}
	q.leases[0].queued = false
	return q.leases[0]
}
