// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"

	"github.com/volley-batch/volley/coordinator/state"
)

// avoidsFullDisk reports whether the job should leave a worker that can start nothing. Without another host it stays,
// where its wait names the disk. now is in Unix milliseconds.
func avoidsFullDisk(s *state.State, j *state.Job, w *state.Worker, now int64) bool {
	if !w.HasFullDisk() || j.MultiNode() != nil || j.Spec.GetCompanion() != nil {
		return false
	}
	host := s.Launches().HostOf(w)
	return runsOnBetterHost(s, j, host) || hasBetterRoom(s, j, host, true, now) || awaitsOtherHost(s, j, w, true)
}

// takeBackFromFullDisks is called in full plans. The rebalancer takes only backlogs, and would leave a task in each slot.
func takeBackFromFullDisks(r *round) {
	for _, num := range r.dirty {
		w := r.s.Worker(num)
		if !w.HasFullDisk() {
			continue
		}
		for _, id := range w.Leases() {
			if l := r.s.Lease(id); avoidsFullDisk(r.s, r.s.Job(l.Job), w, r.now()) {
				takeBackUnstarted(l, math.MaxUint64, r.emit)
			}
		}
	}
}
