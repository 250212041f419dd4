// SPDX-License-Identifier: Apache-2.0

package score

import (
	"fmt"
	"math"
	"testing"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// seriesOf takes pairs of a step and a value.
func seriesOf(pairs ...float64) *volleyv1.MetricSeries {
	s := &volleyv1.MetricSeries{}
	for i := 0; i < len(pairs); i += 2 {
		s.Steps = append(s.Steps, uint64(pairs[i]))
		s.Values = append(s.Values, pairs[i+1])
	}
	return s
}

func numberedSeries(values ...float64) *volleyv1.MetricSeries {
	s := &volleyv1.MetricSeries{Counted: true, Values: values}
	for i := range values {
		s.Steps = append(s.Steps, uint64(i+1))
	}
	return s
}

func describeStep(goal volleyv1.Goal, h *metrichistory.History, taskScore float64) string {
	step := BestOf(&volleyv1.Metric{Goal: goal}).StepOf(h, taskScore)
	if step == nil {
		return "none"
	}
	return fmt.Sprint(step.GetStep(), " ", step.GetValues())
}

func TestStepOf(t *testing.T) {
	t.Parallel()
	nan := math.NaN()
	for name, c := range map[string]struct {
		main, other *volleyv1.MetricSeries
		score       float64
		want        string
	}{
		"the same steps":              {seriesOf(1, 9, 2, 3, 3, 5), seriesOf(1, 7, 2, 8, 3, 9), 3, `2 {"x":8}`},
		"the first of a tie":          {seriesOf(1, 3, 2, 4, 3, 3), seriesOf(1, 7, 2, 8, 3, 9), 3, `1 {"x":7}`},
		"NaN is never best":           {seriesOf(1, nan, 2, 4, 3, nan), seriesOf(1, 7, 2, nan, 3, 9), 4, `2 {"x":null}`},
		"nothing finite":              {seriesOf(1, nan), seriesOf(1, 7), 4, "none"},
		"no history":                  {seriesOf(), seriesOf(1, 7), 4, "none"},
		"a score of zero":             {seriesOf(0, 0, 1, 4), seriesOf(0, 7, 1, 8), 0, `0 {"x":7}`},
		"a better final evaluation":   {seriesOf(1, 0.9, 2, 1), seriesOf(1, 7, 2, 8), 0.87, "none"},
		"a result with more digits":   {seriesOf(1, 0.25, 2, 1), seriesOf(1, 7, 2, 8), 0.24998, `1 {"x":7}`},
		"a history of 32 bits":        {seriesOf(1, float64(float32(0.1)), 2, 1), seriesOf(1, 7, 2, 8), 0.1, `1 {"x":7}`},
		"logged between evaluations":  {seriesOf(99, 3, 199, 5), seriesOf(50, 7, 100, 8, 150, 9, 200, 6), 3, `99 {}`},
		"training after the last one": {seriesOf(100, 3, 200, 5), seriesOf(50, 7, 100, 8, 290, 9), 3, `100 {"x":8}`},
		"the other counts batches":    {seriesOf(1, 9, 2, 3, 3, 5), seriesOf(1, 7, 2, 8, 300, 9), 3, `2 {}`},
		"the other counts epochs":     {seriesOf(2, 3, 4, 5, 40, 6), seriesOf(1, 7, 2, 8, 3, 9), 3, `2 {}`},
		"a test at each new best":     {seriesOf(1, 9, 2, 3, 3, 5, 4, 5, 5, 6), seriesOf(1, 7, 2, 8), 3, `2 {"x":8}`},
		"numbered together":           {numberedSeries(9, 3, 5), numberedSeries(7, 8, 9), 3, `2 {"x":8}`},
		"numbered apart":              {numberedSeries(9, 3, 5), numberedSeries(6, 7, 8, 9), 3, `2 {}`},
		"only one is numbered":        {seriesOf(1, 3), numberedSeries(7), 3, `1 {}`},
	} {
		c.main.Name = "loss"
		c.other.Name = "x"
		h := &metrichistory.History{Main: "loss"}
		h.Continue([]*volleyv1.MetricSeries{c.other, c.main})
		if got := describeStep(volleyv1.Goal_GOAL_MIN, h, c.score); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// The job's metric at the time of the run is loss, and a later job ranks by acc.
func TestValuesAtTheBestStepSurviveThinning(t *testing.T) {
	t.Parallel()
	addSteps := func(h *metrichistory.History, first, last int) {
		for step := first; step <= last; step++ {
			_ = h.Add("x", uint64(step), float64(step)) // no step goes back
			_ = h.Add("loss", uint64(step), math.Abs(float64(step-4321)))
			_ = h.Add("acc", uint64(step), -math.Abs(float64(step-12345)))
		}
	}
	before := &metrichistory.History{Main: "loss"}
	addSteps(before, 1, 9000)
	resumed := &metrichistory.History{Main: "loss"}
	addSteps(resumed, 8001, 30000)
	all := &metrichistory.History{Main: "loss"}
	all.Continue(before.Series())
	all.Continue(resumed.Series())
	if got := describeStep(volleyv1.Goal_GOAL_MIN, all, 0); got != `4321 {"x":4321,"acc":-8024}` {
		t.Errorf("by loss: got %s", got)
	}
	all = &metrichistory.History{Main: "acc"}
	all.Continue(resumed.Series())
	if got := describeStep(volleyv1.Goal_GOAL_MAX, all, 0); got != `12345 {"loss":8024,"x":12345}` {
		t.Errorf("by acc: got %s", got)
	}
}
