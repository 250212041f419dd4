// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"slices"
)

// StepsBefore returns the steps that a step follows, directly or not, the nearest first.
func (g *Graph) StepsBefore(step int) []int {
	steps := []int{step}
	isSeen := make([]bool, len(g.Names))
	for next := 0; next < len(steps); next++ {
		for _, earlier := range g.Predecessors(steps[next]) {
			if !isSeen[earlier] {
				steps = append(steps, earlier)
				isSeen[earlier] = true
			}
		}
	}
	return steps[1:]
}

// Follows reports whether step a comes after step b, directly or not.
func (g *Graph) Follows(a, b int) bool { return slices.Contains(g.StepsBefore(a), b) }
