// SPDX-License-Identifier: Apache-2.0

package top

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// colour is an ANSI SGR parameter.
type colour string

// The colours of the view.
const (
	none    colour = ""
	bold    colour = "1"
	dim     colour = "2"
	red     colour = "31"
	green   colour = "32"
	yellow  colour = "33"
	cyan    colour = "36"
	reverse colour = "7"
)

// painter writes lines of a frame. It reuses the previous frame's buffer.
type painter struct {
	buf   []byte
	color bool
	ascii bool
	// flat suppresses colour changes while the whole line has one colour.
	flat bool
	// used is the number of cells written to the current line, and width its capacity.
	used, width int
}

func (p *painter) begin(c colour) {
	if p.color && !p.flat && c != none {
		p.buf = append(append(append(p.buf, "\x1b["...), c...), 'm')
	}
}

func (p *painter) end(c colour) {
	if p.color && !p.flat && c != none {
		p.buf = append(p.buf, "\x1b[0m"...)
	}
}

// put writes text up to the end of the line.
func (p *painter) put(text string, c colour) {
	text = p.cut(text, p.width-p.used)
	if text == "" {
		return
	}
	p.begin(c)
	p.buf = append(p.buf, text...)
	p.end(c)
	p.used += render.Width(text)
}

// cut truncates text to n cells.
func (p *painter) cut(text string, n int) string {
	short := render.Truncate(text, n)
	if p.ascii {
		if head, was := strings.CutSuffix(short, "…"); was && short != text {
			return head + "~"
		}
	}
	return short
}

func (p *painter) blanks(n int) {
	for range min(n, p.width-p.used) {
		p.buf = append(p.buf, ' ')
		p.used++
	}
}

// cell writes text, truncated or padded to width cells.
func (p *painter) cell(text string, width int, right bool, c colour) {
	text = p.cut(text, width)
	pad := width - render.Width(text)
	if right {
		p.blanks(pad)
	}
	p.put(text, c)
	if !right {
		p.blanks(pad)
	}
}

// eighths are the partial blocks at the end of a bar.
var eighths = []rune{' ', '▏', '▎', '▍', '▌', '▋', '▊', '▉'}

// bar draws a share of a whole.
func (p *painter) bar(v float64, width int, c colour) {
	width = min(width, p.width-p.used)
	if width <= 0 {
		return
	}
	v = max(0, min(v, 1))
	if p.ascii {
		full := int(v*float64(width) + 0.5)
		p.begin(c)
		for range full {
			p.buf = append(p.buf, '#')
		}
		p.end(c)
		for range width - full {
			p.buf = append(p.buf, '.')
		}
		p.used += width
		return
	}
	parts := int(v*float64(width)*8 + 0.5)
	full, part := parts/8, parts%8
	p.begin(c)
	for range full {
		p.buf = append(p.buf, "█"...)
	}
	if part > 0 {
		p.buf = append(p.buf, string(eighths[part])...)
		full++
	}
	p.end(c)
	p.begin(dim)
	for range width - full {
		p.buf = append(p.buf, "·"...)
	}
	p.end(dim)
	p.used += width
}

// gauge is a bar with its number at the right, or the number alone where there
// is no room for a bar.
func (p *painter) gauge(v float64, text string, width int, c colour) {
	const least = 4
	if number := max(render.Width(text), least); v >= 0 && width-number-1 >= least {
		p.bar(v, width-number-1, c)
		p.blanks(1)
		p.cell(text, number, true, c)
		return
	}
	p.cell(text, width, true, c)
}

// line ends a line.
func (p *painter) line() {
	p.buf = append(p.buf, '\n')
	p.used = 0
}

// Colours by level: a high load is good, high use of something that can run out is bad.
func loadColour(v float64) colour {
	switch {
	case v < 0:
		return dim
	case v < 0.1:
		return yellow
	}
	return cyan
}

func fillColour(v float64) colour {
	switch {
	case v < 0:
		return dim
	case v > 0.95:
		return red
	case v > 0.85:
		return yellow
	}
	return green
}

func heatColour(c float64) colour {
	switch {
	case c >= 87:
		return red
	case c >= 80:
		return yellow
	}
	return none
}

func stateColour(state string) colour {
	switch state {
	case "ready", "busy":
		return green
	case "free":
		return none
	case "away":
		return dim
	case "lost", "failed", "gone":
		return red
	}
	return yellow
}

// drawCells draws the cells of a line.
func drawCells(p *painter, widths []int, draw func(column, width int)) {
	first := true
	for i, w := range widths {
		if w == 0 {
			continue
		}
		if !first {
			p.blanks(gap)
		}
		first = false
		draw(i, w)
	}
}

// deviceColour dims a free device, for which no load is normal.
func deviceColour(d *device, v float64) colour {
	if d.GetUsedMilli() == 0 {
		return dim
	}
	return loadColour(v)
}
