// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// computeReserve keeps the preemptions for one class within SharePolicy.compute_reservation: what its tasks
// take beyond the unreserved CPUs must come from victims, not from the reserve. Amounts are those of
// state.TaskAmount. The zero value reserves nothing.
type computeReserve struct {
	applies  bool
	capacity *clusterCapacity
	// unreserved is what may be taken once the stops under way are over and all kept room is granted. It is
	// negative if tasks hold too much.
	unreserved int64
}

// newComputeReserve measures the reserve for tasks like those of the job.
func newComputeReserve(s *state.State, j *state.Job, capacity *clusterCapacity) computeReserve {
	left := capacity.unreservedCPUs(s)
	if j.Shape.UseKind() != state.CPUUse || left == math.MaxInt64 {
		return computeReserve{}
	}
	for _, w := range s.Workers() {
		for _, id := range w.Leases() {
			l := s.Lease(id)
			slots, _ := stayingSlots(s, l)
			left += cpuAmount(l.Need(), w, l.Charged()-slots)
		}
		for _, k := range s.Preemptions().KeptOn(w.Num) {
			if kept := s.Job(k.Job); kept != nil && kept.MultiNode() == nil {
				left -= cpuAmount(kept.Shape, w, uint64(k.Count))
			} else if kept != nil {
				left -= cpuAmountOfNodes(kept, w, k.Numbers)
			}
		}
	}
	return computeReserve{applies: true, capacity: capacity, unreserved: left}
}

// deniesNow reports whether the reservation keeps a plan from granting a task on the worker.
func (r *computeReserve) deniesNow(s *state.State, t state.Shape, w *state.Worker) bool {
	return r.applies && r.capacity.unreservedCPUs(s) < cpuAmount(t, w, 1)
}

// shortfall returns how much more must be freed for a proposal that takes so much more than it frees. It need
// not make up for what was held beyond the reservation before.
func (r *computeReserve) shortfall(s *state.State, j *state.Job, taken int64) int64 {
	// The reserve is there for the first task of a group that holds nothing.
	if !r.applies || s.Account(j.Owner()).Group().Held(state.CPUUse) == 0 && len(s.Preemptions().KeptFor(j.ID)) == 0 {
		return 0
	}
	return max(taken-max(r.unreserved, 0), 0)
}

// cpuAmount is what n tasks count against the reservation: nothing if they have GPUs.
func cpuAmount(t state.Shape, w *state.Worker, n uint64) int64 {
	if t.UseKind() != state.CPUUse {
		return 0
	}
	return int64(n * state.TaskAmount(t, w))
}

// cpuAmountOfNodes is cpuAmount for nodes of a job on one worker. Each task of an ordinary job is a node.
func cpuAmountOfNodes(j *state.Job, w *state.Worker, nodes []uint32) (amount int64) {
	if j.MultiNode() == nil {
		return cpuAmount(j.Shape, w, uint64(len(nodes)))
	}
	for _, n := range nodes {
		amount += cpuAmount(j.NodeShape(n), w, j.MultiNode().RanksPerNode())
	}
	if slices.ContainsFunc(nodes, func(n uint32) bool { return j.NodeShape(n).Exclusive }) {
		return min(amount, w.Capacity.CPUMilli) // its ranks have the node together
	}
	return amount
}
