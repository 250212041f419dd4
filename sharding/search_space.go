// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxAdaptivePoints is the most tasks of an adaptive sweep. The coordinator keeps their points in memory.
const MaxAdaptivePoints = 10_000

// IsAdaptive reports whether a job is a sweep whose points are drawn while it runs.
func IsAdaptive(spec *volleyv1.JobSpec) bool {
	return IsAdaptiveSampler(spec.GetSpace().GetSweep().GetSampler())
}

// IsAdaptiveSampler reports whether a sampler draws each point from the results so far.
func IsAdaptiveSampler(s volleyv1.Sampler) bool {
	return s == volleyv1.Sampler_SAMPLER_TPE || s == volleyv1.Sampler_SAMPLER_GP
}

// checkAdaptive refuses an adaptive sweep that is too large, or whose number of tasks would depend on what is drawn.
func checkAdaptive(s *Space) error {
	if !IsAdaptiveSampler(s.sampler) {
		return nil
	}
	if s.size > MaxAdaptivePoints {
		return errAt("sweep.points", utoa(s.draws), "the sweep has %d tasks; with %s the maximum is %d", s.size, SamplerName(s.sampler), MaxAdaptivePoints)
	}
	conditions := slices.Concat(s.whens, s.excludes)
	for p := range s.axes {
		readsParam := func(e *expression) bool { return e != nil && slices.Contains(e.vars, p) }
		if s.axes[p].shape == shapeRepeat && (s.whens[p] != nil || slices.ContainsFunc(conditions, readsParam)) {
			return errAt("sweep.params."+s.names.written(p), "", "with %s, a repeat can be in no `when` or `exclude`, and can have none", SamplerName(s.sampler))
		}
	}
	return nil
}

// SearchSpace is the Space of an adaptive sweep as a cube. Each parameter is a side from 0 to 1, on which a value
// takes as much room as it has probability. So a sampler need not know scales, steps or distributions.
type SearchSpace struct{ *Space }

// Interval is the part of a side that gives one value. It is zero for a parameter that a point lacks, and for a repeat.
type Interval struct{ Low, High float64 }

// Repeats is the number of successive tasks that differ only in their repeat parameters.
func (s SearchSpace) Repeats() uint64 { return s.reps }

// Categorical says for each parameter whether its values have no order.
func (s SearchSpace) Categorical() []bool {
	list := make([]bool, len(s.axes))
	for p := range s.axes {
		list[p] = s.axes[p].shape == shapeList && !s.axes[p].log
	}
	return list
}

// Levels returns the Interval of each value of parameter p, ascending; nil: it is a range with more than so many.
func (s SearchSpace) Levels(p, most int) (levels []Interval) {
	a := &s.axes[p]
	if a.shape == shapeList {
		for i := range a.values {
			if at := locateChoice(a, i); at.Low < at.High {
				levels = append(levels, at)
			}
		}
		return levels
	}
	if isContinuous(a) && a.min < a.max {
		return nil
	}
	for next := 0.0; next < 1; next = levels[len(levels)-1].High {
		if len(levels) == most {
			return nil
		}
		at, _ := locateValue(a, a.draw(uint64(next*(1<<53))<<11))
		levels = append(levels, at)
	}
	return levels
}

// PointAt returns the point at a position in the cube; false: it is excluded.
func (s SearchSpace) PointAt(position []float64) (Point, bool) {
	values := make([]Value, len(s.axes))
	for p := range s.axes {
		values[p] = s.axes[p].draw(min(uint64(position[p]*(1<<53)), 1<<53-1) << 11)
	}
	s.writeRepetition(0, values)
	s.applyWhen(values)
	return Point{s.names, values}, !s.isExcluded(values)
}

func (s SearchSpace) isExcluded(values []Value) bool {
	return slices.ContainsFunc(s.excludes, func(e *expression) bool { return e.isTrue(values) })
}

// StartPoints returns the points that a search begins with, each as its first repetition.
func (s SearchSpace) StartPoints() (points []Point) {
	for _, start := range s.starts {
		if point := startPointOf(s.Space, start); !s.isExcluded(point.values) {
			points = append(points, point)
		}
	}
	return points
}

