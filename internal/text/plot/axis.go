// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"
)

const (
	// maxTicks is how many labels fit along an axis.
	maxTicks = 7
	// margin is the part of an axis that stays empty at each end.
	margin = 0.06
)

// axis maps values to positions from 0 to 1.
type axis struct {
	name string
	// low and high are the values at the margins.
	low, high   float64
	logarithmic bool
	ticks       []tick
	// choices are the texts that the values from 0 stand for, on an axis with equal distances.
	choices []string
}

// Scale tells a web page which values lie under the pointer.
type Scale struct {
	Name string `json:"name"`
	// Start and End are the values at the edges of the chart, or with IsLogarithmic their logarithms to base 10.
	Start         float64 `json:"start"`
	End           float64 `json:"end"`
	IsLogarithmic bool    `json:"isLogarithmic,omitzero"`
	// Choices, if there are any, are the parameter's texts that the values 0, 1, … stand for.
	Choices []string `json:"choices,omitzero"`
}

func (a axis) toScale() Scale {
	low, high := a.ends()
	beyond := (high - low) * margin / (1 - 2*margin)
	return Scale{Name: a.name, Start: low - beyond, End: high + beyond, IsLogarithmic: a.logarithmic, Choices: a.choices}
}

func (a axis) ends() (low, high float64) {
	if a.logarithmic {
		return math.Log10(a.low), math.Log10(a.high)
	}
	return a.low, a.high
}

// A side says where a value lies on an axis.
type side int

const (
	inside side = iota
	above
	below
	// nowhere is the side of a value that is not finite.
	nowhere
)

// sideOf counts the margins as inside, since a value there is drawn in its place.
func (a axis) sideOf(v float64) side {
	switch {
	case !isFinite(v):
		return nowhere
	case a.logarithmic && v <= 0, a.positionOf(v) < 0:
		return below
	case a.positionOf(v) > 1:
		return above
	}
	return inside
}

type tick struct {
	value float64
	label string
}

func (a axis) positionOf(v float64) float64 {
	part := (v/2 - a.low/2) / (a.high/2 - a.low/2) // halves cannot overflow
	if a.logarithmic {
		part = (math.Log(v) - math.Log(a.low)) / (math.Log(a.high) - math.Log(a.low))
	}
	if math.IsNaN(part) { // the axis has one value
		return 0.5
	}
	return margin + (1-2*margin)*part
}

func numberTick(v float64) tick { return tick{v, strconv.FormatFloat(v, 'g', 6, 64)} }

// linearAxis has ticks at round numbers. There must be a value.
func linearAxis(name string, values []float64) axis {
	a := axis{name: name, low: slices.Min(values), high: slices.Max(values)}
	least := a.high/(maxTicks-1) - a.low/(maxTicks-1)
	if least <= 0 {
		a.ticks = []tick{numberTick(a.low)}
		return a
	}
	step := math.Pow(10, math.Floor(math.Log10(least)))
	for _, factor := range []float64{2, 2.5, 2} { // to 2, 5 and 10 times the power
		if step < least {
			step *= factor
		}
	}
	// Labels have all digits down to that of the step.
	digits := int(min(max(6, 2+math.Log10(max(-a.low, a.high)/step)), 15))
	for i := range maxTicks {
		if v := (math.Ceil(a.low/step-0.1) + float64(i)) * step; v-step/10 <= a.high { // a sum could overflow
			a.ticks = append(a.ticks, tick{v, strconv.FormatFloat(v, 'g', digits, 64)})
		}
	}
	return a
}

// stepAxis has no ticks between steps.
func stepAxis(steps []float64) axis {
	a := linearAxis("step", steps)
	a.ticks = slices.DeleteFunc(a.ticks, func(t tick) bool { return t.value != math.Trunc(t.value) })
	return a
}

