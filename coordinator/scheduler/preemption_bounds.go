// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"

	"github.com/volley-batch/volley/coordinator/state"
)

const hourMS = 3_600_000

// preemptionBounds says how much work preemption may cost.
type preemptionBounds struct {
	// maxLostMS is the most unsaved work that one task may have.
	maxLostMS int64
	// minRunMS is how long a task runs before it is reclaimed, or preempted twice in a row.
	minRunMS int64
	// budgets has, by pool, what may be lost in an hour, in the unit of LostWork.cpu_milli_ms. Nil: any amount.
	budgets map[string]int64
}

func boundsOf(s *state.State) preemptionBounds {
	policy := s.ShareSettings().Policy()
	b := preemptionBounds{maxLostMS: DefaultMaxLost.Milliseconds(), minRunMS: DefaultMinRun.Milliseconds(), budgets: map[string]int64{}}
	milli, isDefault := int64(DefaultLostBudgetMilli), true
	if policy != nil {
		if policy.MaxLostMs != nil {
			b.maxLostMS = policy.GetMaxLostMs()
		}
		if policy.MinRunMs != nil {
			b.minRunMS = policy.GetMinRunMs()
		}
		if policy.LostBudgetMilli != nil {
			milli, isDefault = int64(min(policy.GetLostBudgetMilli(), 1000)), false
		}
	}
	largest := map[string]int64{}
	for _, w := range s.Workers() {
		if w.Status == state.NodeReady {
			b.budgets[w.Pool()] += w.Capacity.CPUMilli * (hourMS / 1000) * milli
			largest[w.Pool()] = max(largest[w.Pool()], w.Capacity.CPUMilli)
		}
	}
	if isDefault {
		// A hundredth of a few nodes would not even clear one of them.
		for pool, cpuMilli := range largest {
			b.budgets[pool] = max(b.budgets[pool], cpuMilli*DefaultMaxLost.Milliseconds())
		}
	}
	return b
}

// budgetLeft returns what the next preemption in a pool may lose. The first in an hour may lose any amount,
// unless the budget is 0: otherwise a large job could never preempt in a small pool.
func (b *preemptionBounds) budgetLeft(s *state.State, pool string, now int64) int64 {
	lost := int64(min(s.Preemptions().LostInLastHour(pool, now), math.MaxInt64))
	if b.budgets == nil || lost == 0 && b.budgets[pool] > 0 {
		return math.MaxInt64
	}
	return max(b.budgets[pool]-lost, 0)
}

// nodePart returns the part of a node that a task takes, by the resource of which it takes most, counted in
// thousandths of the node's CPUs.
func nodePart(t state.Shape, w *state.Worker) int64 {
	part := int64(state.TaskAmount(state.Shape{CPUMilli: t.CPUMilli, Memory: t.Memory, Exclusive: t.Exclusive}, w))
	if t.GPU > 0 && w.Capacity.GPU > 0 {
		part = max(part, w.Capacity.CPUMilli*t.GPU*int64(state.DevicePart(&t, w))/(w.Capacity.GPU*state.WholeDevice))
	}
	return part
}
