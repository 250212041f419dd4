// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"

	"github.com/volley-batch/volley/coordinator/state"
)

// victimKind says what is stopped to free room.
type victimKind uint8

const (
	// unstartedTask is a slot whose task was not reported as started. It is taken back, which loses nothing.
	unstartedTask victimKind = iota
	runningTask
	// wholeLease is a lease whose processes each run several tasks. The state does not know which, so no
	// single slot of it can be freed.
	wholeLease
	// multiNodeJob is one lease of a multi-node job. All its leases are stopped together.
	multiNodeJob
)

// victim is what may be stopped on one worker. Equal victims are the same.
type victim struct {
	kind  victimKind
	lease *state.Lease
	stopOrder
	// index is that of a runningTask, and tells the unstartedTasks of a lease apart.
	index uint64
	// slots of the lease that come free, and the tasks that run in them.
	slots, tasks uint64
	// lostMS is the unsaved work of those tasks; cost is the same in the unit of LostWork.cpu_milli_ms.
	lostMS, cost int64
	// totalLostMS is lostMS, for a multi-node job summed over all its leases.
	totalLostMS int64
}

const (
	// usualGraceMS is the default of JobSpec.grace_ms. No victim is preferred for having less.
	usualGraceMS = 30_000
	// longGraceMS is the grace beyond which a waiting job takes any other room first.
	longGraceMS = 5 * 60_000
)

// stopOrder is what decides between victims before their unsaved work does.
type stopOrder struct {
	// tier is that of the job's queue.
	tier int32
	// extraGraceMS is how much longer than usual the room may take to come free.
	extraGraceMS int64
}

// graceOf is in milliseconds.
func graceOf(j *state.Job) int64 { return cmp.Or(j.Spec.GetGraceMs(), usualGraceMS) }

func extraGraceOf(j *state.Job) int64 { return max(graceOf(j)-usualGraceMS, 0) }

func (o stopOrder) hasLongGrace() bool { return o.extraGraceMS > longGraceMS-usualGraceMS }

// compare sorts those with a long grace last, and otherwise the lowest tier first: a victim of a middle tier
// would go on to preempt the lowest, and both would lose work. Within a tier the shorter grace goes first.
func (o stopOrder) compare(other stopOrder) int {
	return cmp.Or(cmp.Compare(b2i(o.hasLongGrace()), b2i(other.hasLongGrace())), cmp.Compare(o.tier, other.tier), cmp.Compare(o.extraGraceMS, other.extraGraceMS))
}

// compareVictims sorts by stopOrder, then those that lose least first, then the youngest.
func compareVictims(a, b victim) int {
	return cmp.Or(
		a.compare(b.stopOrder), cmp.Compare(a.totalLostMS, b.totalLostMS),
		cmp.Compare(a.kind, b.kind), cmp.Compare(b.lease.ID, a.lease.ID), cmp.Compare(b.index, a.index),
	)
}

// addVictimRoom adds the room of victims.
func addVictimRoom(room *state.Room, victims ...victim) {
	for _, v := range victims {
		addRoom(room, slotRelease{lease: v.lease, slots: v.slots})
	}
}

// stayingSlots returns how many slots of a lease remain when the tasks have gone that were told to, and
// how many tasks run in those.
func stayingSlots(s *state.State, l *state.Lease) (slots, running uint64) {
	tasks, running := s.Preemptions().Staying(l)
	return min(l.Charged(), tasks), running
}

// roomAfterStops returns the room that a worker has when the stops under way are over. Without
// withLongGrace, tasks that have a long grace count as staying.
func roomAfterStops(s *state.State, w *state.Worker, withLongGrace bool) state.Room {
	room := w.Room()
	for _, id := range w.Leases() {
		l := s.Lease(id)
		slots, _ := stayingSlots(s, l)
		if !withLongGrace && isStoppingSlowly(s, l) {
			continue
		}
		addRoom(&room, slotRelease{lease: l, slots: l.Charged() - slots})
	}
	return room
}

// isStoppingSlowly reports whether tasks of a lease were told to stop, and have a long grace.
func isStoppingSlowly(s *state.State, l *state.Lease) bool {
	if !(stopOrder{extraGraceMS: extraGraceOf(s.Job(l.Job))}).hasLongGrace() {
		return false
	}
	slots, _ := stayingSlots(s, l)
	return slots < l.Charged()
}

// takeRoom takes what count tasks of a job need, or the nodes of a multi-node job that have the numbers.
// If they do not fit it returns false, and the room is undefined.
func takeRoom(room *state.Room, j *state.Job, count uint32, numbers []uint32) bool {
	if j.MultiNode() == nil {
		for range count {
			if _, ok := room.Take(j.Shape); !ok {
				return false
			}
		}
		return true
	}
	wasEmpty, exclusive := room.Fits(state.Shape{Exclusive: true}) > 0, false
	for _, n := range numbers {
		p := nodeGroup{shape: j.NodeShape(n), ranksPerNode: j.MultiNode().RanksPerNode()}
		if _, ok := p.allocateNode(room); !ok || p.shape.Exclusive && !wasEmpty {
			return false
		}
		exclusive = exclusive || p.shape.Exclusive
	}
	if exclusive {
		room.CPUMilli = 0 // every task needs some
	}
	return true
}
