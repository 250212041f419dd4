// SPDX-License-Identifier: Apache-2.0

package score

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	nan     = math.NaN()
	lowest  = Rule{kind: volleyv1.Score_SCORE_BEST}
	highest = Rule{kind: volleyv1.Score_SCORE_BEST, maximize: true}
)

func meanOfLast(n int) Rule { return Rule{kind: volleyv1.Score_SCORE_MEAN, meanOfLast: n} }

func TestScoreOfTask(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		history []float64
		result  float64
		want    string // last, lowest, highest, mean of last 2
	}{
		{[]float64{4, 1, 2}, 2, "2 1 4 1.5"},
		{[]float64{3}, 3, "3 3 3 3"},
		{nil, 7, "7 7 7 7"},
		{[]float64{4, 2}, 1, "1 1 4 3"},
		{[]float64{4, 1, nan}, nan, "NaN 1 4 NaN"},
		{[]float64{nan, math.Inf(-1), math.Inf(1), 2, 4}, 4, "4 2 4 3"},
		{[]float64{nan}, nan, "NaN NaN NaN NaN"},
	} {
		var got []any
		for _, rule := range []Rule{{}, lowest, highest, meanOfLast(2)} {
			got = append(got, rule.OfTask(&volleyv1.MetricSeries{Values: tt.history}, tt.result))
		}
		if fmt.Sprint(got...) != tt.want {
			t.Errorf("%v and the result %v: %v, want %s", tt.history, tt.result, got, tt.want)
		}
	}
}

// Each attempt thins its own values, and the next one goes back to a checkpoint.
func TestScoresSurviveThinningAndResumes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		joined := metrichistory.History{Main: "loss"}
		var all []float64
		for range 3 {
			all = all[:random.IntN(len(all)+1)]
			var attempt metrichistory.History
			for range metrichistory.KeptLast + random.IntN(8000) {
				all = append(all, random.NormFloat64())
				if err := attempt.Add("loss", uint64(len(all)), all[len(all)-1]); err != nil {
					t.Fatal(err)
				}
			}
			joined.Continue(attempt.Series())
			for _, rule := range []Rule{lowest, highest, meanOfLast(metrichistory.KeptLast)} {
				got, want := rule.OfTask(joined.MainSeries(), nan), rule.OfValues(all)
				if got != want {
					t.Errorf("seed %d, %+v of %d values: %v, want %v", seed, rule, len(all), got, want)
				}
			}
		}
	}
}

func TestIncompleteGroupsRankLast(t *testing.T) {
	t.Parallel()
	groups, scores := Groups{3, 4, 5, 0, 1, 2}, []float64{9, 1, 2, 7, nan, 3}
	groupOf := func(task uint64) *volleyv1.ScoreGroup {
		return lowest.SummarizeGroup(groups.Members(task), func(i uint64) (float64, bool) { return scores[i], i == 2 })
	}
	whole, diverged, stopped := groupOf(3), groupOf(1), groupOf(2)
	if whole.First != 0 || whole.Mean != 8 || whole.BestIndex != 3 || whole.Stddev != math.Sqrt2 || diverged.Scored != 1 || stopped.BestIndex != 5 {
		t.Errorf("%v; %v; %v", whole, diverged, stopped)
	}
	if lowest.CompareGroups(whole, diverged) >= 0 || lowest.CompareGroups(stopped, whole) <= 0 {
		t.Error("an incomplete group ranks first")
	}
}
