// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"iter"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// poolKeeper tries the pools of a queue in their order, and follows changes of pools. Their limits are kept
// by the quotaKeeper.
type poolKeeper struct {
	// atLimit has the pools that a class with several could not use in its last turn. When such a pool has some
	// of its limit again, room on any worker may do, not only on those that have changed.
	atLimit map[classInPool]bool
	// poolChanges is the PoolTable.Changes that begin has seen. workerChanges is the State.WorkerChanges for which
	// takeBackOutside has looked at all leases.
	poolChanges, workerChanges uint64
	// mustTakeBack: pools have changed since it has.
	mustTakeBack bool
}

type classInPool struct {
	class state.ClassKey
	pool  string
}

// inEachPool yields the job once for each pool that it may run in, in their order; see state.Job.InPool. Entries
// may be applied in between.
func inEachPool(s *state.State, j *state.Job) iter.Seq[*state.Job] {
	return func(yield func(*state.Job) bool) {
		if !s.Pools().HasChoice(j) {
			yield(j)
			return
		}
		for _, pool := range s.Pools().Choices(j) {
			if !yield(s.Job(j.ID).InPool(pool)) {
				return
			}
		}
	}
}

// inPoolIfNamed is j.InPool, or j if the pool is empty.
func inPoolIfNamed(j *state.Job, pool string) *state.Job {
	if pool == "" {
		return j
	}
	return j.InPool(pool)
}

// jobOfRoom returns the job that room is kept for, in the pool of the room; nil: it was purged.
func jobOfRoom(s *state.State, k state.KeptRoom) *state.Job {
	j := s.Job(k.Job)
	if j == nil || !s.Pools().InUse() && k.Pool == "" {
		return j
	}
	return j.InPool(state.PoolOfEntry(j, k.Pool))
}

// poolField is the field `pool` of a grant or a kept room for a job in one pool.
func poolField(s *state.State, j *state.Job) string { return state.PoolField(j, s.Pools().PoolOf(j)) }

// mayTopUpAtLimit reports whether a job at the limit of its pool may refill its backlogs, because no other class
// waits. Else its slots would be idle for a round trip after each backlog. That takes no more of the limit.
func mayTopUpAtLimit(s *state.State, j *state.Job) bool {
	if !s.Pools().InUse() || len(s.Classes()) > 1 || s.Preemptions().KeepsRoom() {
		return false
	}
	for b := range s.Quotas().Bounds(j) {
		if b.Used > b.Max || !b.Subject.IsPool() && b.Left() < b.Need {
			return false
		}
	}
	return true
}

// begin starts a round.
func (pk *poolKeeper) begin(r *round) {
	if r.all {
		clear(pk.atLimit)
	}
	if changes := r.s.Pools().Changes(); changes != pk.poolChanges {
		pk.poolChanges, pk.mustTakeBack = changes, true
		if r.reserved.multiNode != nil { // its workers may be in other pools now
			r.dropReservation()
		}
	}
}

// offerPoolsInOrder is round.offerWorkers for a class that has a choice of pools.
func (pk *poolKeeper) offerPoolsInOrder(r *round, c *state.Class, onlyChanged bool) {
	if pk.atLimit == nil {
		pk.atLimit = map[classInPool]bool{}
	}
	for _, pool := range r.s.Pools().Choices(r.s.Job(c.Jobs()[0])) {
		if len(c.Jobs()) == 0 || r.isTurnOver() {
			break
		}
		key := classInPool{c.Key, pool}
		if r.pool = pool; r.hasWork(c) {
			r.offerWorkers(c, onlyChanged && !pk.atLimit[key])
		} else if len(r.s.Classes()) == 1 { // see mayTopUpAtLimit
			r.offerWorkers(c, true)
		}
		if pk.atLimit[key] = true; len(c.Jobs()) == 0 || r.hasWork(c) {
			delete(pk.atLimit, key)
		}
	}
	r.pool = ""
}

// takeBackOutside takes back the tasks that have not started from leases whose pool was disabled, has lost their
// worker, or is no longer one of their queue. A worker may also leave a pool by its labels, which full plans notice.
func (pk *poolKeeper) takeBackOutside(r *round) {
	s := r.s
	if !pk.mustTakeBack && (!r.all || !s.Pools().InUse() || pk.workerChanges == s.WorkerChanges()) {
		return
	}
	pk.mustTakeBack = true
	for _, w := range s.Workers() {
		if r.decisions >= maxDecisions {
			return // the next Plan goes on
		}
		// The last first, so that the worker does not pass a slot on in between.
		for _, id := range slices.Backward(w.Leases()) {
			l := s.Lease(id)
			if len(l.Numbers) == 0 && !s.Pools().AdmitsLease(s.Job(l.Job), l) && !l.Unstarted(1).Empty() {
				takeBackUnstarted(l, math.MaxUint64, r.emit)
				r.decisions++
			}
		}
	}
	pk.mustTakeBack, pk.workerChanges = false, s.WorkerChanges()
}
