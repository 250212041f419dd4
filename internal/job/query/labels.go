// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/plot"
)

// shortenNumbers rounds the long fractions among the cells of a column, such as a search draws, as far as they stay different.
func shortenNumbers(cells []Cell) []Cell {
	const (
		maxLength = 8
		digits    = 3
	)
	var values []float64
	for _, c := range cells {
		if f, isFraction := c.fraction(); isFraction {
			values = append(values, f)
		}
	}
	slices.Sort(values)
	values = slices.Compact(values)
	rounded := plot.LabelNumbers(values, digits)
	shortened := slices.Clone(cells)
	for i, c := range cells {
		if f, isFraction := c.fraction(); isFraction && len(c) > maxLength {
			at, _ := slices.BinarySearch(values, f)
			shortened[i] = Cell(rounded[at])
		}
	}
	return shortened
}

func cellsOf(rows []Row, column *Column) []Cell {
	cells := make([]Cell, len(rows))
	for i, r := range rows {
		cells[i] = r.Cell(column)
	}
	return cells
}

// labelGroups names groups for a figure, as in "final, adam, rate=0.1". It takes one row of each, and leaves out
// the columns in which several groups all agree.
func labelGroups(groups []Row, by []*Column) []string {
	words := make([][]string, len(groups))
	for _, column := range by {
		cells := shortenNumbers(cellsOf(groups, column))
		if len(cells) > 1 && len(slices.Compact(slices.Clone(cells))) == 1 {
			continue
		}
		for i, c := range cells {
			_, isNumber := c.Number()
			switch {
			case c == "":
			case c.isString() && !isNumber && c.Text() != "": // a word speaks for itself
				words[i] = append(words[i], c.Text())
			default:
				words[i] = append(words[i], column.Name()+"="+c.Text())
			}
		}
	}
	labels := make([]string, len(groups))
	for i := range labels {
		labels[i] = cmp.Or(strings.Join(words[i], ", "), "-")
	}
	return labels
}
