// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/benchtest"
)

// unitParams returns the parameters x0, x1, … from 0 to 1.
func unitParams(count int) string {
	var params strings.Builder
	for i := range count {
		fmt.Fprintf(&params, `params {name: "x%d" float_range {min: 0 max: 1}}`, i)
	}
	return params.String()
}

type unitPoint struct{ X0, X1 float64 }

// offset is the distance from the best point.
func (p unitPoint) offset() float64 { return math.Hypot(p.X0-0.3, p.X1-0.8) }

func parseUnitPoint(t testing.TB, text string) (p unitPoint) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		t.Fatal(err)
	}
	return p
}

// runTogether draws each trial while the atOnce-1 before it still run.
func runTogether(t testing.TB, s *Search, trials, atOnce int, train func(unitPoint) Result) (points []unitPoint, results []Result) {
	t.Helper()
	for range trials {
		p := parseUnitPoint(t, s.DrawTrial(results[:max(0, len(results)-atOnce+1)])[0])
		points = append(points, p)
		results = append(results, train(p))
	}
	return points, results
}

func TestGPFindsTheBestPoint(t *testing.T) {
	t.Parallel()
	bowl := func(p unitPoint, _ *rand.Rand) Result { return lossOf(p.offset() * p.offset()) }
	beyondCliff := func(bad func(unitPoint) Result) func(unitPoint, *rand.Rand) Result {
		return func(p unitPoint, _ *rand.Rand) Result {
			if p.X0 > 0.4 {
				return bad(p)
			}
			return bowl(p, nil)
		}
	}
	// Of 40 random points, the nearest would be 0.07 away, and the best under noise more.
	for name, tt := range map[string]struct {
		params, atOnce int
		train          func(unitPoint, *rand.Rand) Result
		within         float64
	}{
		"smooth":                {2, 1, bowl, 0.005},
		"twelve at once":        {2, 12, bowl, 0.02},
		"irrelevant parameters": {8, 4, bowl, 0.02},
		"diverging":             {2, 4, beyondCliff(func(p unitPoint) Result { return lossOf(math.Exp(300 * p.X0)) }), 0.03},
		"not a number":          {2, 4, beyondCliff(func(unitPoint) Result { return lossOf(math.NaN()) }), 0.01},
		"failing":               {2, 4, beyondCliff(func(unitPoint) Result { return Result{HasFailed: true} }), 0.01},
		"plateau":               {2, 4, func(p unitPoint, _ *rand.Rand) Result { return lossOf(min(p.offset(), 0.25)) }, 0.03},
		"noisy":                 {2, 4, func(p unitPoint, r *rand.Rand) Result { return lossOf(p.offset() + 0.03*r.NormFloat64()) }, 0.05},
		"failing by accident": {2, 4, func(p unitPoint, r *rand.Rand) Result {
			if r.IntN(4) == 0 {
				return Result{HasFailed: true}
			}
			return bowl(p, r)
		}, 0.01},
		"stopped early": {2, 4, func(p unitPoint, _ *rand.Rand) Result {
			if p.offset() > 0.2 {
				return Result{HasLoss: true, Loss: p.offset() - 5, StoppedAt: 1}
			}
			return bowl(p, nil)
		}, 0.03},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var offsets []float64
			for seed := range uint64(3) {
				random := rand.New(rand.NewPCG(seed, 0))
				s := newTestSearch(t, withGP+unitParams(tt.params), seed, nil)
				points, results := runTogether(t, s, 40, tt.atOnce, func(p unitPoint) Result { return tt.train(p, random) })
				losses := comparableLosses(combineRepeats(results, 1, len(results)))
				offsets = append(offsets, points[slices.Index(losses, slices.Min(losses))].offset())
			}
			slices.Sort(offsets)
			if offsets[1] > tt.within {
				t.Errorf("the best trials are %.3f from the best point, want a median of %v", offsets, tt.within)
			}
		})
	}
}

func TestGPKeepsTrialsThatRunTogetherApart(t *testing.T) {
	t.Parallel()
	s := newTestSearch(t, withGP+unitParams(2), 0, nil)
	_, results := runTogether(t, s, 10, 1, func(p unitPoint) Result { return lossOf(p.offset()) })
	var points []unitPoint
	for range 8 {
		p := parseUnitPoint(t, s.DrawTrial(results)[0])
		if slices.ContainsFunc(points, func(q unitPoint) bool { return math.Hypot(p.X0-q.X0, p.X1-q.X1) < 0.01 }) {
			t.Errorf("%v is beside one of %v", p, points)
		}
		points = append(points, p)
	}
}

