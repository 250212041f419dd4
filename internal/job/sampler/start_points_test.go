// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTPELearnsFromItsStartPoint(t *testing.T) {
	t.Parallel()
	// Only a tenth of the range gives results.
	train := func(p testPoint) Result {
		if p.Depth < 19 {
			return Result{}
		}
		return lossOf(1)
	}
	const search = rateParam + depthParam + `start_points {columns: "depth" cells {int_value: 25}}`
	good := 0
	for seed := range uint64(20) {
		s := newTestSearch(t, withTPE+search, seed, nil)
		s.sweep.StartupPoints = 1
		_, points, _ := runTrials(t, s, 2, train)
		if points[0].Depth != 25 {
			t.Fatalf("the first point is %v", points[0])
		}
		if points[1].Depth > 13 {
			good++
		}
	}
	if good < 13 { // 7 by chance
		t.Errorf("%d of 20 second points are near the start point", good)
	}
}

func TestStartPointsOffTheAxesDoNotBreakSearch(t *testing.T) {
	t.Parallel()
	forEachSampler(t, func(t *testing.T, sampler string) {
		const search = rateParam + depthParam + optParam + seedParam + `start_points {columns: ["lr", "depth", "opt"] cells: [
		{int_value: 0}, {double_value: -2.5}, {string_value: "none"},
		{double_value: 50 text: "50.0"}, {string_value: "null" json: true}, {string_value: "b"}]}`
		train := func(p testPoint) Result { return lossOf(math.Abs(p.LR)) }
		texts, points, results := runTrials(t, newTestSearch(t, sampler+search, 0, nil), 40, train)
		want := []string{`{"lr":0,"depth":-2.5,"opt":"none","seed":1}`, `{"lr":50.0,"depth":null,"opt":"b","seed":0}`}
		if diff := cmp.Diff(want, texts[1:3]); diff != "" {
			t.Errorf("start points (-want +got):\n%s", diff)
		}
		for _, p := range points[4:] {
			if p.LR < 1e-6 || p.LR > 1 || p.Opt == "none" {
				t.Errorf("%v was drawn", p)
			}
		}
		continued := newTestSearch(t, sampler+search, 0, texts[:60])
		if diff := cmp.Diff(texts[60:62], continued.DrawTrial(results[:60])); diff != "" {
			t.Errorf("a continued search draws otherwise (-want +got):\n%s", diff)
		}
		if again := continued.AdoptTrial(texts[0]); again != nil {
			t.Errorf("a start point is adopted again: %s", again)
		}
	})
}