// numberAxis is logarithmic if the values span powers of ten, and most would crowd at the low end.
func numberAxis(name string, values []float64) axis {
	a := linearAxis(name, values)
	median := slices.Sorted(slices.Values(values))[len(values)/2]
	if a.low <= 0 || a.high < 20*a.low || median > a.high*0.35 {
		return a
	}
	a.logarithmic, a.ticks = true, nil
	first, last := math.Floor(math.Log10(a.low)), math.Ceil(math.Log10(a.high))
	for power := first; power <= last; power += math.Ceil((last - first) / maxTicks) {
		for _, factor := range []float64{1, 3} {
			if v := factor * math.Pow(10, power); v >= a.low*0.95 && v <= a.high*1.05 && (factor == 1 || last-first <= 3) {
				a.ticks = append(a.ticks, numberTick(v))
			}
		}
	}
	return a
}

// findOutliers returns a test for values beyond factor times the largest of the usual ones. A scale leaves them out,
// so that a diverged trial does not flatten the others.
func findOutliers(usual []float64, factor float64) func(float64) bool {
	limit := 0.0
	for _, v := range usual {
		limit = max(limit, factor*math.Abs(v))
	}
	return func(v float64) bool { return limit > 0 && math.Abs(v) > limit }
}

// timeAxis takes Unix milliseconds, and has at most four ticks at round local times.
func timeAxis(times []float64) axis {
	const minute, hour, day = 60e3, 3600e3, 86400e3
	a := axis{low: slices.Min(times), high: slices.Max(times)}
	least := (a.high - a.low) / 4
	steps := []float64{1e3, 2e3, 5e3, 15e3, 30e3, minute, 2 * minute, 5 * minute, 15 * minute, 30 * minute, hour, 3 * hour, 6 * hour, 12 * hour, day * (1 + math.Floor(least/day))}
	step, layout := steps[slices.IndexFunc(steps, func(s float64) bool { return s > least })], "15:04"
	if step < minute {
		layout = time.TimeOnly
	} else if step >= day {
		layout = "01-02"
	}
	_, zone := time.UnixMilli(int64(a.high)).Zone()
	offset := float64(zone) * 1e3
	for at := min(math.Ceil((a.low+offset)/step)*step-offset, a.high); at <= a.high; at += step {
		a.ticks = append(a.ticks, tick{at, time.UnixMilli(int64(at)).Format(layout)})
	}
	return a
}

// paramAxis returns the axis for the values of a parameter, and the number that stands for each. Text, and the
// few values of a grid, get equal distances and a label each.
func paramAxis(name string, texts []string) (axis, []float64) {
	numbers, isNumeric := map[string]float64{}, true
	for _, text := range texts {
		v, err := strconv.ParseFloat(text, 64)
		numbers[text], isNumeric = v, isNumeric && err == nil && isFinite(v)
	}
	distinct := slices.SortedFunc(maps.Keys(numbers), func(a, b string) int {
		return cmp.Or(cmp.Compare(numbers[a], numbers[b]), cmp.Compare(a, b))
	})
	a := axis{name: name, high: float64(len(distinct) - 1), choices: distinct}
	if isNumeric && len(distinct) > maxTicks {
		a = numberAxis(name, slices.Collect(maps.Values(numbers)))
	} else {
		const maxLabels = 16
		rounded := LabelNumbers(slices.Sorted(maps.Values(numbers)), 3)
		for i, text := range distinct {
			label := cmp.Or(text, "none")
			if isNumeric && len(text) > 8 {
				label = rounded[i]
			}
			numbers[text] = float64(i)
			if i%(1+(len(distinct)-1)/maxLabels) == 0 {
				a.ticks = append(a.ticks, tick{float64(i), label})
			}
		}
	}
	if !isNumeric {
		dropSharedStart(a.ticks)
	}
	values := make([]float64, len(texts))
	for i, text := range texts {
		values[i] = numbers[text]
	}
	return a, values
}

func isFinite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }
