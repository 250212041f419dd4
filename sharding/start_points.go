// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"fmt"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MaxStartPoints is the most points that a sweep can start with.
	MaxStartPoints = 10_000
	// startTries bounds the draws for what one start point lacks, and maxStartTries those for all of them.
	startTries    = 1000
	maxStartTries = 100_000

	startPath = "sweep.startWith"
)

// readStartPoints returns the rows of Sweep.start_points with a value for each axis, which is absent unless it is
// given. It adds their kinds to the axes.
func readStartPoints(t *volleyv1.Table, names []string, axes []axis) (rows [][]Value, _ error) {
	if t == nil {
		return nil, nil
	}
	params, err := paramsOfStartColumns(t, names, axes)
	if err != nil {
		return nil, err
	}
	choices := make([]map[Value]Value, len(axes))
	for _, p := range params {
		choices[p] = map[Value]Value{}
		for _, v := range axes[p].values {
			choices[p][v.Canonical()] = v
		}
	}
	for cells := range slices.Chunk(t.GetCells(), len(params)) {
		row := make([]Value, len(axes))
		for column, p := range params {
			v := ValueOf(cells[column])
			if !v.Present() {
				continue
			}
			if err := checkValue(fmt.Sprintf("%s[%d].%s", startPath, len(rows), names[p]), v); err != nil {
				return nil, err
			}
			if choice, isChoice := choices[p][v.Canonical()]; isChoice { // else 1.0 and the choice 1 would be two points
				v = choice
			} else if whole := v.Canonical(); axes[p].shape == shapeInt && whole.Kind() == KindInt { // pandas writes 3.0
				v = whole
			}
			row[p] = v
			axes[p].kinds |= kindSetOf(v)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// paramsOfStartColumns checks the shape of Sweep.start_points, and returns the position of each column among the axes.
func paramsOfStartColumns(t *volleyv1.Table, names []string, axes []axis) (params []int, _ error) {
	columns := len(t.GetColumns())
	switch cells := len(t.GetCells()); {
	case columns == 0 || cells == 0:
		return nil, errAt(startPath, "", "has no values")
	case cells%columns != 0:
		return nil, errAt(startPath, "", "%d cells do not fill rows of %d columns", cells, columns)
	case cells/columns > MaxStartPoints:
		return nil, errAt(startPath, "", "has %d points; at most %d", cells/columns, MaxStartPoints)
	}
	for _, name := range t.GetColumns() {
		p := slices.Index(names, name)
		switch {
		case p < 0:
			return nil, errAt(startPath, name, "is no parameter of the sweep")
		case slices.Contains(params, p):
			return nil, errAt(startPath, name, "two columns have this name")
		case axes[p].shape == shapeRepeat:
			return nil, errAt(startPath, name, "is a repeat, with each value of which every point runs")
		}
		params = append(params, p)
	}
	return params, nil
}

// addStartPoints completes the given rows, and makes those that differ the first draws of a space.
func addStartPoints(s *Space, given [][]Value, seed uint64) error {
	if len(given) == 0 {
		return nil
	}
	s.startValues = make([]map[string]Value, len(s.axes))
	for p := range s.startValues {
		s.startValues[p] = map[string]Value{}
	}
	seen := map[ID]bool{}
	for _, row := range given {
		for p, v := range row {
			if v.Present() {
				s.startValues[p][string(v.appendWritten(nil))] = v
			}
		}
		start := completeStartPoint(s, row, seed, min(startTries, maxStartTries/len(given)))
		if id := ParamsIdentity(startPointOf(s, start)); !seen[id] {
			seen[id] = true
			s.starts = append(s.starts, start)
		}
	}
	if uint64(len(s.starts)) > s.draws {
		return errAt("sweep.points", utoa(s.draws), "the %d points of startWith count towards it: raise it to at least %[1]d", len(s.starts))
	}
	return nil
}

// completeStartPoint draws the values that a row lacks. It looks for some with which the point is not excluded, and
// with which no `when` takes a given value away. They depend on the row and not on its position, so that a further
// start point changes no other.
func completeStartPoint(s *Space, row []Value, seed uint64, tries int) (start []Value) {
	id := ParamsIdentity(Point{s.names, row})
	keys := make([]uint64, len(row))
	for p := range keys {
		keys[p] = streamKey(seed, "start "+string(id[:]), s.names.list[p])
	}
	for try := range uint64(tries) {
		values := slices.Clone(row)
		for p, v := range row {
			if !v.Present() {
				values[p] = s.axes[p].draw(philox(keys[p], try, 0))
			}
		}
		point := startPointOf(s, values)
		isExcluded := SearchSpace{s}.isExcluded(point.values)
		losesValue := slices.ContainsFunc(s.conditional, func(p int) bool { return row[p].Present() && !point.values[p].Present() })
		if !isExcluded && !losesValue {
			return values
		}
		if !isExcluded || start == nil {
			start = values
		}
	}
	return start
}

// startPointOf returns the first repetition of one of Space.starts.
func startPointOf(s *Space, start []Value) Point {
	values := slices.Clone(start)
	s.writeRepetition(0, values)
	s.applyWhen(values)
	return Point{s.names, values}
}

// warnOfExcludedStarts names the first start point that does not run.
func warnOfExcludedStarts(s *Space) []*Error {
	for _, start := range s.starts {
		point := startPointOf(s, start)
		if (SearchSpace{s}).isExcluded(point.values) {
			return []*Error{errAt("sweep.exclude", "", "leaves out the start point %.200s", point.AppendWritten(nil))}
		}
	}
	return nil
}
