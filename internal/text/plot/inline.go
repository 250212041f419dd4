// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// Line is a series with the CSS class of its colour. A Y that is not finite is a gap.
type Line struct {
	Name, Class string
	Points      []Point
}

// Chart is an svg element. SVG is empty if there is nothing to draw.
type Chart struct{ Name, SVG string }

// inlineCanvas collects elements whose positions are percentages of the chart, from the upper left.
type inlineCanvas struct{ strings.Builder }

// percentOf puts values that are beyond the axis at its edge.
func percentOf(a axis, v float64) float64 {
	if a.logarithmic && v <= 0 {
		return 0
	}
	return 100 * min(max(a.positionOf(v), 0), 1)
}

func placePoints(x, y axis, points ...Point) (placed []Point) {
	isInside := func(p Point) bool { return p.Y >= y.low && p.Y <= y.high }
	for i, p := range points {
		if len(points) > 1 && !slices.ContainsFunc(points[max(0, i-1):min(i+2, len(points))], isInside) {
			p.Y = math.NaN() // a line along the edge would look like a plateau
		} else if isFinite(p.Y) {
			p = Point{percentOf(x, p.X), 100 - percentOf(y, p.Y)}
		}
		placed = append(placed, p)
	}
	return placed
}

func (c *inlineCanvas) toChart(name string) Chart {
	return Chart{name, `<svg role="img" aria-label="` + escapeXML(render.Clean(name)) + `">` + c.String() + "</svg>"}
}

func (c *inlineCanvas) drawLabel(class string, at Point, text string, width int) {
	fmt.Fprintf(c, `<text class="%s" x="%.1f%%" y="%.1f%%">%s</text>`, class, at.X, at.Y, escapeXML(shortenLabel(render.Clean(text), width)))
}

func (c *inlineCanvas) drawAxes(x, y axis) {
	const charactersPerRow = 44 // on a phone
	const charactersInMargin = 8
	for _, t := range y.ticks {
		top := 100 - percentOf(y, t.value)
		fmt.Fprintf(c, `<line x2="100%%" y1="%.1[1]f%%" y2="%.1[1]f%%"/>`, top)
		class := "y"
		if len(t.label) > charactersInMargin {
			class = "y long"
		}
		c.drawLabel(class, Point{0, top}, t.label, maxLabel)
	}
	isCrowded := slices.ContainsFunc(x.ticks, func(t tick) bool { return render.Width(t.label)*len(x.ticks) > charactersPerRow })
	for i, t := range x.ticks {
		class := "x"
		if isCrowded && i%2 == 1 {
			class = "x lower"
		}
		c.drawLabel(class, Point{percentOf(x, t.value), 100}, t.label, min(maxLabel, 2*charactersPerRow/len(x.ticks)))
	}
}

// drawLine joins neighbours. The last point, and one that has no neighbour, get a dot.
func (c *inlineCanvas) drawLine(points []Point) {
	var path []byte
	isGap := func(i int) bool { return i < 0 || !isFinite(points[i].Y) }
	for i, p := range points {
		if isGap(i) {
			continue
		}
		if isGap(i - 1) {
			path = append(path, 'M')
		}
		path = fmt.Appendf(path, "%.0f %.0f ", 10*p.X, 10*p.Y)
		if i == len(points)-1 || isGap(i-1) && isGap(i+1) {
			fmt.Fprintf(c, `<circle cx="%.1f%%" cy="%.1f%%" r="3"/>`, p.X, p.Y)
		}
	}
	if len(points) > 1 {
		fmt.Fprintf(c, `<svg viewBox="0 0 1000 1000" preserveAspectRatio="none"><path d="%s"/></svg>`, path)
	}
}

// drawTrials draws the best last, in the classes rank0 for the best to rank6.
func (c *inlineCanvas) drawTrials(s Sweep, pointsOf func(trial int) []Point) {
	for i, t := range slices.Backward(s.Trials) {
		class := RankClass(max(i-s.OtherWinners, 0), len(s.Trials))
		if t.Unfinished {
			class += " unfinished"
		}
		if points := pointsOf(i); len(points) > 0 {
			fmt.Fprintf(c, `<a href="%s" class="%s" tabindex="-1"><title>%s</title>`, escapeXML(t.Link), class, escapeXML(render.Clean(s.describeTrial(t))))
			c.drawLine(points)
			c.WriteString("</a>")
		}
	}
}

