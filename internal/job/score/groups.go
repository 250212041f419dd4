// SPDX-License-Identifier: Apache-2.0

package score

import (
	"iter"
	"slices"
)

const (
	// MaxGroupedTasks bounds the sweeps with metric.over, whose specs have a number for each task, and those with
	// metric.per, whose rankings read each point.
	MaxGroupedTasks = 100_000
	// MaxGroupSize bounds the tasks of one group.
	MaxGroupSize = 1000
)

// Groups is JobSpec.next_in_score_group. If it is empty, each task is a group by itself.
type Groups []uint32

// Walk yields a task, and then the others of its group.
func (g Groups) Walk(task uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		i := task
		for range MaxGroupSize {
			if !yield(i) || i >= uint64(len(g)) || uint64(g[i]) == task {
				return
			}
			i = uint64(g[i])
		}
	}
}

// Members returns the tasks of a task's group, ascending.
func (g Groups) Members(task uint64) []uint64 { return slices.Sorted(g.Walk(task)) }
