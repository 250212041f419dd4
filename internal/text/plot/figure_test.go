// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"encoding/xml"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
)

func TestFiguresKeepTextAndNumbers(t *testing.T) {
	const name = `</text><script>&"`
	for _, means := range [][]Mean{
		{{1, 0}},
		{{0, 0}, {0, 0}},
		{{100, 150}, {0.1, 0.2}, {0.01, 0.001}, {0.01, 0}}, // a band below zero on a logarithmic axis
		{{math.MaxFloat64, math.MaxFloat64}, {-math.MaxFloat64, 1e308}},
	} {
		group := CurveGroup{Label: name, Tasks: 2, Curves: make([][]CurvePoint, 1)}
		bars := ErrorBars{Metrics: []string{name}}
		for i, m := range means {
			group.Curves[0] = append(group.Curves[0], CurvePoint{Step: float64(i), Mean: m})
			bars.Rows = append(bars.Rows, BarRow{Label: name + " (n = 2)", Color: 9 + i, Means: []*Mean{&m}}, BarRow{Means: []*Mean{nil}})
		}
		curves := MeanCurves{Metrics: []string{name}, Groups: []CurveGroup{group, {Label: "\x00\xff", Curves: make([][]CurvePoint, 1)}}}
		var ofCurves, ofBars strings.Builder
		if err := errors.Join(WriteMeanCurves(&ofCurves, curves), WriteErrorBars(&ofBars, bars)); err != nil {
			t.Fatal(err)
		}
		for _, svg := range []string{ofCurves.String(), ofBars.String(), InlineMeanCurves(curves, 0).SVG} {
			var picture struct {
				Texts  []string `xml:"text"`
				Titles []string `xml:"g>title"`
			}
			if err := xml.Unmarshal([]byte(svg), &picture); err != nil || !slices.Contains(append(picture.Texts, picture.Titles...), name+" (n = 2)") {
				t.Errorf("%v: error %v, or no label in\n%s", means, err, svg)
			}
			if strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") {
				t.Errorf("%v: a position that is no number in\n%s", means, svg)
			}
		}
	}
}

func TestLineIsDashedWhereTasksAreMissing(t *testing.T) {
	var curve []CurvePoint
	for step, isPartial := range []bool{true, false, false, false, true, true} {
		curve = append(curve, CurvePoint{Step: float64(step), IsPartial: isPartial})
	}
	var got [][2]float64
	for _, s := range shapeOf(curve, func(step, value float64) Point { return Point{step, value} }).segments {
		if s.isDashed {
			got = append(got, [2]float64{s.points[0].X, s.points[len(s.points)-1].X})
		}
	}
	if want := [][2]float64{{0, 1}, {3, 5}}; !slices.Equal(got, want) {
		t.Errorf("dashed between the steps %v, want %v", got, want)
	}
}
