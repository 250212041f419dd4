// SPDX-License-Identifier: Apache-2.0

package score

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Rule is metric.score with metric.goal. Equal rules give equal scores.
type Rule struct {
	kind       volleyv1.Score
	meanOfLast int
	maximize   bool
}

// Of returns the rule of a metric, which may be nil.
func Of(m *volleyv1.Metric) Rule {
	return Rule{m.GetScore(), int(m.GetMeanOfLast()), m.GetGoal() == volleyv1.Goal_GOAL_MAX}
}

// BestOf returns the rule that a metric would have with `score: best`.
func BestOf(m *volleyv1.Metric) Rule {
	return Of(&volleyv1.Metric{Goal: m.GetGoal(), Score: volleyv1.Score_SCORE_BEST})
}

// IsLast reports whether the score is the last value, which needs no history.
func (r Rule) IsLast() bool { return r.kind == volleyv1.Score_SCORE_UNSPECIFIED }

// Compare is negative if a is the better score. All that is not finite comes last.
func (r Rule) Compare(a, b float64) int { return cmp.Compare(r.costOf(a), r.costOf(b)) }

func (r Rule) costOf(v float64) float64 {
	switch {
	case !isFinite(v):
		return math.Inf(1)
	case r.maximize:
		return -v
	}
	return v
}

// OfValues returns the score of values in the order of their steps.
func (r Rule) OfValues(values []float64) float64 {
	v := math.NaN()
	switch {
	case len(values) == 0:
	case r.kind == volleyv1.Score_SCORE_BEST:
		v = slices.MinFunc(values, r.Compare)
	case r.kind == volleyv1.Score_SCORE_MEAN:
		v = meanOf(values[max(len(values)-r.meanOfLast, 0):])
	default:
		v = values[len(values)-1]
	}
	if !isFinite(v) {
		return math.NaN()
	}
	return v
}

// OfTask returns the score of a task with this history, which may be nil, and this value in its results, or NaN.
func (r Rule) OfTask(history *volleyv1.MetricSeries, result float64) float64 {
	switch {
	case r.IsLast(), len(history.GetValues()) == 0:
		return result
	case r.kind == volleyv1.Score_SCORE_BEST: // the result may be that of a final evaluation
		return r.OfValues([]float64{r.OfValues(history.GetValues()), result})
	}
	return r.OfValues(history.GetValues())
}

// BestAndLast returns those two values of a series that is not empty, or one if the last is the best.
func (r Rule) BestAndLast(s *volleyv1.MetricSeries) *volleyv1.MetricSeries {
	last := len(s.Values) - 1
	best := last
	for i, v := range s.Values {
		if r.Compare(v, s.Values[best]) < 0 {
			best = i
		}
	}
	out := &volleyv1.MetricSeries{Name: s.Name, Counted: s.Counted}
	for _, i := range slices.Compact([]int{best, last}) {
		out.Steps, out.Values = append(out.Steps, s.Steps[i]), append(out.Values, s.Values[i])
	}
	return out
}

// CompareGroups is negative if a ranks before b. Complete groups come first: one lucky seed must not win.
func (r Rule) CompareGroups(a, b *volleyv1.ScoreGroup) int {
	switch {
	case a.GetComplete() && !b.GetComplete():
		return -1
	case b.GetComplete() && !a.GetComplete():
		return 1
	}
	return cmp.Or(r.Compare(a.GetMean(), b.GetMean()), cmp.Compare(a.GetBestIndex(), b.GetBestIndex()))
}

// SummarizeGroup describes the group of these tasks, which are ascending and at least one.
func (r Rule) SummarizeGroup(tasks []uint64, scoreOf func(task uint64) (score float64, stoppedEarly bool)) *volleyv1.ScoreGroup {
	g := &volleyv1.ScoreGroup{First: tasks[0], Tasks: uint32(len(tasks)), Complete: true}
	var scores []float64
	best, bestStopped := math.NaN(), true
	for _, i := range tasks {
		v, stopped := scoreOf(i)
		g.Complete = g.Complete && isFinite(v) && !stopped
		if !isFinite(v) {
			continue
		}
		scores = append(scores, v)
		if bestStopped && !stopped || stopped == bestStopped && r.Compare(v, best) < 0 {
			g.BestIndex, best, bestStopped = i, v, stopped
		}
	}
	g.Scored, g.Mean = uint32(len(scores)), meanOf(scores)
	for _, v := range scores {
		g.Stddev = math.Hypot(g.Stddev, v-g.Mean)
	}
	g.Stddev /= math.Sqrt(float64(max(len(scores)-1, 1)))
	return g
}

// Describe names what a job is ranked by: "loss", or "loss (best, mean over seed)".
func Describe(m *volleyv1.Metric) string {
	var parts []string
	switch m.GetScore() {
	case volleyv1.Score_SCORE_BEST:
		parts = append(parts, "best")
	case volleyv1.Score_SCORE_MEAN:
		parts = append(parts, fmt.Sprintf("mean of last %d", m.GetMeanOfLast()))
	}
	if len(m.GetOver()) > 0 {
		parts = append(parts, "mean over "+strings.Join(m.GetOver(), " and "))
	}
	if IsPerValue(m) {
		parts = append(parts, "per "+strings.Join(m.GetPer(), " and "))
	}
	if parts == nil {
		return m.GetName()
	}
	return m.GetName() + " (" + strings.Join(parts, ", ") + ")"
}

// RankedValue returns the number that a listed task ranks by: the mean of its group, or else its own score.
func RankedValue(task *volleyv1.Child) float64 {
	if task.GetScoreGroup().GetScored() > 0 {
		return task.GetScoreGroup().GetMean()
	}
	return task.GetMetric()
}

func isFinite(v float64) bool { return math.Abs(v) <= math.MaxFloat64 }

// meanOf is 0 for no values.
func meanOf(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	return sum / float64(max(len(values), 1))
}
