// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func curveOf(values ...float64) (curve []Point) {
	for step, v := range values {
		curve = append(curve, Point{float64(step), v})
	}
	return curve
}

func sweepEndingWith(last Trial) Sweep {
	s := Sweep{Metric: "loss", Params: []string{"rate", "depth"}}
	for i, v := range []float64{0.5, 1, 2} {
		s.Trials = append(s.Trials, Trial{Params: []string{fmt.Sprint(i), fmt.Sprint(-i)}, Value: v, Curve: curveOf(3, v)})
	}
	last.Params = []string{"9", "9"}
	s.Trials = append(s.Trials, last)
	return s
}

func TestValueOffTheScaleIsMarkedInEachChart(t *testing.T) {
	for _, c := range []struct {
		value        float64
		above, below []float64
	}{{55000, []float64{55000}, nil}, {-55000, nil, []float64{-55000}}, {2.5, nil, nil}} {
		s := sweepEndingWith(Trial{Value: c.value, Curve: curveOf(3, c.value)})
		scatters, parallel := InlineParams(s)
		for _, chart := range append(scatters, parallel, InlineCurves("curves", s)) {
			if !slices.Equal(chart.Above, c.above) || !slices.Equal(chart.Below, c.below) {
				t.Errorf("%v in %s: above %v, below %v", c.value, chart.Name, chart.Above, chart.Below)
			}
			marks := len(c.above) + len(c.below)
			if strings.Count(chart.SVG, "off-scale") != marks || strings.Count(chart.SVG, "<circle") != len(s.Trials)-marks {
				t.Errorf("%v in %s: want %d marks in place of dots in\n%s", c.value, chart.Name, marks, chart.SVG)
			}
		}
	}
}

func TestCurveIsMarkedWhereItLeavesTheScale(t *testing.T) {
	nan := math.NaN()
	for _, c := range []struct {
		values              []float64
		offScale, notFinite int
	}{
		{[]float64{3, 1e3, 1e4, 1e5}, 1, 0},
		{[]float64{1e3, 3, 1e3, 3}, 2, 0},
		{[]float64{3, 1e3, nan, nan}, 1, 1},
		{[]float64{1e3, -1e3}, 2, 0},
		{[]float64{nan}, 0, 1},
	} {
		chart := InlineCurves("loss", sweepEndingWith(Trial{Value: nan, Curve: curveOf(c.values...)}))
		if got := strings.Count(chart.SVG, "off-scale"); got != c.offScale || chart.NotFinite != c.notFinite {
			t.Errorf("%v: %d marks off the scale, and %d for what is not finite", c.values, got, chart.NotFinite)
		}
	}
	if chart := InlineSteps(Line{Points: curveOf(nan, nan)}); chart.NotFinite != 1 {
		t.Errorf("a curve without a number is drawn as %+v", chart)
	}
	if chart := InlineTime("", func(float64) string { return "" }, Line{Points: curveOf(1, nan, 1)}); chart.NotFinite != 0 {
		t.Error("a missing sample is marked")
	}
}

func TestDivergingCurveLeavesTheScaleToTheOthers(t *testing.T) {
	chart := InlineCurves("loss", sweepEndingWith(Trial{Curve: curveOf(3, 8, 100)}))
	if want := []float64{8, 100}; !slices.Equal(chart.Above, want) {
		t.Errorf("%v are off the scale, want %v", chart.Above, want)
	}
}

func TestErrorBarBeyondTheScaleEndsInAnArrow(t *testing.T) {
	bars := ErrorBars{Metrics: []string{"loss"}}
	for _, m := range []Mean{{100, 150}, {0.1, 0}, {0.01, 0}, {0.01, 0}} {
		bars.Rows = append(bars.Rows, BarRow{Means: []*Mean{&m}})
	}
	var c canvas
	drawBarChart(&c, frame{0, 0, 100, 80}, bars, 0)
	if arrow := `points="8.0,6.0 0.0,10.0 8.0,14.0 "`; !strings.Contains(c.String(), arrow) {
		t.Errorf("no %s in\n%s", arrow, c.String())
	}
}

func TestBandBeyondTheScaleIsMarked(t *testing.T) {
	var curve []CurvePoint
	for step, m := range []Mean{{100, 150}, {0.1, 0.2}, {0.01, 0}, {0.01, 0}} {
		curve = append(curve, CurvePoint{Step: float64(step), Mean: m})
	}
	chart := InlineMeanCurves(MeanCurves{Metrics: []string{"loss"}, Groups: []CurveGroup{{Curves: [][]CurvePoint{curve}}}}, 0)
	if !slices.Equal(chart.Below, []float64{-50}) || strings.Count(chart.SVG, "off-scale") != 1 {
		t.Errorf("want one mark, for -50: %+v", chart)
	}
}

func TestThinCurveKeepsEndsSpikesAndGaps(t *testing.T) {
	values := make([]float64, 1000)
	values[1] = -3
	values[333] = 7
	values[334] = -7
	values[777] = math.Inf(1)
	kept := thinCurve(curveOf(values...), 10)
	for _, step := range []int{0, 1, 333, 334, 777, 999} {
		if !slices.Contains(kept, Point{float64(step), values[step]}) {
			t.Errorf("step %d is not among %v", step, kept)
		}
	}
	if len(kept) > 23 {
		t.Errorf("%d points are left", len(kept))
	}
}

func TestScaleLeadsBackToTheValues(t *testing.T) {
	for _, values := range [][]float64{{-2, 5, 40}, {1e-5, 1e-4, 1e-3, 0.1}} {
		a := numberAxis("", values)
		s := a.toScale()
		for _, want := range values {
			got := s.Start + (s.End-s.Start)*a.positionOf(want)
			if s.IsLogarithmic {
				got = math.Pow(10, got)
			}
			if math.Abs(got/want-1) > 1e-9 {
				t.Errorf("%+v gives %v for %v", s, got, want)
			}
		}
	}
}

func TestColorByParam(t *testing.T) {
	for name, c := range map[string]struct{ texts, classes, labels string }{
		"grid":        {"1024,16,64,16", "shade6 shade0 shade3 shade0", "16,64,1024"},
		"full grid":   {"1,2,3,4,5,6,7", "shade0 shade1 shade2 shade3 shade4 shade5 shade6", "1,2,3,4,5,6,7"},
		"one value":   {"0.5,0.5", "shade3 shade3", "0.5"},
		"logarithmic": {"1e-7,2e-7,3e-6,3e-5,3e-4,3e-3,3e-2,1", "shade0 shade0 shade1 shade2 shade3 shade4 shade5 shade6", "1e-07 – 2e-07,3e-06,3e-05,0.0003,0.003,0.03,1"},
		"absent":      {"0.9,,0.1", "shade6 absent shade0", "0.1,0.9"},
		"all absent":  {",", "absent absent", ""},
		"text":        {"sgd,adam,,NaN,1", "c3 c2 absent c1 c0", "1,NaN,adam,sgd"},
		"many texts":  {"j,i,h,g,f,e,d,c,b,a,j", "c8 c7 c6 c5 c4 c3 c2 c1 c0 c9 c8", "b,c,d,e,f,g,h,i,j"},
	} {
		classes, legend := ColorByParam(strings.Split(c.texts, ","))
		var labels []string
		for _, entry := range legend {
			labels = append(labels, entry.Label)
		}
		if diff := cmp.Diff([]string{c.classes, c.labels}, []string{strings.Join(classes, " "), strings.Join(labels, ",")}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
