// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math"

	"github.com/volley-batch/volley/coordinator/state"
)

// clusterCapacity caches what the ready workers have together.
type clusterCapacity struct {
	// asOf is the value of State.WorkerChanges for which it holds.
	asOf  uint64
	total state.Capacity
	// plainCPUs are those of workers without GPUs, in thousandths.
	plainCPUs uint64
}

// of returns the CPUs and GPUs of the cluster.
func (c *clusterCapacity) of(s *state.State) *state.Capacity {
	if c.asOf == s.WorkerChanges() {
		return &c.total
	}
	*c = clusterCapacity{asOf: s.WorkerChanges()}
	for _, w := range s.Workers() {
		if w.Status != state.NodeReady {
			continue
		}
		cpus := uint64(max(w.Capacity.CPUMilli, 0))
		c.total[state.CPUUse] += cpus
		c.total[state.GPUUse] += uint64(w.Capacity.GPU) * state.WholeDevice
		if !w.HasDevices() {
			c.plainCPUs += cpus
		}
	}
	return &c.total
}

// usable returns what tasks of a kind can have, in thousandths: those without GPUs stay off workers with GPUs if
// there are others.
func (c *clusterCapacity) usable(s *state.State, kind state.UseKind) uint64 {
	all := c.of(s)[kind]
	if kind == state.CPUUse {
		return cmp.Or(c.plainCPUs, all)
	}
	return all
}

// compare is Standing.Compare. It sums up the workers only if it has to.
func (c *clusterCapacity) compare(s *state.State, a, b state.Standing) int {
	if a.Kind() == b.Kind() {
		return a.Compare(b, nil)
	}
	return a.Compare(b, c.of(s))
}

// unreservedCPUs returns how many thousandths of a CPU may still be granted to tasks without GPUs under
// SharePolicy.compute_reservation. It is negative if they hold too many, and math.MaxInt64 if none is reserved.
func (c *clusterCapacity) unreservedCPUs(s *state.State) int64 {
	percent := min(s.ShareSettings().Policy().GetComputeReservation(), 99)
	if percent == 0 {
		return math.MaxInt64
	}
	all := c.usable(s, state.CPUUse)
	part := math.Pow(float64(percent)/100, float64(max(s.ActiveGroups(state.CPUUse), 1)))
	// Whole CPUs: a thousandth would keep one idle. The small number makes up for rounding errors.
	reserved := uint64(float64(all)/1000*part+1e-9) * 1000
	if reserved == 0 {
		return math.MaxInt64
	}
	return int64(all) - int64(reserved) - int64(s.Held(state.CPUUse))
}

// unreservedTasks returns how many more tasks of the class SharePolicy.compute_reservation allows, if each
// takes so many thousandths of a CPU. A group that holds nothing may always start one: the reserve is for it.
func (c *clusterCapacity) unreservedTasks(s *state.State, class *state.Class, amount uint64) uint64 {
	if class.Key.Shape.GPU > 0 {
		return math.MaxUint32
	}
	left := c.unreservedCPUs(s)
	if left == math.MaxInt64 {
		return math.MaxUint32
	}
	return max(uint64(max(left, 0))/max(amount, 1), uint64(b2i(class.Contender().Account().Group().Held(state.CPUUse) == 0)))
}
