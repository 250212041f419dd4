// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"io"
	"slices"
)

// ErrorBars is a figure with a row for each group of tasks, and a chart for each metric.
type ErrorBars struct {
	// Metrics has 1 to MaxPanels names. Each has a mean in some row.
	Metrics []string
	Rows    []BarRow
}

// BarRow is tasks that are averaged.
type BarRow struct {
	Label string
	// Color is equal for rows that belong together, such as those of one job. It counts from 0.
	Color int
	// IsIncomplete: the group lacks values.
	IsIncomplete bool
	// Means has one for each metric; nil: the group has none.
	Means []*Mean
}

// WriteErrorBars draws the figure as SVG.
func WriteErrorBars(w io.Writer, e ErrorBars) error {
	const ( // in pixels
		width     = 320
		gap       = 36
		top       = 12
		rowHeight = 24
	)
	var c canvas
	left := 0.0
	for _, row := range e.Rows {
		left = max(left, textWidth(groupLabel(row.Label))+20)
	}
	height := float64(len(e.Rows) * rowHeight)
	for i, row := range e.Rows {
		c.drawText(left-8, top+(float64(i)+0.5)*rowHeight+4, "end", "", groupLabel(row.Label))
	}
	for i := range e.Metrics {
		drawBarChart(&c, frame{left + float64(i*(width+gap)), top, width, height}, e, i)
	}
	note := meansNote
	if slices.ContainsFunc(e.Rows, func(r BarRow) bool { return r.IsIncomplete }) {
		note += "; hollow: runs are missing"
	}
	c.drawText(left, top+height+66, "start", noteAttributes, note)
	return writeSVG(w, left+float64(len(e.Metrics)*(width+gap)), top+height+76, c.String())
}

func drawBarChart(c *canvas, f frame, e ErrorBars, metric int) {
	const capHeight = 4
	var means []Mean
	for _, row := range e.Rows {
		if m := row.Means[metric]; m != nil {
			means = append(means, *m)
		}
	}
	x := meanAxis(e.Metrics[metric], means)
	c.drawGrid(f, x, axis{})
	c.drawText(f.left+f.width/2, f.top+f.height+44, "middle", `font-size="13"`, axisTitle(x, f.width))
	for i, row := range e.Rows {
		m := row.Means[metric]
		if m == nil {
			continue
		}
		color := groupColors[row.Color%MaxGroups]
		at := func(v float64) Point { return f.pointAt(percentOf(x, v)/100, 1-(float64(i)+0.5)/float64(len(e.Rows))) }
		if m.Deviation > 0 {
			ends := []Point{at(m.Value - m.Deviation), at(m.Value + m.Deviation)}
			c.drawLine(color, 1.5, ends...)
			for n, end := range ends {
				back := 0.0
				if n == 0 && x.sideOf(m.Value-m.Deviation) == below {
					back = 2 * capHeight // an arrow, since the bar does not end here
				}
				c.drawLine(color, 1.5, Point{end.X + back, end.Y - capHeight}, end, Point{end.X + back, end.Y + capHeight})
			}
		}
		c.drawDot(at(m.Value), color, row.IsIncomplete)
	}
}
