// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"encoding/json"
	"math"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	withGP  = "sampler: SAMPLER_GP "
	withTPE = "sampler: SAMPLER_TPE "

	rateParam  = `params {name: "lr" float_range {min: 1e-6 max: 1 scale: SCALE_LOG}}`
	depthParam = `params {name: "depth" int_range {min: 1 max: 20}}`
	optParam   = `params {name: "opt" choices {values: [{string_value: "a"}, {string_value: "b"}, {string_value: "c"}]}}`
	seedParam  = `params {name: "seed" repeat: 2}`
)

type testPoint struct {
	LR, Depth, Seed float64
	Opt             string
}

// forEachSampler runs a test for each adaptive sampler, which it gets as a field of a sweep.
func forEachSampler(t *testing.T, test func(t *testing.T, sampler string)) {
	t.Helper()
	for name, sampler := range map[string]string{"gp": withGP, "tpe": withTPE} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, sampler)
		})
	}
}

func newTestSearch(t testing.TB, params string, seed uint64, points []string) *Search {
	t.Helper()
	sweep := &volleyv1.Sweep{}
	if err := prototext.Unmarshal([]byte("points: 100 startup_points: 10 "+params), sweep); err != nil {
		t.Fatal(err)
	}
	sweep.Seed = seed
	s, err := NewSearch(sweep, points)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// runTrials runs one trial after the other.
func runTrials(t *testing.T, s *Search, trials int, train func(testPoint) Result) (texts []string, points []testPoint, results []Result) {
	t.Helper()
	for range trials {
		for _, text := range s.DrawTrial(results) {
			var p testPoint
			if err := json.Unmarshal([]byte(text), &p); err != nil {
				t.Fatal(err)
			}
			texts, points, results = append(texts, text), append(points, p), append(results, train(p))
		}
	}
	return texts, points, results
}

func lossOf(loss float64) Result { return Result{HasLoss: true, Loss: loss} }

func TestSearchGathersWhereResultsAreGood(t *testing.T) {
	t.Parallel()
	forEachSampler(t, func(t *testing.T, sampler string) {
		// A third of random points would be good.
		isLowRate := func(p testPoint) bool { return p.LR < 1e-4 }
		isB := func(p testPoint) bool { return p.Opt == "b" }
		for name, tt := range map[string]struct {
			params string
			isGood func(testPoint) bool
			bad    [2]Result // by seed
		}{
			"log":                     {rateParam, isLowRate, [2]Result{lossOf(2)}},
			"integer":                 {rateParam + depthParam, func(p testPoint) bool { return p.Depth > 14 }, [2]Result{lossOf(2)}},
			"categorical":             {rateParam + optParam, isB, [2]Result{lossOf(2)}},
			"failed":                  {rateParam, isLowRate, [2]Result{{HasFailed: true}}},
			"infinite":                {rateParam, isLowRate, [2]Result{lossOf(math.Inf(1))}},
			"stopped with a low loss": {rateParam, isLowRate, [2]Result{{HasLoss: true, StoppedAt: 3}}},
			"one lucky seed":          {rateParam + seedParam, isLowRate, [2]Result{lossOf(0), lossOf(9)}},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				var late []testPoint
				for seed := range uint64(5) {
					_, points, _ := runTrials(t, newTestSearch(t, sampler+tt.params, seed, nil), 40, func(p testPoint) Result {
						if tt.isGood(p) {
							return lossOf(1)
						}
						return tt.bad[int(p.Seed)]
					})
					late = append(late, points[len(points)/2:]...)
				}
				all, bad := len(late), len(slices.DeleteFunc(late, tt.isGood))
				if bad*5 > all*2 {
					t.Errorf("%d of %d late points are bad", bad, all)
				}
			})
		}
	})
}

func TestSearchContinuesFromItsPoints(t *testing.T) {
	t.Parallel()
	forEachSampler(t, func(t *testing.T, sampler string) {
		const params = rateParam + depthParam + optParam + seedParam
		texts, _, results := runTrials(t, newTestSearch(t, sampler+params, 1, nil), 20, func(p testPoint) Result { return lossOf(math.Abs(p.Depth - 5)) })
		if diff := cmp.Diff(texts[38:], newTestSearch(t, sampler+params, 1, texts[:38]).DrawTrial(results[:38])); diff != "" {
			t.Error(diff)
		}
	})
}

func TestSearchDrawsEachAllowedPointOnce(t *testing.T) {
	t.Parallel()
	forEachSampler(t, func(t *testing.T, sampler string) {
		const params = optParam + `params {name: "depth" int_range {min: 1 max: 20} when: 'opt == "a"'} exclude: 'opt == "c"'`
		texts, points, _ := runTrials(t, newTestSearch(t, sampler+params, 0, nil), 22, func(p testPoint) Result { return lossOf(p.Depth) })
		if len(slices.Compact(slices.Sorted(slices.Values(texts[:21])))) != 21 {
			t.Errorf("a point is repeated before all 21 are drawn: %s", texts)
		}
		for _, p := range points {
			if p.Opt == "c" || (p.Depth > 0) != (p.Opt == "a") {
				t.Errorf("%+v is not in the space", p)
			}
		}
	})
}

func TestAdoptTrial(t *testing.T) {
	t.Parallel()
	s := newTestSearch(t, withGP+rateParam+optParam+seedParam+`params {name: "depth" float_range {min: 8 max: 64 multiple_of: 8}}`, 0, nil)
	want := []string{`{"lr":0.5,"opt":"a","seed":0,"depth":16}`, `{"lr":0.5,"opt":"a","seed":1,"depth":16}`}
	if diff := cmp.Diff(want, s.AdoptTrial(`{"opt":"a","depth":16,"lr":0.5,"seed":4}`)); diff != "" {
		t.Error(diff)
	}
	for _, text := range []string{
		want[1], `{"lr":2,"opt":"a","depth":16}`, `{"lr":0.5,"opt":"d","depth":16}`, `{"lr":0.5,"opt":"a","depth":17}`,
		`{"lr":0.5,"depth":16}`, `{"lr":0.1,"opt":"a","depth":16,"x":1}`, ``,
	} {
		if s.AdoptTrial(text) != nil {
			t.Errorf("%s was adopted", text)
		}
	}
}

func TestTrialsCountWithinTheirValues(t *testing.T) {
	t.Parallel()
	forEachSampler(t, func(t *testing.T, sampler string) {
		offsets := map[string]float64{"a": 0, "b": 100, "c": 200}
		bestDepths := map[string]float64{"a": 3, "b": 10, "c": 18}
		s := newTestSearch(t, sampler+optParam+depthParam+rateParam, 1, nil)
		s.SetPer([]string{"opt"})
		_, points, results := runTrials(t, s, 90, func(p testPoint) Result {
			return Result{HasLoss: true, Loss: offsets[p.Opt] + math.Abs(p.Depth-bestDepths[p.Opt]), Value: p.Opt}
		})
		for value, offset := range offsets {
			drawn := 0
			best := math.Inf(1)
			for i, p := range points {
				if p.Opt == value {
					drawn++
					best = min(best, results[i].Loss-offset)
				}
			}
			if drawn < 15 || best > 1 {
				t.Errorf("%s has %d of 90 trials, and its best is %v from the optimum", value, drawn, best)
			}
		}
	})
}
