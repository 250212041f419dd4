// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"encoding/xml"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

const (
	gridColor = "#e3e6ea"
	axisColor = "#7a828c"
	// maxLabel is the length of a tick's label, in characters.
	maxLabel = 14
)

// canvas collects the elements of the picture. Lengths are in pixels.
type canvas struct{ strings.Builder }

// frame is the area of one chart.
type frame struct{ left, top, width, height float64 }

// pointAt takes positions from 0 to 1, from the lower left.
func (f frame) pointAt(x, y float64) Point { return Point{f.left + x*f.width, f.top + (1-y)*f.height} }

func escapeXML(s string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(s)) // a Builder does not fail
	return b.String()
}

// drawText takes an anchor of start, middle or end, and further attributes.
func (c *canvas) drawText(x, y float64, anchor, attributes, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" text-anchor="%s" %s>%s</text>`+"\n", x, y, anchor, attributes, escapeXML(text))
}

func (c *canvas) drawLine(color string, width float64, points ...Point) {
	fmt.Fprintf(c, `<polyline fill="none" stroke="%s" stroke-width="%g" points="`, color, width)
	for _, p := range points {
		fmt.Fprintf(c, "%.1f,%.1f ", p.X, p.Y)
	}
	c.WriteString(`"/>` + "\n")
}

func (c *canvas) drawDot(p Point, color string, hollow bool) {
	fill := color
	if hollow {
		fill = "white"
	}
	fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="3.5" stroke="%s" fill="%s"/>`+"\n", p.X, p.Y, color, fill)
}

// drawAxes draws the heading, the grid and the labels of a chart.
func (c *canvas) drawAxes(f frame, x, y axis) {
	c.drawText(f.left, f.top-10, "start", `font-weight="bold"`, render.Truncate(y.name+" by "+x.name, int(f.width/7)))
	c.drawGrid(f, x, y)
}

// drawGrid is drawAxes without the heading.
func (c *canvas) drawGrid(f frame, x, y axis) {
	for _, t := range y.ticks {
		p := f.pointAt(0, y.positionOf(t.value))
		c.drawLine(gridColor, 1, p, Point{p.X + f.width, p.Y})
		c.drawText(p.X-6, p.Y+4, "end", "", t.label)
	}
	longest := 0
	for _, t := range x.ticks {
		longest = max(longest, render.Width(t.label))
	}
	for _, t := range x.ticks {
		p := f.pointAt(x.positionOf(t.value), 0)
		c.drawLine(gridColor, 1, p, Point{p.X, f.top})
		anchor, turn := "middle", ""
		if float64(7*longest*len(x.ticks)) > f.width {
			anchor, turn = "end", fmt.Sprintf(`transform="rotate(-30 %.1f %.1f)"`, p.X, p.Y+16)
		}
		c.drawText(p.X, p.Y+16, anchor, turn, shortenLabel(t.label, maxLabel))
	}
	c.drawLine(axisColor, 1, f.pointAt(0, 1), f.pointAt(0, 0), f.pointAt(1, 0))
}

// rankColor goes from dark blue for 0 over teal to light yellow for 1, so that it also works in grey.
func rankColor(part float64) string {
	stops := [][3]float64{{38, 34, 120}, {33, 150, 145}, {232, 200, 70}}
	at := min(int(2*part), 1)
	mix := func(i int) int { return int(stops[at][i] + (stops[at+1][i]-stops[at][i])*(2*part-float64(at))) }
	return fmt.Sprintf("#%02x%02x%02x", mix(0), mix(1), mix(2))
}
