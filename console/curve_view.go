// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// curveParameters are those of an address that a curveView reads.
var curveParameters = []string{"smooth", "from", "to"}

// A curveView is how each page with curves shows them: smoothed, and within a range of steps.
type curveView struct {
	// Smoothing is the weight of the past in an exponential moving average, from 0 to below 1.
	Smoothing float64
	// from and to are the first step and the last.
	from, to uint64
}

func parseCurveView(r *request) (v curveView, err error) {
	v.Smoothing, err = strconv.ParseFloat(cmp.Or(r.Query("smooth"), "0"), 64)
	if isWeight := v.Smoothing >= 0 && v.Smoothing < 1; err != nil || !isWeight {
		return v, r.invalid("The smoothing %q is not a number from 0 to below 1.", r.Query("smooth"))
	}
	from, fromErr := parseStep(r, "from", 0)
	to, toErr := parseStep(r, "to", math.MaxUint64)
	v.from = min(from, to) // an error page for the wrong order would lose what was typed
	v.to = max(from, to)
	return v, cmp.Or(fromErr, toErr)
}

// parseStep also takes 1e5, as a browser's field for numbers does.
func parseStep(r *request, name string, open uint64) (uint64, error) {
	if r.Query(name) == "" {
		return open, nil
	}
	step, err := strconv.ParseFloat(r.Query(name), 64)
	if isWhole := step >= 0 && step == math.Trunc(step); err != nil || !isWhole {
		return 0, r.invalid("The step %q is not a whole number from 0.", r.Query(name))
	}
	return uint64(min(step, metrichistory.MaxStep)), nil
}

// IsZoomed reports whether some steps may be left out.
func (v curveView) IsZoomed() bool { return v.from > 0 || v.to < math.MaxUint64 }

// SmoothingChoices include the one of the address.
func (v curveView) SmoothingChoices() []float64 {
	return slices.Compact(slices.Sorted(slices.Values([]float64{0, 0.6, 0.8, 0.9, 0.95, 0.99, v.Smoothing})))
}

// apply changes the series of one chart in place. It smooths first, so that the range of steps changes no value.
func (v curveView) apply(chart ...*volleyv1.MetricSeries) {
	interval := usualInterval(chart)
	for _, s := range chart {
		if v.Smoothing > 0 {
			smoothSeries(s, v.Smoothing, interval)
		}
		first, _ := slices.BinarySearch(s.Steps, v.from)
		end, isLast := slices.BinarySearch(s.Steps, v.to)
		if isLast {
			end++
		}
		s.Steps = s.Steps[first:end]
		s.Values = s.Values[first:end]
	}
}

// usualInterval is the mean number of steps between two values of the series that spans the most. All curves of a chart
// are smoothed by it, or else the one of a trial that was stopped early would lag less, and look better.
func usualInterval(chart []*volleyv1.MetricSeries) float64 {
	interval := 1.0
	var widest uint64
	for _, s := range chart {
		if n := len(s.GetSteps()); n > 1 && s.Steps[n-1]-s.Steps[0] > widest {
			widest = s.Steps[n-1] - s.Steps[0]
			interval = float64(widest) / float64(n-1)
		}
	}
	return interval
}

// smoothSeries weighs each value by the steps since the one before, because a long history is kept more densely at its
// ends. The average does not lean to zero at its start, and values that are not finite stay gaps.
func smoothSeries(s *volleyv1.MetricSeries, smoothing, interval float64) {
	var mean, weights float64
	for i, value := range s.GetValues() {
		if math.IsNaN(value) || math.IsInf(value, 0) || len(s.GetSteps()) == 1 {
			continue
		}
		later := max(i, 1) // the first value counts like the second
		decay := math.Pow(smoothing, float64(s.Steps[later]-s.Steps[later-1])/interval)
		weight := max(1-decay, math.SmallestNonzeroFloat64)
		weights = decay*weights + weight
		mean = (1-weight/weights)*mean + weight/weights*value
		s.Values[i] = mean
	}
}

// chooseCurves returns those of the names that the address asks for with "curve", or else the usual ones.
func chooseCurves(r *request, names, usual []string) []string {
	asked := r.URL.Query()["curve"]
	if chosen := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(asked, name) }); len(chosen) > 0 {
		return chosen
	}
	return usual
}
