// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxTraits      = 3
	maxTraitParams = 30
	// minTraitScore is the χ² that chance reaches about once in 50 times.
	minTraitScore = 5.4
	// minTraitGap is how much larger a trait's share of the failed tasks must be than that of the others.
	minTraitGap = 0.25
	// minFailedForBound: fewer tasks often lie at one end of some parameter by chance.
	minFailedForBound = 4
)

// A commonTrait holds for Failed of OfFailed tasks, and for Succeeded of OfSucceeded.
type commonTrait struct {
	// Param is empty for the node.
	Param, Relation, Value                   string
	Failed, OfFailed, Succeeded, OfSucceeded int
}

// score is Pearson's χ², or 0 if the trait is not typical of the failed tasks.
func (t commonTrait) score() float64 {
	failed, succeeded := float64(t.OfFailed), float64(t.OfSucceeded)
	gap := float64(t.Failed)/failed - float64(t.Succeeded)/succeeded
	if 2*t.Failed <= t.OfFailed || gap < minTraitGap {
		return 0
	}
	share := float64(t.Failed+t.Succeeded) / (failed + succeeded)
	return gap * gap / (share * (1 - share) * (1/failed + 1/succeeded))
}

func compareTraits(a, b commonTrait) int { return cmp.Compare(b.score(), a.score()) }

// findCommonTraits returns the node and the parameter values that set failed tasks apart, the clearest first.
func findCommonTraits(failed, succeeded []*volleyv1.Child) (traits []commonTrait) {
	if len(failed) < 2 || len(succeeded) == 0 {
		return nil
	}
	var names fieldNames
	var tasks [][]resultField
	for _, c := range slices.Concat(failed, succeeded) {
		fields := append([]resultField{{Text: lastAttemptOf(c).GetNode(), Number: math.NaN()}}, parseFields(c.GetParams())...)
		names, tasks = names.withNamesOf(fields, maxTraitParams), append(tasks, fields)
	}
	for _, name := range names {
		var values []resultField
		for _, fields := range tasks {
			values = append(values, findField(fields, name))
		}
		best := slices.MinFunc(listTraits(name, values[:len(failed)], values[len(failed):]), compareTraits)
		// A small job cannot reach the score, even with a trait that has no exception.
		if best.score() >= minTraitScore || best.Failed == best.OfFailed && best.Succeeded == 0 {
			traits = append(traits, best)
		}
	}
	slices.SortStableFunc(traits, compareTraits)
	return firstRows(traits, maxTraits)
}

// listTraits tries each value of the failed tasks, and then their lowest and highest as bounds.
func listTraits(param string, failed, succeeded []resultField) (traits []commonTrait) {
	addTrait := func(relation, value string, holds func(resultField) bool) {
		traits = append(traits, commonTrait{param, relation, value, countMatches(failed, holds), len(failed), countMatches(succeeded, holds), len(succeeded)})
	}
	for _, v := range failed {
		addTrait("=", v.Text, func(f resultField) bool { return f.Text == v.Text })
	}
	if len(failed) >= minFailedForBound {
		byNumber := func(a, b resultField) int { return cmp.Compare(a.Number, b.Number) }
		low, high := slices.MinFunc(failed, byNumber), slices.MaxFunc(failed, byNumber)
		addTrait("≥", low.Text, func(f resultField) bool { return f.Number >= low.Number })
		addTrait("≤", high.Text, func(f resultField) bool { return f.Number <= high.Number })
	}
	return traits
}

func countMatches(values []resultField, holds func(resultField) bool) (n int) {
	for _, v := range values {
		if holds(v) {
			n++
		}
	}
	return n
}