// FormatRepeats returns the points of all tasks that repeat a point, as ParsePoint reads them.
func (s SearchSpace) FormatRepeats(point Point) []string {
	point.values = slices.Clone(point.values)
	texts := make([]string, s.reps)
	for rep := range s.reps {
		s.writeRepetition(rep, point.values)
		texts[rep] = string(point.AppendWritten(nil))
	}
	return texts
}

// ParsePoint reads a point that Point.AppendWritten has written. It checks names and choices, and leaves ranges and
// conditions to Locate.
func (s SearchSpace) ParsePoint(text string) (Point, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		return Point{}, fmt.Errorf("read the point %q: %w", clipText(text), err)
	}
	point := Point{s.names, make([]Value, len(s.axes))}
	for p := range s.axes {
		if written, ok := members[s.names.written(p)]; ok {
			point.values[p] = parseDrawnValue(&s.axes[p], written)
			if s.startValues != nil && s.startValues[p][string(written)].Present() {
				point.values[p] = s.startValues[p][string(written)]
			}
		}
	}
	if point.Len() != len(members) {
		return Point{}, fmt.Errorf("the point %s is not one of the sweep", clipText(text))
	}
	return point, nil
}

// parseDrawnValue returns the absent Value for what the axis cannot have.
func parseDrawnValue(a *axis, written []byte) Value {
	switch a.shape {
	case shapeList:
		var text []byte
		for _, v := range a.values {
			text = v.appendWritten(text[:0])
			if bytes.Equal(text, written) {
				return v
			}
		}
	case shapeFloat:
		if f, err := strconv.ParseFloat(string(written), 64); err == nil {
			if a.multiple > 0 && a.multiple == math.Trunc(a.multiple) { // as nearestMultiple
				return FloatValue(f).Canonical()
			}
			v := FloatValue(f)
			if v.String() != string(written) { // an earlier trial may have had 1e-3
				v.str = string(written)
			}
			return v
		}
	default:
		if n, err := strconv.ParseInt(string(written), 10, 64); err == nil {
			return IntValue(n)
		}
	}
	return Value{}
}

// Locate returns where each parameter of a point of ParsePoint lies. ok is false if this space could not have drawn it.
// A number beyond a range then lies at its end, and any other value that is off its axis is as if absent.
func (s SearchSpace) Locate(point Point) (sides []Interval, ok bool) {
	sides, ok = make([]Interval, len(s.axes)), !s.isExcluded(point.values)
	for p, v := range point.values {
		a := &s.axes[p]
		ok = ok && v.Present() == (s.whens[p] == nil || s.whens[p].isTrue(point.values))
		if v.Present() && a.shape != shapeRepeat {
			var found bool
			sides[p], found = locateValue(a, v)
			ok = ok && found
		}
	}
	return sides, ok
}

func isContinuous(a *axis) bool { return a.shape == shapeFloat && a.n == 0 && a.multiple == 0 }

// locateChoice returns where value i of a list lies.
func locateChoice(a *axis, i int) Interval {
	switch {
	case a.weightSums == nil:
		return Interval{float64(i) / float64(a.n), float64(i+1) / float64(a.n)}
	case i == 0:
		return Interval{0, a.weightSums[0]}
	}
	return Interval{a.weightSums[i-1], a.weightSums[i]}
}

// locateValue inverts axis.draw.
func locateValue(a *axis, v Value) (_ Interval, found bool) {
	if a.shape == shapeList {
		switch i := slices.Index(a.values, v); {
		case i < 0 && a.log: // its numbers ascend
		case i < 0:
			return Interval{}, false
		default:
			return locateChoice(a, i), true
		}
	}
	if !v.isNumber() {
		return Interval{}, false
	}
	// The first position whose number compares with v as order says, or higher. Numbers ascend along the side.
	firstAt := func(order int) float64 {
		low, high := uint64(0), uint64(1<<53)
		for low < high {
			middle := (low + high) / 2
			if c, _ := compareNumbers(a.draw(middle<<11), v); c >= order {
				high = middle
			} else {
				low = middle + 1
			}
		}
		return float64(low) / (1 << 53)
	}
	at := Interval{firstAt(0), firstAt(1)}
	isInRange := a.min <= v.Float() && v.Float() <= a.max
	found = at.Low < at.High || (isContinuous(a) && isInRange)
	at.High = max(at.High, math.SmallestNonzeroFloat64) // the zero Interval is that of an absent value
	return at, found
}
