// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// comparePermanentFirst orders permanent workers before launched ones.
func comparePermanentFirst(a, b *state.Worker) int { return b2i(a.IsLaunched()) - b2i(b.IsLaunched()) }

// sortPermanentFirst sorts numbers of workers, and keeps their order otherwise.
func sortPermanentFirst(s *state.State, workers []uint32) {
	if s.MixesLaunchedWorkers() {
		slices.SortStableFunc(workers, func(a, b uint32) int { return comparePermanentFirst(s.Worker(a), s.Worker(b)) })
	}
}

// yieldsToPermanent reports whether a lease gets no more backlog, because it is on a launched worker while a
// permanent one of its pool has room. Work that waits for a quota or a limit, and not for room, would otherwise
// keep its slot and the machine for as long as it lasts.
func yieldsToPermanent(reserved *reservations, rules *deviceRules, l *state.Lease) (found bool) {
	s := reserved.s
	if !s.MixesLaunchedWorkers() || !s.Worker(l.Worker).IsLaunched() {
		return false
	}
	j := s.Job(l.Job)
	keptOff := rules.keepsOffDevices(s, j.Class(), &j.Place)
	if s.Pools().HasChoice(j) {
		j = j.InPool(l.Pool())
	}
	visits := 0
	s.EachWithRoom(j.Shape, false, keptOff, func(w *state.Worker) bool {
		if w.IsLaunched() {
			return false
		}
		if w.HasFullDisk() {
			return true
		}
		isOpen := !reserved.kept.has(w.Num) && !reserved.isReserved(w) && !keepsRoom(s, w)
		found = isOpen && j.Place.Matches(w) && fits(w.Room(), j.Shape) > 0 && !jobOutlivesWorker(s, j, w)
		visits++
		return !found && visits < maxIdleVisits
	})
	return found
}