func TestGPStartsInTheGapsBetweenAdoptedTrials(t *testing.T) {
	t.Parallel()
	s := newTestSearch(t, withGP+unitParams(2), 0, nil)
	var tenths []int
	for i := range 10 {
		texts := s.AdoptTrial(fmt.Sprintf(`{"x0":0.%d5,"x1":0.5}`, min(i, 3)))
		if texts == nil {
			texts = s.DrawTrial(nil)
		}
		tenths = append(tenths, int(10*parseUnitPoint(t, texts[0]).X0))
	}
	if diff := cmp.Diff([]int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, slices.Sorted(slices.Values(tenths))); diff != "" {
		t.Error(diff)
	}
}

// adoptRandomTrials gives a search of unitParams so many trials, and returns their results.
func adoptRandomTrials(t testing.TB, s *Search, params, trials int) (results []Result) {
	t.Helper()
	random := rand.New(rand.NewPCG(0, 0))
	for range trials {
		members := make([]string, params)
		for i := range members {
			members[i] = fmt.Sprintf(`"x%d":%v`, i, random.Float64())
		}
		texts := s.AdoptTrial("{" + strings.Join(members, ",") + "}")
		results = append(results, lossOf(parseUnitPoint(t, texts[0]).offset()))
	}
	return results
}

func TestGPLearnsFromAdoptedTrials(t *testing.T) {
	t.Parallel()
	s := newTestSearch(t, withGP+unitParams(3), 0, nil)
	if p := parseUnitPoint(t, s.DrawTrial(adoptRandomTrials(t, s, 3, 500))[0]); p.offset() > 0.03 {
		t.Errorf("the first drawn point is %v", p)
	}
}

func TestGPSearchesSpacesWithLittleToChoose(t *testing.T) {
	t.Parallel()
	for name, params := range map[string]string{
		"only a repeat":   seedParam,
		"one value":       `params {name: "lr" float_range {min: 1 max: 1}}`,
		"constant beside": depthParam + `params {name: "lr" choices {values {double_value: 1}}}`,
		"weights":         depthParam + `params {name: "opt" choices {values: [{string_value: "a"}, {string_value: "b"}] weights: [1, 99]}}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTestSearch(t, withGP+params, 0, nil)
			random := rand.New(rand.NewPCG(0, 0))
			texts, _, _ := runTrials(t, s, 15, func(testPoint) Result { return lossOf(random.Float64()) })
			if _, err := NewSearch(s.sweep, texts); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestListsOfSortedNumbersHaveAnOrder(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]bool{
		`{int_value: 16}, {int_value: 32}, {int_value: 64}`:        true,
		`{int_value: 1}, {double_value: 0.1}, {double_value: 0}`:   true,
		`{int_value: 32}, {int_value: 16}, {int_value: 64}`:        false,
		`{int_value: 16}, {int_value: 32}, {string_value: "auto"}`: false,
	} {
		s := newTestSearch(t, withGP+`params {name: "size" choices {values: [`+values+`]}}`, 0, nil)
		if got := !newCube(s.sweep, s.space).sides[0].IsCategorical; got != want {
			t.Errorf("%s has an order: %v", values, got)
		}
	}
}

func BenchmarkDrawTrial(b *testing.B) {
	for name, sampler := range map[string]string{"gp": withGP, "tpe": withTPE} {
		for _, size := range []struct{ params, trials int }{{6, 50}, {6, 200}, {20, 200}, {6, benchtest.Size(9000)}} {
			b.Run(fmt.Sprintf("sampler=%s/params=%d/trials=%d", name, size.params, size.trials), func(b *testing.B) {
				s := newTestSearch(b, sampler+unitParams(size.params), 0, nil)
				results := adoptRandomTrials(b, s, size.params, size.trials)
				b.ReportAllocs()
				for b.Loop() {
					results[0].Loss += 1e-9 // as after a new result, the model is fitted again
					s.DrawTrial(results)
					s.trials = s.trials[:size.trials]
					clear(s.drawn)
				}
			})
		}
	}
}
