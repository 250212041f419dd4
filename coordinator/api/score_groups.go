// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// scoreGroups has, by task, the groups that one listing has seen. So each group is summed up once, and its rows agree.
type scoreGroups map[uint64]*volleyv1.ScoreGroup

// groupOf is state.ScoreGroupOf.
func (seen scoreGroups) groupOf(j *state.Job, task uint64) *volleyv1.ScoreGroup {
	groups := score.Groups(j.Spec.GetNextInScoreGroup())
	if len(groups) > 0 && seen[task] == nil {
		g := state.ScoreGroupOf(j, task)
		for member := range groups.Walk(task) {
			seen[member] = g
		}
	}
	return seen[task]
}

// sortByGroup orders ranked tasks, all of which were seen, by their groups. Within a group their order stays.
func (seen scoreGroups) sortByGroup(tasks []state.Best, rule score.Rule, onePerGroup bool) []state.Best {
	slices.SortStableFunc(tasks, func(a, b state.Best) int { return rule.CompareGroups(seen[a.Index], seen[b.Index]) })
	if !onePerGroup {
		return tasks
	}
	return slices.CompactFunc(tasks, func(a, b state.Best) bool { return seen[a.Index] == seen[b.Index] })
}
