// SPDX-License-Identifier: Apache-2.0

package gp

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
)

// An outlier has more than outlierFactor times the upper quartile of the excess, or more than maxFence times its median.
const (
	outlierFactor = 3
	maxFence      = 1000
)

// measureExcess returns how far each loss is above the least, in units of the median of those that are above it. The
// losses must be finite. An outlier is drawn in, so that a trial that has diverged does not flatten all others.
func measureExcess(losses []float64) []float64 {
	least := slices.Min(losses)
	excess := make([]float64, len(losses))
	var above []float64
	for i, loss := range losses {
		excess[i] = loss/2 - least/2 // the whole difference could overflow
		if excess[i] > 0 {
			above = append(above, excess[i])
		}
	}
	if len(above) == 0 {
		return excess
	}
	slices.Sort(above)
	unit := above[(len(above)-1)/2]
	fence := min(outlierFactor*above[(len(above)-1)*3/4]/unit, maxFence)
	for i := range excess {
		excess[i] = min(excess[i]/unit, math.MaxFloat64)
		if excess[i] > fence {
			excess[i] = fence * (1 + math.Log1p(math.Log(excess[i]/fence)))
		}
	}
	return excess
}

// warp returns log(offset + excess) for each loss, standardized, and the logarithm of the Jacobian of that map. A large
// offset leaves the losses as they are, and a small one spreads out the best.
func warp(excess []float64, offset float64) (warped []float64, logJacobian float64) {
	warped = make([]float64, len(excess))
	for i, e := range excess {
		warped[i] = math.Log(offset + e)
	}
	n := float64(len(warped))
	total := sum(warped)
	floats.AddConst(-total/n, warped)
	deviation := math.Sqrt(floats.Dot(warped, warped) / n)
	if deviation < 1e-12 {
		return make([]float64, len(excess)), 0
	}
	floats.Scale(1/deviation, warped)
	return warped, -total - n*math.Log(deviation)
}
