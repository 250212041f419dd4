// SPDX-License-Identifier: Apache-2.0

package papertable

import (
	"cmp"
	"slices"
)

// Table has rows with a cell for each heading.
type Table struct {
	Headings []string
	Rows     [][]Cell
}

// Cell is a text, a number, or a number with a remark. The zero value is an empty cell.
type Cell struct {
	// Number and Deviation are finite, and spelt as strconv does. A Deviation needs a Number.
	Number, Deviation string
	Text              string
}

// String returns the cell as plain text.
func (c Cell) String() string {
	text := c.Number
	if c.Deviation != "" {
		text += " ± " + c.Deviation
	}
	return cmp.Or(joinWords(text, c.Text), "-")
}

func joinWords(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + " " + second
}

// AddColumn adds a column on the right. All columns must have the same number of cells.
func (t *Table) AddColumn(heading string, cells []Cell) {
	if len(t.Headings) == 0 {
		t.Rows = make([][]Cell, len(cells))
	}
	t.Headings = append(t.Headings, heading)
	for i, c := range cells {
		t.Rows[i] = append(t.Rows[i], c)
	}
}

// NumericColumns reports for each column whether it has a number, and is therefore aligned on the right.
func (t *Table) NumericColumns() []bool {
	isNumeric := make([]bool, len(t.Headings))
	for i := range isNumeric {
		isNumeric[i] = slices.ContainsFunc(t.Rows, func(row []Cell) bool { return row[i].Number != "" })
	}
	return isNumeric
}

// formatLines returns the headings and then the rows, with each cell as format writes it.
func (t *Table) formatLines(format func(Cell) string) [][]string {
	lines := make([][]string, 1+len(t.Rows))
	for _, heading := range t.Headings {
		lines[0] = append(lines[0], format(Cell{Text: heading}))
	}
	for i, row := range t.Rows {
		for _, c := range row {
			lines[i+1] = append(lines[i+1], format(c))
		}
	}
	return lines
}
