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
type Chart struct {
	Name, SVG string
	// Above and Below are the values beyond the scale, and NotFinite counts the places at which a curve stops being
	// finite. The chart has marks for them at its edges.
	Above, Below []float64
	NotFinite    int
	// Scales are those of the steps or the parameters: one from left to right, or in parallel coordinates one for
	// each upright line but the last, from the bottom up.
	Scales []Scale
}

// inlineCanvas collects elements whose positions are percentages of the chart, from the upper left.
type inlineCanvas struct {
	strings.Builder
	chart Chart
}

// percentOf puts values that are beyond the axis at its edge. The caller marks those.
func percentOf(a axis, v float64) float64 {
	if a.logarithmic && v <= 0 {
		return 0
	}
	return 100 * min(max(a.positionOf(v), 0), 1)
}

func (c *inlineCanvas) toChart(name string, axes ...axis) Chart {
	c.chart.Name = name
	c.chart.SVG = `<svg role="img" aria-label="` + escapeXML(render.Clean(name)) + `">` + c.String() + "</svg>"
	for _, a := range axes {
		c.chart.Scales = append(c.chart.Scales, a.toScale())
	}
	return c.chart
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

// drawPath joins neighbours that are finite.
func (c *inlineCanvas) drawPath(points []Point) {
	var path []byte
	for i, p := range points {
		if !isFinite(p.Y) {
			continue
		}
		if i == 0 || !isFinite(points[i-1].Y) {
			path = append(path, 'M')
		}
		path = fmt.Appendf(path, "%.0f %.0f ", 10*p.X, 10*p.Y)
	}
	if len(points) > 1 {
		fmt.Fprintf(c, `<svg viewBox="0 0 1000 1000" preserveAspectRatio="none"><path d="%s"/></svg>`, path)
	}
}

// drawValue draws a dot, or at the edge a triangle that points to a value beyond it, or a cross for one that is not finite.
func (c *inlineCanvas) drawValue(left float64, y axis, v float64) {
	const mark = `<svg class="%s" x="%.1f%%" y="%d%%"><path d="%s"/></svg>`
	switch y.sideOf(v) {
	case inside:
		fmt.Fprintf(c, `<circle cx="%.1f%%" cy="%.1f%%" r="3"/>`, left, 100-percentOf(y, v))
	case above:
		fmt.Fprintf(c, mark, "off-scale", left, 0, "M0-7l5 9h-10z")
	case below:
		fmt.Fprintf(c, mark, "off-scale", left, 100, "M0 4l5-9h-10z")
	case nowhere:
		c.chart.NotFinite++
		fmt.Fprintf(c, mark, "not-finite", left, 0, "M-4-6l8 8m0-8l-8 8")
	}
}

// noteIfOffScale is for each value of a chart, also for those that share a mark.
func (c *inlineCanvas) noteIfOffScale(y axis, v float64) {
	switch y.sideOf(v) {
	case above:
		c.chart.Above = append(c.chart.Above, v)
	case below:
		c.chart.Below = append(c.chart.Below, v)
	case inside, nowhere:
	}
}

// drawCurve gives a dot to the last point and to one without a neighbour, and a mark to each at which the curve leaves the scale.
func (c *inlineCanvas) drawCurve(x, y axis, points []Point, marksGaps bool) {
	sideAt := func(i int) side {
		if i < 0 || i == len(points) {
			return nowhere
		}
		return y.sideOf(points[i].Y)
	}
	var path []Point
	for i, p := range points {
		before := sideAt(i - 1)
		here := sideAt(i)
		after := sideAt(i + 1)
		at := Point{percentOf(x, p.X), math.NaN()}
		// A line along the edge would look like a plateau.
		if here != nowhere && slices.Contains([]side{before, here, after}, inside) {
			at.Y = 100 - percentOf(y, p.Y)
		}
		path = append(path, at)
		c.noteIfOffScale(y, p.Y)
		isMarked := i == 0 || here != before
		switch here {
		case inside:
			isMarked = i == len(points)-1 || (before == nowhere && after == nowhere)
		case nowhere:
			isMarked = isMarked && marksGaps
		case above, below:
		}
		if isMarked {
			c.drawValue(at.X, y, p.Y)
		}
	}
	c.drawPath(path)
}

// drawTrials draws those for which isDrawn is true, the best last.
func (c *inlineCanvas) drawTrials(s Sweep, isDrawn func(Trial) bool, draw func(trial int)) {
	for i, t := range slices.Backward(s.Trials) {
		if !isDrawn(t) {
			continue
		}
		class := t.Class
		if i <= s.OtherWinners {
			class += " best"
		}
		if t.Unfinished {
			class += " unfinished"
		}
		fmt.Fprintf(c, `<a href="%s" class="%s" tabindex="-1"><title>%s</title>`, escapeXML(t.Link), escapeXML(class), escapeXML(render.Clean(s.describeTrial(t))))
		draw(i)
		c.WriteString("</a>")
	}
}

func hasValue(t Trial) bool { return isFinite(t.Value) }

func hasCurve(t Trial) bool { return len(t.Curve) > 0 }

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
	var c inlineCanvas
	x := timeAxis(times)
	c.drawAxes(x, y)
	for _, l := range lines {
		fmt.Fprintf(&c, `<g class="%s">`, escapeXML(l.Class))
		c.drawCurve(x, y, l.Points, false)
		c.WriteString("</g>")
	}
	return c.toChart(name)
}

