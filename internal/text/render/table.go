// SPDX-License-Identifier: Apache-2.0

package render

import (
	"io"
	"strings"
)

// maxAlignedWidth is the widest cell that widens its column if lines are not cut. A wider one pushes the rest of
// its own line aside, since padding every row to it could take gigabytes.
const maxAlignedWidth = 200

// Table is rows of cells under a header. Columns are two blanks apart and as
// wide as their widest cell; nothing follows the last cell of a line.
type Table struct {
	Header []string
	// Right aligns the columns of these positions to the right: numbers.
	Right []bool
	Style Style
	// MaxWidth cuts lines to this many cells. 0: no limit, as for pipes.
	MaxWidth int

	rows [][]cell
}

type cell struct {
	text  string
	paint func(string) string
}

// Add appends a row of plain cells.
func (t *Table) Add(cells ...string) {
	row := make([]cell, len(cells))
	for i, c := range cells {
		row[i] = cell{text: Clean(c)}
	}
	t.rows = append(t.rows, row)
}

// Paint colours a cell of the last row. Colour codes do not count towards widths.
func (t *Table) Paint(column int, paint func(string) string) {
	row := t.rows[len(t.rows)-1]
	if column < len(row) {
		row[column].paint = paint
	}
}

// Len is the number of rows.
func (t *Table) Len() int { return len(t.rows) }

// Write writes the table. An empty one is its header.
func (t *Table) Write(w io.Writer) error {
	widths := make([]int, len(t.Header))
	head := make([]cell, len(t.Header))
	for i, h := range t.Header {
		head[i] = cell{text: h, paint: t.Style.Dim}
		widths[i] = Width(h)
	}
	for _, row := range t.rows {
		for i, c := range row {
			if width := Width(c.text); i < len(widths) && (t.MaxWidth > 0 || width <= maxAlignedWidth) {
				widths[i] = max(widths[i], width)
			}
		}
	}
	if t.MaxWidth > 0 {
		// Narrow the columns before aligning; otherwise the padding of a right-aligned cell would
		// push its text off the line.
		start := 0
		for i := range widths {
			widths[i] = max(min(widths[i], t.MaxWidth-start), 0)
			start += widths[i] + 2
		}
	}
	var b strings.Builder
	t.line(&b, head, widths)
	for _, row := range t.rows {
		t.line(&b, row, widths)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (t *Table) line(b *strings.Builder, row []cell, widths []int) {
	pending := 0 // blanks that are written only when something follows
	for i := range widths {
		var c cell
		if i < len(row) {
			c = row[i]
		}
		text := c.text
		if t.MaxWidth > 0 {
			text = Truncate(text, widths[i])
		}
		pad := max(widths[i]-Width(text), 0)
		if i < len(t.Right) && t.Right[i] {
			pending += pad
			pad = 0
		}
		if text != "" {
			b.WriteString(strings.Repeat(" ", pending))
			pending = 0
			if c.paint != nil {
				text = c.paint(text)
			}
			b.WriteString(text)
		}
		pending += pad + 2
	}
	b.WriteByte('\n')
}