// RankClass returns the CSS class of the trial at a position from 0.
func RankClass(position, trials int) string { return fmt.Sprint("rank", (6*position+trials-1)/trials) }

func finiteCoordinates(lines ...Line) (xs, ys []float64) {
	for _, l := range lines {
		for _, p := range l.Points {
			if isFinite(p.Y) {
				xs, ys = append(xs, p.X), append(ys, p.Y)
			}
		}
	}
	return xs, ys
}

func drawLines(x, y axis, lines ...Line) Chart {
	var c inlineCanvas
	c.drawAxes(x, y)
	for _, l := range lines {
		fmt.Fprintf(&c, `<g class="%s">`, escapeXML(l.Class))
		c.drawLine(placePoints(x, y, l.Points...))
		c.WriteString("</g>")
	}
	return c.toChart(y.name)
}

// InlineTime draws amounts by Unix milliseconds, on a scale that includes 0 and 1.
func InlineTime(name string, format func(float64) string, lines ...Line) Chart {
	times, values := finiteCoordinates(lines...)
	if len(times) == 0 {
		return Chart{Name: name}
	}
	for _, p := range lines[0].Points { // gaps too, so that charts of the same samples line up
		times = append(times, p.X)
	}
	y := linearAxis(name, append(values, 0, 1))
	for i, t := range y.ticks {
		y.ticks[i].label = format(t.value)
	}
	y.ticks = slices.CompactFunc(y.ticks, func(a, b tick) bool { return a.label == b.label })
	return drawLines(timeAxis(times), y, lines...)
}

// InlineSteps draws one metric by step.
func InlineSteps(l Line) Chart {
	steps, values := finiteCoordinates(l)
	if len(steps) == 0 {
		return Chart{Name: l.Name}
	}
	return drawLines(linearAxis("", steps), numberAxis(l.Name, values), l)
}

// InlineSweep draws the charts of Write. Trials whose value is not finite must come last, and have only a curve.
func InlineSweep(s Sweep) (curves, parallel Chart, scatters []Chart) {
	var values []float64
	for _, t := range s.Trials {
		if isFinite(t.Value) {
			values = append(values, t.Value)
		}
	}
	if len(values) == 0 {
		return inlineCurves(s), parallel, nil
	}
	params, metric := varyingParams(s), dimension{outlierFreeAxis(s.Metric, values, values[:len(values)-len(values)/4], 100), values}
	for _, param := range params {
		var c inlineCanvas
		c.drawAxes(param.axis, metric.axis)
		c.drawTrials(s, func(i int) []Point {
			return placePoints(param.axis, metric.axis, Point{param.values[i], s.Trials[i].Value})
		})
		scatters = append(scatters, c.toChart(param.name))
	}
	if len(params) > 1 {
		parallel = inlineParallel(s, append(params, metric))
	}
	return inlineCurves(s), parallel, scatters
}

func inlineCurves(s Sweep) Chart {
	var curves []Line
	for _, t := range s.Trials {
		curves = append(curves, Line{Points: t.Curve})
	}
	steps, values := finiteCoordinates(curves...)
	_, usual := finiteCoordinates(curves[:len(curves)-len(curves)/4]...)
	if len(steps) == 0 {
		return Chart{}
	}
	var c inlineCanvas
	x, y := linearAxis("", steps), outlierFreeAxis("", values, usual, 3)
	c.drawAxes(x, y)
	c.drawTrials(s, func(i int) []Point { return placePoints(x, y, s.Trials[i].Curve...) })
	return c.toChart(s.Metric)
}

func inlineParallel(s Sweep, dimensions []dimension) Chart {
	var c inlineCanvas
	leftOf := func(n int) float64 { return 100 * float64(n) / float64(len(dimensions)-1) }
	c.drawTrials(s, func(i int) (points []Point) {
		for n, d := range dimensions {
			if isFinite(s.Trials[i].Value) {
				points = append(points, Point{leftOf(n), 100 - percentOf(d.axis, d.values[i])})
			}
		}
		return points
	})
	for n, d := range dimensions {
		fmt.Fprintf(&c, `<line class="upright" y2="100%%" x1="%.1[1]f%%" x2="%.1[1]f%%"/>`, leftOf(n))
		c.drawLabel("x name", Point{leftOf(n), 100}, d.name, maxLabel)
		for _, t := range d.ticks {
			c.drawLabel("y", Point{leftOf(n), 100 - percentOf(d.axis, t.value)}, t.label, maxLabel)
		}
	}
	return c.toChart(s.Metric)
}
