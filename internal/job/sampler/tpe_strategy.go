// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/volley-batch/volley/internal/job/sampler/tpe"
	"github.com/volley-batch/volley/sharding"
)

const (
	// tpeCandidates are compared for each point.
	tpeCandidates = 24
	// maxGood and maxRest bound the two groups of trials, and so the time of a draw. The newest of the rest count.
	maxGood, maxRest = 25, 500
)

// tpeStrategy is `sampler: tpe`. It is released, so what it draws must not change.
type tpeStrategy struct{}

// propose finds no point at the start, while no trial has a result, and if no candidate is new.
func (tpeStrategy) propose(s *Search, random *rand.Rand, outcomes []outcome) (best sharding.Point, found bool) {
	goodTrials, otherTrials := divideTrials(s.trials, outcomes)
	if s.isStarting() || len(goodTrials) == 0 {
		return best, false
	}
	good := tpe.NewDensity(goodTrials, s.space.Categorical())
	rest := tpe.NewDensity(otherTrials, s.space.Categorical())
	bestGain := math.Inf(-1)
	for range tpeCandidates {
		point, isNew := s.newPointAt(good.DrawPosition(random))
		if !isNew {
			continue
		}
		at, _ := s.space.Locate(point)
		if gain := good.LogAt(at) - rest.LogAt(at); gain > bestGain {
			best = point
			bestGain = gain
			found = true
		}
	}
	return best, found
}

// divideTrials returns the best tenth of the trials, but at most half of those with a result, and the others. Both keep their order.
// With several values, trials count by their rank within their own, and the best of each is good.
func divideTrials(trials [][]sharding.Interval, outcomes []outcome) (good, rest [][]sharding.Interval) {
	ranked, values := rankOutcomes(outcomes)
	slices.SortFunc(ranked, func(a, b rankedOutcome) int {
		return cmp.Or(cmp.Compare(a.share, b.share), cmp.Compare(a.number, b.number))
	})
	isGood := make([]bool, len(trials))
	for _, trial := range ranked[:min(max((len(trials)+9)/10, values), (len(ranked)+1)/2, maxGood)] {
		isGood[trial.number] = true
	}
	for number, at := range trials {
		if isGood[number] {
			good = append(good, at)
		} else {
			rest = append(rest, at)
		}
	}
	return good, rest[max(0, len(rest)-maxRest):]
}
