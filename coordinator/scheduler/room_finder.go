// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// roomFinder knows whether there is room for a demand, so that 1,000 owners who wait for the same need not
// each look for it. Like Scheduler.blocked, it looks only at changed workers if there was none a round ago.
type roomFinder struct {
	known map[*state.Demand]*demandRoom
	r     *round
}

// demandRoom is what is known about the room for one demand.
type demandRoom struct {
	needs classNeeds
	// round is the last in which it was asked for, and fullIn the last in which it found no room.
	round, fullIn uint64
	// onlyChanged: no worker has room except perhaps those in round.dirty[next:], as long as that
	// has dirtyLen workers.
	onlyChanged    bool
	next, dirtyLen int
	// fitsOn is a worker that would have room if it were empty; nil: there is none, or checkedFit is false.
	fitsOn     *state.Worker
	checkedFit bool
	// workerChanges is the value of State.WorkerChanges for which all of this holds.
	workerChanges uint64
}

// begin starts a round.
func (f *roomFinder) begin(r *round) {
	if f.r = r; r.all || len(f.known) > 4*len(r.s.Classes())+16 {
		clear(f.known)
	}
}

func (f *roomFinder) of(d *state.Demand) *demandRoom {
	r, room := f.r, f.known[d]
	if room == nil || room.workerChanges != r.s.WorkerChanges() {
		room = &demandRoom{needs: r.needsOfDemand(d), workerChanges: r.s.WorkerChanges()}
		f.known[d] = room
	}
	if room.round != r.p.round {
		room.round, room.onlyChanged, room.dirtyLen = r.p.round, room.fullIn == r.p.round-1, -1
	}
	if room.dirtyLen != len(r.dirty) {
		room.next, room.dirtyLen = 0, len(r.dirty)
	}
	return room
}

// hasRoom reports whether some worker has room for a task of the demand, and is not kept for another. Workers
// that are reserved for a multi-node job count only if they have changed.
func (f *roomFinder) hasRoom(d *state.Demand) bool {
	r, room := f.r, f.of(d)
	if d.Key.MultiNode != "" {
		return f.mayPlace(room)
	}
	if !room.onlyChanged {
		found := false
		look := func(w *state.Worker) bool {
			found = f.fits(room, w) && !r.reserved.isReserved(w)
			return !found
		}
		if r.s.EachWithRoom(d.Key.Shape, false, room.needs.keepsOffDevices, look); !found {
			r.s.EachSuspect(d.Key.Shape, false, look)
		}
		if found {
			return true
		}
		room.onlyChanged = true
	}
	for ; room.next < len(r.dirty); room.next++ {
		if f.fits(room, r.s.Worker(r.dirty[room.next])) {
			return true
		}
	}
	room.fullIn = r.p.round
	return false
}

func (f *roomFinder) fits(room *demandRoom, w *state.Worker) bool {
	if w.Status != state.NodeReady || fits(w.Room(), room.needs.key.Shape) == 0 {
		return false
	}
	return f.r.reserved.spareTasks(w, room.needs.key.Shape) > 0 && room.needs.mayRunOn(w)
}

// mayPlace is hasRoom for multi-node jobs: none has failed since a worker gained room. A full plan tries
// all of them, since a shorter one may fit before a reservation.
func (f *roomFinder) mayPlace(room *demandRoom) bool {
	r := f.r
	if room.fullIn == r.p.round {
		return r.all
	}
	if room.onlyChanged && !slices.ContainsFunc(r.dirty, func(num uint32) bool { return r.s.Worker(num).Free().CPUMilli > 0 }) {
		room.fullIn = r.p.round
		return false
	}
	return true
}

// notePlacementFailed notes that a multi-node job of the demand has found no room.
func (f *roomFinder) notePlacementFailed(d *state.Demand) { f.of(d).fullIn = f.r.p.round }

// changedWithRoom returns, after hasRoom, the changed workers that may have room; false: others may too.
func (f *roomFinder) changedWithRoom(d *state.Demand) ([]uint32, bool) {
	room := f.of(d)
	return f.r.dirty[room.next:], room.onlyChanged
}

// fitsNowhere reports whether a task of the demand would not even fit on an empty worker.
func (f *roomFinder) fitsNowhere(d *state.Demand) bool {
	return d.Key.MultiNode == "" && f.someWorkerFor(d) == nil
}

// someWorkerFor returns a worker that would have room for a task of the demand if it were empty; nil: there is none.
func (f *roomFinder) someWorkerFor(d *state.Demand) *state.Worker {
	room, workers := f.of(d), f.r.s.Workers()
	if !room.checkedFit {
		room.checkedFit = true
		if at := slices.IndexFunc(workers, func(w *state.Worker) bool { return w.Status == state.NodeReady && room.needs.fitsOn(w) }); at >= 0 {
			room.fitsOn = workers[at]
		}
	}
	return room.fitsOn
}
