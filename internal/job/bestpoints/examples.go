// SPDX-License-Identifier: Apache-2.0

package bestpoints

import (
	"errors"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxExamples is as many points as a job is searched for files with. The first half are taken as they come,
	// and the others only for a new text, which may name a file.
	maxExamples = 256
	// maxExamined bounds the points of the source that examples are chosen from.
	maxExamined = 1 << 16
)

// beginsSearch reports whether a sweep takes the points to start with, and not as its rows.
func beginsSearch(sweep *volleyv1.Sweep) bool { return sweep.GetPoints() > 0 }

// givenTable returns the table of a sweep that has the points of its source.
func givenTable(sweep *volleyv1.Sweep) *volleyv1.Table {
	if beginsSearch(sweep) {
		return sweep.GetStartPoints()
	}
	return sweep.GetTable()
}

// Names returns the written names of the parameters that a sweep takes from its source, and of those that a search
// leaves out because it lacks them. The error continues a sentence about the source.
func Names(source *volleyv1.JobSpec, sweep *volleyv1.Sweep) (taken, unknown []string, _ error) {
	switch {
	case source.GetSpace().GetSweep() == nil:
		return nil, nil, errors.New("is no sweep, so it has no points")
	case source.GetMetric().GetName() == "":
		return nil, nil, errors.New("has no `metric` that tells the best")
	}
	for _, name := range sharding.WrittenNames(source.GetSpace().GetSweep()) {
		own := slices.IndexFunc(sweep.GetParams(), func(p *volleyv1.Param) bool { return sharding.WrittenName(p) == name })
		switch {
		case slices.Contains(source.GetMetric().GetOver(), name):
		case own < 0 && beginsSearch(sweep):
			unknown = append(unknown, name)
		case own < 0:
			taken = append(taken, name)
		case beginsSearch(sweep) && sweep.GetParams()[own].GetRepeat() == 0:
			taken = append(taken, name)
		}
	}
	switch {
	case len(taken) > 0:
		return taken, unknown, nil
	case beginsSearch(sweep):
		return nil, nil, errors.New("has none of the parameters that this sweep draws")
	}
	return nil, nil, errors.New("has no parameter beside those of sweep.params and of its metric.over")
}

// Examples returns some different points of a source, with these written names as their columns.
func Examples(source *volleyv1.Sweep, names []string) (*volleyv1.Table, error) {
	space, err := sharding.NewSpace(source)
	if err != nil {
		return nil, err
	}
	examples := newRowSet(names)
	seenTexts := map[[2]string]bool{}
	examined := min(space.Len(), maxExamined)
	var point sharding.Point
	for i := uint64(0); i < examined && len(examples.rows) < maxExamples; i++ {
		stride := space.Len() / examined
		if err := space.Decode(i*stride+i%stride, &point); err != nil {
			return nil, err
		}
		isWanted := len(examples.rows) < maxExamples/2
		for name, v := range point.AllWritten() {
			if v.Kind() == sharding.KindString && !seenTexts[[2]string{name, v.String()}] {
				seenTexts[[2]string{name, v.String()}] = true
				isWanted = true
			}
		}
		if isWanted {
			examples.add(point)
		}
	}
	return &volleyv1.Table{Columns: names, Cells: examples.cells()}, nil
}

// TrimExamples leaves a sweep only as many examples as it will have points, unless its `exclude` would then leave none.
// It returns the number of tasks.
func TrimExamples(sweep *volleyv1.Sweep, best uint64) (uint64, error) {
	table := givenTable(sweep)
	all := table.GetCells()
	table.Cells = all[:min(uint64(len(all)), best*uint64(len(table.GetColumns())))]
	space, err := sharding.NewSpace(sweep)
	if err != nil {
		table.Cells = all
		space, err = sharding.NewSpace(sweep)
	}
	if err != nil {
		return 0, err
	}
	return space.Len(), nil
}
