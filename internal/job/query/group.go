// SPDX-License-Identifier: Apache-2.0

package query

import (
	"fmt"
	"iter"
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	meanSuffix   = ".mean"
	spreadSuffix = ".std"
	countSuffix  = ".count"
	// countColumn counts the complete rows of a group, and leftOutColumn the others.
	countColumn   = "count"
	leftOutColumn = "leftOut"
	// maxMeasurements bounds the reported columns that are averaged or compared. More are data, such as word counts.
	maxMeasurements = 3000
)

var errTooManyColumns = fmt.Errorf("the tasks report more than %d different names, too many for a table", maxMeasurements)

// moments is a running mean and variance, by Welford's method.
type moments struct{ count, mean, squares float64 }

func (m *moments) addValue(x float64) {
	m.count++
	step := x - m.mean
	m.mean += step / m.count
	m.squares += step * (x - m.mean)
}

// deviation is the sample standard deviation; NaN for one value.
func (m *moments) deviation() float64 { return math.Sqrt(m.squares / (m.count - 1)) }

// group is the rows that agree in some columns.
type group struct {
	params string
	// complete counts the rows that have run to their end and succeeded, and leftOut the others.
	complete, leftOut float64
	// measured has an element for each column that is averaged.
	measured []moments
}

func (g *group) addRow(r Row, measured []*Column) {
	if !r.IsComplete() {
		g.leftOut++
		return
	}
	g.complete++
	for i, c := range measured {
		cell := r.Cell(c)
		switch x, isNumber := cell.Number(); {
		case isNumber:
			g.measured[i].addValue(x)
		case cell == "true":
			g.measured[i].addValue(1)
		case cell == "false":
			g.measured[i].addValue(0)
		}
	}
}

// GroupBy returns a row for each combination of values in the named columns, with the mean and the sample
// standard deviation of each reported number. Only complete rows count: the last loss of a trial that was cut
// short says nothing of its final one.
func GroupBy(t *Table, names []string) (*Table, error) {
	return Grouping{By: names}.Apply(t)
}

// averageGroups is GroupBy for any Grouping.
func averageGroups(t *Table, grouping Grouping) (*Table, error) {
	by, err := grouping.columnsOf(t)
	if err != nil {
		return nil, err
	}
	measured := slices.DeleteFunc(t.ReportedColumns(), func(c *Column) bool {
		isRepeated := t.byKey[paramPrefix+c.Name()] != nil || t.measuredColumn(c.Name()) != c || t.isGroupScore(c)
		return c != t.Metric() && (!c.IsMeasurement() || isRepeated || slices.Contains(by, c))
	})
	if len(measured) > maxMeasurements {
		return nil, errTooManyColumns
	}
	var groups []*group
	byKey := map[string]*group{}
	err = grouping.visitRows(t, by, func(key string, r Row) {
		if byKey[key] == nil {
			var params objectBuilder
			for _, c := range by {
				params.addCell(c.Name(), r.Cell(c))
			}
			byKey[key] = &group{params: params.String(), measured: make([]moments, len(measured))}
			groups = append(groups, byKey[key])
		}
		byKey[key].addRow(r, measured)
	})
	if err != nil {
		return nil, err
	}
	return fillTable(&Table{metric: t.metric, jobs: t.jobs, derived: true}, rowsOfGroups(groups, measured, slices.Index(measured, t.Metric())))
}

// rowsOfGroups adds the counts of what is missing only if something is. A group counts as complete if all its rows
// are, and have a number in the column measured[metricAt], unless that is -1: one lucky seed must not win the ranking.
func rowsOfGroups(groups []*group, measured []*Column, metricAt int) iter.Seq2[*volleyv1.Child, error] {
	anyLeftOut := slices.ContainsFunc(groups, func(g *group) bool { return g.leftOut > 0 })
	hasGaps := make([]bool, len(measured))
	for i := range measured {
		hasGaps[i] = slices.ContainsFunc(groups, func(g *group) bool { return g.measured[i].count < g.complete })
	}
	return func(yield func(*volleyv1.Child, error) bool) {
		for _, g := range groups {
			var output objectBuilder
			output.addCell(countColumn, numberCell(g.complete))
			if anyLeftOut {
				output.addCell(leftOutColumn, numberCell(g.leftOut))
			}
			for i, m := range g.measured {
				var mean, spread Cell
				if m.count > 0 {
					mean = numberCell(m.mean)
					spread = numberCell(m.deviation())
				}
				output.addCell(measured[i].Name()+meanSuffix, mean)
				output.addCell(measured[i].Name()+spreadSuffix, spread)
				if hasGaps[i] {
					output.addCell(measured[i].Name()+countSuffix, numberCell(m.count))
				}
			}
			row := &volleyv1.Child{Params: g.params, Output: output.String()}
			if g.leftOut == 0 && (metricAt < 0 || g.measured[metricAt].count == g.complete) {
				row.State = volleyv1.JobState_JOB_STATE_SUCCEEDED
			}
			if !yield(row, nil) {
				return
			}
		}
	}
}
