// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// avoidsFullDisk reports whether the job should leave a worker that can start nothing. If no other node could ever
// run it, it stays, where its wait names the disk. Multi-node jobs are never placed there, and the engine releases them.
func avoidsFullDisk(s *state.State, j *state.Job, w *state.Worker) bool {
	if !w.HasFullDisk() || j.MultiNode() != nil {
		return false
	}
	return fitsNodeWithSpace(s, j) || awaitsOtherHost(s, j, w, true)
}

// fitsNodeWithSpace counts busy nodes too: a job that waited on the full one would lose its turn there.
func fitsNodeWithSpace(s *state.State, j *state.Job) bool {
	needs := needsOfJob(s, j)
	return slices.ContainsFunc(s.Workers(), func(w *state.Worker) bool { return canStartTasks(w) && needs.fitsOn(w) })
}

func needsOfJob(s *state.State, j *state.Job) classNeeds {
	needs := classNeeds{key: state.ClassKey{Shape: j.Shape}, place: &j.Place, taskEnd: taskEndIfStarted(s, j)}
	needs.keepsOffDevices = j.Shape.GPU == 0 && s.KeepsOffDevices(j.Spec.GetQueue(), j.Shape, &j.Place)
	return needs
}

// canStartTasks reports whether room on the worker is worth waiting or preempting for.
func canStartTasks(w *state.Worker) bool { return w.Status == state.NodeReady && !w.HasFullDisk() }

// takeBackFromFullDisks is called in full plans. The rebalancer takes only backlogs, and would leave a task in each slot.
func takeBackFromFullDisks(r *round) {
	for _, num := range r.dirty {
		w := r.s.Worker(num)
		if !w.HasFullDisk() {
			continue
		}
		for _, id := range w.Leases() {
			if l := r.s.Lease(id); avoidsFullDisk(r.s, r.s.Job(l.Job), w) {
				takeBackUnstarted(l, math.MaxUint64, r.emit)
			}
		}
	}
}
