// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"maps"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/sharding"
)

// slowLeases takes back the backlog of leases whose tasks have turned long. A backlog is sized by the mean of the tasks
// that have ended, which says nothing of the one that runs, and hardly moves after a million short ones. Left there, it
// would wait for hours while slots are idle, and keep its slots from everyone who goes first.
//
// A lease is slow if it still has a backlog after overdueTargets times as long as that should have taken, counted
// from its last grant. It is not topped up until one of its tasks has ended.
type slowLeases struct {
	// fullPlans counts the full plans, which are the clock.
	fullPlans int
	// deadlines has, for leases with a backlog, the full plan in which they count as slow.
	deadlines map[uint64]int
	// kept has, for slow leases, how many tasks they were left with.
	kept map[uint64]uint64
}

// isSlow reports whether the lease has lost its backlog, and no task has ended since. That a slot comes free is not
// enough to go by: a process with many fused tasks keeps all slots of its lease.
func (sl *slowLeases) isSlow(l *state.Lease) bool {
	kept, ok := sl.kept[l.ID]
	return ok && l.Remaining()-l.AskedBack() >= kept
}

// noteGrant is told of each grant. lease is 0 for a new one.
func (sl *slowLeases) noteGrant(lease uint64) {
	delete(sl.deadlines, lease)
	delete(sl.kept, lease)
}

// takeBack is called in full plans.
func (sl *slowLeases) takeBack(r *round) {
	if sl.fullPlans++; sl.deadlines == nil {
		sl.deadlines, sl.kept = map[uint64]int{}, map[uint64]uint64{}
	}
	maps.DeleteFunc(sl.deadlines, func(id uint64, _ int) bool { return r.s.Lease(id) == nil })
	maps.DeleteFunc(sl.kept, func(id, _ uint64) bool { return r.s.Lease(id) == nil })
	for _, num := range r.dirty {
		for l := range r.s.UnqueuedLeases(r.s.Worker(num)) {
			if len(l.Numbers) == 0 && l.Remaining() > max(l.Slots(), l.Running())+l.AskedBack() {
				sl.checkBacklog(r, l)
			}
		}
	}
}

func (sl *slowLeases) checkBacklog(r *round, l *state.Lease) {
	j := r.s.Job(l.Job)
	if sharding.StartsWithPermit(j.Spec) {
		return // its tasks are meant to wait on the worker, for permits
	}
	if overlapsTasks(j) && l.Remaining() <= busyTasks(j, l)+spareForOverlap(l) {
		return // warmFeeder would grant them again
	}
	switch deadline, known := sl.deadlines[l.ID]; {
	case !known:
		const longestUS = 1 << 40 // 12 days; it keeps the product within range
		expected := max(r.backlogTime(), time.Duration(min(backlogWork(j, l), longestUS))*time.Microsecond)
		sl.deadlines[l.ID] = sl.fullPlans + max(int(overdueTargets*expected/FullPlanInterval), 1)
	case sl.fullPlans >= deadline && r.decisions < maxDecisions:
		takeBackUnstarted(l, l.Remaining()-l.Slots()-l.AskedBack(), r.emit)
		sl.kept[l.ID] = l.Remaining() - l.AskedBack()
		r.decisions++
	}
}
