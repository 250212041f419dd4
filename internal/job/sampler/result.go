// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"cmp"
	"math"
	"slices"
)

// Result is what has become of a task. It is zero while the task waits or runs.
type Result struct {
	HasLoss bool
	// Loss is its score, negated if higher is better.
	Loss float64
	// HasFailed is set if it has ended without a number, for whatever reason.
	HasFailed bool
	// StoppedAt is the step at which a stop rule has ended it; 0: it has run to its end.
	StoppedAt uint64
	// Value is that of metric.per. Only losses of one value are compared.
	Value string
}

// lastStep is reached by a trial that no rule has stopped.
const lastStep = math.MaxUint64

// outcome is what the repeats of a trial have given so far.
type outcome struct {
	number  int
	hasLoss bool
	// loss is the mean of the repeats that have one.
	loss float64
	// hasFailed is set if a repeat has.
	hasFailed bool
	// reached is the step to which it has come. Losses at different steps cannot be compared.
	reached uint64
	value   string
}

// combineRepeats returns an outcome for each of so many trials. results may end early.
func combineRepeats(results []Result, repeats, trials int) []outcome {
	outcomes := make([]outcome, trials)
	for number := range outcomes {
		trial := outcome{number: number, reached: lastStep}
		count := 0.0
		for _, r := range results[min(number*repeats, len(results)):min((number+1)*repeats, len(results))] {
			trial.hasFailed = trial.hasFailed || r.HasFailed
			if r.HasLoss {
				count++
				trial.hasLoss = true
				trial.value = r.Value
				trial.loss += (r.Loss - trial.loss) / count
				trial.reached = min(trial.reached, cmp.Or(r.StoppedAt, lastStep))
			}
		}
		outcomes[number] = trial
	}
	return outcomes
}

// compareOutcomes puts the better first. A stopped trial ranks after those that came further.
func compareOutcomes(a, b outcome) int {
	return cmp.Or(cmp.Compare(b.reached, a.reached), cmp.Compare(a.loss, b.loss))
}

// rankedOutcome is an outcome with a loss.
type rankedOutcome struct {
	outcome
	// share is the part of the trials of its value that rank before it.
	share float64
}

// rankOutcomes returns those with a loss, the best first, and how many values they have. Of equal ones, the earlier is first.
func rankOutcomes(outcomes []outcome) (ranked []rankedOutcome, values int) {
	sizes := map[string]float64{}
	for _, trial := range outcomes {
		if trial.hasLoss {
			ranked = append(ranked, rankedOutcome{outcome: trial})
			sizes[trial.value]++
		}
	}
	slices.SortFunc(ranked, func(a, b rankedOutcome) int {
		return cmp.Or(compareOutcomes(a.outcome, b.outcome), cmp.Compare(a.number, b.number))
	})
	better := map[string]float64{}
	for i, trial := range ranked {
		ranked[i].share = better[trial.value] / sizes[trial.value]
		better[trial.value]++
	}
	return ranked, len(sizes)
}
