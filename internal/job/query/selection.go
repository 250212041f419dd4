// SPDX-License-Identifier: Apache-2.0

package query

import (
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// SelectColumns returns a table with only the named columns, in their order. JobColumn always stays. So do the
// columns that name and count a group, and the name of a value stands for its mean, deviation and count.
func SelectColumns(t *Table, names []string) (*Table, error) {
	var chosen []*Column
	add := func(columns ...*Column) {
		for _, c := range columns {
			if c != nil && !slices.Contains(chosen, c) {
				chosen = append(chosen, c)
			}
		}
	}
	if t.derived {
		add(t.Params()...)
		add(t.byKey[outputPrefix+countColumn], t.byKey[outputPrefix+leftOutColumn])
	} else if !slices.Contains(names, JobColumn) {
		add(t.jobColumn())
	}
	for _, name := range names {
		c, err := t.Column(strings.TrimSpace(name))
		if err != nil {
			return nil, err
		}
		add(c)
		if t.derived && c.isMean() {
			add(t.SpreadOf(c), t.countOf(c))
		}
	}
	project := func(r Row) *volleyv1.Child { return projectGroup(r, chosen) }
	if !t.derived {
		headings := make([]string, len(chosen))
		for i, c := range chosen {
			headings[i] = t.HeadingOf(c)
		}
		project = func(r Row) *volleyv1.Child { return projectRow(r, chosen, headings) }
	}
	return fillTable(&Table{metric: t.metric, jobs: t.jobs, derived: true}, func(yield func(*volleyv1.Child, error) bool) {
		for i := range t.Len() {
			r, err := t.Row(i)
			if !yield(project(r), err) {
				return
			}
		}
	})
}

func projectGroup(r Row, columns []*Column) *volleyv1.Child {
	var output objectBuilder
	for _, c := range columns {
		if !c.isParam() {
			output.addCell(c.Name(), r.Cell(c))
		}
	}
	return &volleyv1.Child{State: r.GetState(), Params: r.GetParams(), Output: output.String()}
}

// projectRow makes all cells parameters, since package export would put those before the others. It keeps the
// spelling of a parameter, as 3.10 may be a version, so reported fractions get their shortest spelling here.
func projectRow(r Row, columns []*Column, headings []string) *volleyv1.Child {
	var params objectBuilder
	for i, c := range columns {
		cell := r.Cell(c)
		if f, isFraction := cell.fraction(); isFraction && !c.isParam() {
			cell = Cell(strconv.FormatFloat(f, 'g', -1, 64))
		}
		params.addCell(headings[i], cell)
	}
	return &volleyv1.Child{Params: params.String()}
}
