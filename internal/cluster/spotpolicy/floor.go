// SPDX-License-Identifier: Apache-2.0

package spotpolicy

import (
	"context"
	"math"
	"slices"
)

// Floor returns a cost that no policy which meets the deadline can beat, even if it knows the future.
//
// It is the Lagrangian bound. If an hour of work earns a reward, the best schedule needs no account of the
// work done, and is found in one pass. Each reward gives a lower bound, and the bounds are concave in it.
func (s Scenario) Floor(ctx context.Context) (float64, error) {
	hours := 0.0
	for start := 0; start < s.Starts && ctx.Err() == nil; start++ {
		first := s.firstSample(start)
		low, high := s.SpotPrice, 64.0
		for high > low*1.0005 {
			third := math.Cbrt(high / low)
			if s.lowerBound(first, low*third) < s.lowerBound(first, high/third) {
				low *= third
			} else {
				high /= third
			}
		}
		hours += s.lowerBound(first, low)
	}
	return s.meanCost(hours), ctx.Err()
}

// lowerBound returns the least of cost + reward × missing work over all schedules, in hours on demand.
func (s Scenario) lowerBound(first int, reward float64) float64 {
	gap, lostReward := s.Traces[0].Gap.Hours(), reward*s.Changeover.Hours()
	best := reward * s.Work.Hours()
	bestEndingOn := slices.Repeat([]float64{math.Inf(1)}, len(s.Traces)+1)
	for sample := range s.samplesToDeadline() {
		afterChangeover := best + lostReward
		for machine, staying := range bestEndingOn {
			bestEndingOn[machine] = math.Inf(1)
			if machine == len(s.Traces) || s.Traces[machine].Available[first+sample] {
				bestEndingOn[machine] = min(staying, afterChangeover) + gap*(s.priceOf(machine)-reward)
				best = min(best, bestEndingOn[machine])
			}
		}
	}
	return best
}