// axesOfCurves takes the best curve first. ok is false if none has a point.
func axesOfCurves(curves []Line) (x, y axis, ok bool) {
	var steps []float64 // also those of values that are not finite, which get a mark
	for _, l := range curves {
		for _, p := range l.Points {
			steps = append(steps, p.X)
		}
	}
	if len(steps) == 0 {
		return x, y, false
	}
	_, usual := finiteCoordinates(curves[:len(curves)-len(curves)/4]...)
	isOutlier := findOutliers(usual, 3)
	var values []float64
	for _, l := range curves {
		// The rise of one that has diverged would take most of the chart.
		if _, ys := finiteCoordinates(l); len(ys) > 0 && !isOutlier(ys[len(ys)-1]) {
			values = append(values, slices.DeleteFunc(ys, isOutlier)...)
		}
	}
	if len(values) > 0 {
		y = numberAxis("", values)
	}
	return stepAxis(steps), y, true
}

// InlineSteps draws one metric by step.
func InlineSteps(l Line) Chart {
	l.Points = thinCurve(l.Points, maxColumns)
	x, y, ok := axesOfCurves([]Line{l})
	if !ok {
		return Chart{Name: l.Name}
	}
	var c inlineCanvas
	c.drawAxes(x, y)
	fmt.Fprintf(&c, `<g class="%s">`, escapeXML(l.Class))
	c.drawCurve(x, y, l.Points, true)
	c.WriteString("</g>")
	return c.toChart(l.Name, x)
}

// InlineCurves draws the curves of the trials, which are those of the metric with that name.
func InlineCurves(name string, s Sweep) Chart {
	lacksCurve := func(t Trial) bool { return !hasCurve(t) }
	columns := columnsFor(len(slices.DeleteFunc(slices.Clone(s.Trials), lacksCurve)))
	var curves []Line
	for _, t := range s.Trials {
		curves = append(curves, Line{Points: thinCurve(t.Curve, columns)})
	}
	x, y, ok := axesOfCurves(curves)
	if !ok {
		return Chart{Name: name}
	}
	var c inlineCanvas
	c.drawAxes(x, y)
	c.drawTrials(s, hasCurve, func(i int) { c.drawCurve(x, y, curves[i].Points, true) })
	return c.toChart(name, x)
}

// InlineParams draws the metric by each parameter, and parallel coordinates. Trials whose value is not finite must
// come last, and are left out.
func InlineParams(s Sweep) (scatters []Chart, parallel Chart) {
	var values []float64
	for _, t := range s.Trials {
		if hasValue(t) {
			values = append(values, t.Value)
		}
	}
	if len(values) == 0 {
		return nil, parallel
	}
	isOutlier := findOutliers(values[:len(values)-len(values)/4], 100)
	params := varyingParams(s)
	metric := dimension{numberAxis(s.Metric, slices.DeleteFunc(slices.Clone(values), isOutlier)), values}
	for _, param := range params {
		var c inlineCanvas
		c.drawAxes(param.axis, metric.axis)
		c.drawTrials(s, hasValue, func(i int) {
			c.noteIfOffScale(metric.axis, values[i])
			c.drawValue(percentOf(param.axis, param.values[i]), metric.axis, values[i])
		})
		scatters = append(scatters, c.toChart(param.name, param.axis))
	}
	if len(params) > 1 {
		parallel = inlineParallel(s, params, metric)
	}
	return scatters, parallel
}

func inlineParallel(s Sweep, params []dimension, metric dimension) Chart {
	var c inlineCanvas
	dimensions := append(slices.Clone(params), metric)
	leftOf := func(n int) float64 { return 100 * float64(n) / float64(len(params)) }
	c.drawTrials(s, hasValue, func(i int) {
		var path []Point
		for n, d := range dimensions {
			path = append(path, Point{leftOf(n), 100 - percentOf(d.axis, d.values[i])})
		}
		c.drawPath(path)
		c.noteIfOffScale(metric.axis, metric.values[i])
		c.drawValue(100, metric.axis, metric.values[i])
	})
	var axes []axis
	for _, d := range params {
		axes = append(axes, d.axis)
	}
	for n, d := range dimensions {
		fmt.Fprintf(&c, `<line class="upright" y2="100%%" x1="%.1[1]f%%" x2="%.1[1]f%%"/>`, leftOf(n))
		c.drawLabel("x name", Point{leftOf(n), 100}, d.name, maxLabel)
		for _, t := range d.ticks {
			c.drawLabel("y", Point{leftOf(n), 100 - percentOf(d.axis, t.value)}, t.label, maxLabel)
		}
	}
	return c.toChart(s.Metric, axes...)
}
