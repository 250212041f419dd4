// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"

	"github.com/volley-batch/volley/internal/job/score"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ScoreGroupOf describes the group in which task i ranks, in time linear in its size; nil: the job has no Metric.over.
func ScoreGroupOf(j *Job, i uint64) *volleyv1.ScoreGroup {
	groups := score.Groups(j.Spec.GetNextInScoreGroup())
	if len(groups) == 0 {
		return nil
	}
	return score.Of(j.Spec.GetMetric()).SummarizeGroup(groups.Members(i), func(task uint64) (float64, bool) {
		if task >= j.Size || !j.taskSucceeded(task) {
			return math.NaN(), false
		}
		return j.metricOf(task), EarlyStopOf(j, task) != nil
	})
}

// bestOfCompleteGroup returns the best task and the mean of task i's group. The mean is NaN until the group is complete.
func bestOfCompleteGroup(j *Job, i uint64) (best uint64, mean float64) {
	for task := range score.Groups(j.Spec.GetNextInScoreGroup()).Walk(i) {
		if task >= j.Size || !j.taskSucceeded(task) { // mostly the very next one
			return i, math.NaN()
		}
	}
	g := ScoreGroupOf(j, i)
	if !g.GetComplete() {
		return i, math.NaN()
	}
	return g.GetBestIndex(), g.GetMean()
}
