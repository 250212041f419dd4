// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// MeanCurves is a figure with a chart for each metric, and in it a curve with a band for each group of tasks.
type MeanCurves struct {
	// Metrics has 1 to MaxPanels names, and Groups 1 to MaxGroups. Each metric has a point in some group.
	Metrics []string
	Groups  []CurveGroup
}

// CurveGroup is tasks that are averaged, such as the seeds of one setting.
type CurveGroup struct {
	Label string
	Tasks int
	// Curves has one for each metric, by ascending step. It may be empty.
	Curves [][]CurvePoint
}

// CurvePoint is the mean of a group at one step.
type CurvePoint struct {
	Step float64
	Mean
	// IsPartial: some tasks of the group have no value here, mostly because they have ended.
	IsPartial bool
}

// HasPartialPoints reports whether some line is dashed.
func (m MeanCurves) HasPartialPoints() bool {
	return slices.ContainsFunc(m.Groups, func(g CurveGroup) bool {
		return slices.ContainsFunc(slices.Concat(g.Curves...), func(p CurvePoint) bool { return p.IsPartial })
	})
}

// Legend is the group's entry in a legend.
func (g CurveGroup) Legend() string { return fmt.Sprintf("%s (n = %d)", groupLabel(g.Label), g.Tasks) }

func (m MeanCurves) axesOf(metric int) (x, y axis) {
	var steps []float64
	var means []Mean
	for _, g := range m.Groups {
		for _, p := range g.Curves[metric] {
			steps = append(steps, p.Step)
			means = append(means, p.Mean)
		}
	}
	return stepAxis(steps), meanAxis(m.Metrics[metric], means)
}

// curveShape is a curve in the coordinates of a chart.
type curveShape struct {
	// band is the outline of the area within one deviation.
	band, means []Point
	segments    []curveSegment
}

// curveSegment is a part of the line that is all solid or all dashed.
type curveSegment struct {
	points   []Point
	isDashed bool
}

// shapeOf takes a function that places a step and a value.
func shapeOf(curve []CurvePoint, place func(step, value float64) Point) (s curveShape) {
	for i, p := range curve {
		s.means = append(s.means, place(p.Step, p.Value))
		s.band = append(s.band, place(p.Step, p.Value+p.Deviation))
		if i == 0 {
			continue
		}
		isDashed := p.IsPartial || curve[i-1].IsPartial
		if i == 1 || s.segments[len(s.segments)-1].isDashed != isDashed {
			s.segments = append(s.segments, curveSegment{[]Point{s.means[i-1]}, isDashed})
		}
		last := &s.segments[len(s.segments)-1]
		last.points = append(last.points, s.means[i])
	}
	for _, p := range slices.Backward(curve) {
		s.band = append(s.band, place(p.Step, p.Value-p.Deviation))
	}
	return s
}

// findBandBelow returns the lowest point of a band, if a logarithmic axis cuts it off.
func findBandBelow(curve []CurvePoint, y axis) (lowest Point, isCut bool) {
	for _, p := range curve {
		if low := p.Value - p.Deviation; y.sideOf(low) == below && (!isCut || low < lowest.Y) {
			lowest = Point{p.Step, low}
			isCut = true
		}
	}
	return lowest, isCut
}

func formatPoints(points []Point) string {
	var b strings.Builder
	for _, p := range points {
		fmt.Fprintf(&b, "%.1f,%.1f ", p.X, p.Y)
	}
	return b.String()
}

// WriteMeanCurves draws the figure as SVG. It has no title, since a paper gives it a caption.
func WriteMeanCurves(w io.Writer, m MeanCurves) error {
	// In pixels: a chart, and the room around it for its labels.
	const (
		width  = 400
		height = 250
		left   = 78
		right  = 18
		top    = 12
		bottom = 50
	)
	var c canvas
	perRow := min(len(m.Metrics), 2)
	pageRight := float64(perRow * (left + width + right))
	y := 0.0
	for i := range m.Metrics {
		f := frame{float64(i%perRow*(left+width+right) + left), float64(i/perRow*(top+height+bottom) + top), width, height}
		drawMeanChart(&c, f, m, i)
		y = f.top + height + bottom
	}
	end := drawLegend(&c, m.Groups, Point{left, y + 8}, pageRight-left)
	note := meansNote
	if m.HasPartialPoints() {
		note += "; dashed: fewer runs"
	}
	c.drawText(left, end.Y+4, "start", noteAttributes, note)
	return writeSVG(w, max(pageRight, end.X), end.Y+14, c.String())
}

func drawMeanChart(c *canvas, f frame, m MeanCurves, metric int) {
	x, y := m.axesOf(metric)
	c.drawGrid(f, x, y)
	c.drawText(f.left+f.width/2, f.top+f.height+36, "middle", `font-size="13"`, axisTitle(x, f.width))
	labelWidth := 0.0
	for _, t := range y.ticks {
		labelWidth = max(labelWidth, textWidth(t.label))
	}
	at := Point{f.left - min(labelWidth+20, 66), f.top + f.height/2}
	c.drawText(at.X, at.Y, "middle", fmt.Sprintf(`font-size="13" transform="rotate(-90 %.1f %.1f)"`, at.X, at.Y), axisTitle(y, f.height))
	place := func(step, value float64) Point { return f.pointAt(x.positionOf(step), percentOf(y, value)/100) }
	var shapes []curveShape
	for i, g := range m.Groups { // all bands lie below all lines
		shapes = append(shapes, shapeOf(g.Curves[metric], place))
		band := shapes[i].band
		switch {
		case len(band) == 2: // of one step
			c.drawLine(groupColors[i], 1.5, band...)
		case len(band) > 2:
			fmt.Fprintf(c, `<polygon fill="%s" fill-opacity="0.16" points="%s"/>`+"\n", groupColors[i], formatPoints(band))
		}
		if lowest, isCut := findBandBelow(g.Curves[metric], y); isCut {
			tip := place(lowest.X, lowest.Y)
			c.drawLine(groupColors[i], 1.5, Point{tip.X - 4, tip.Y - 8}, tip, Point{tip.X + 4, tip.Y - 8})
		}
	}
	for i, s := range shapes {
		for _, segment := range s.segments {
			dashes := ""
			if segment.isDashed {
				dashes = ` stroke-dasharray="4 3"`
			}
			fmt.Fprintf(c, `<polyline fill="none" stroke="%s" stroke-width="1.8" stroke-linejoin="round"%s points="%s"/>`+"\n", groupColors[i], dashes, formatPoints(segment.points))
		}
		const markersPerCurve = 6
		for n := len(s.means) - 1; n >= 0; n -= 1 + len(s.means)/markersPerCurve {
			drawMarker(c, s.means[n], i)
		}
	}
}

// drawMarker draws the symbol of a group, which tells it from the others in a grey print.
func drawMarker(c *canvas, at Point, group int) {
	shapes := []string{"m-3.2 0a3.2 3.2 0 1 0 6.4 0a3.2 3.2 0 1 0-6.4 0z", "m-3-3h6v6h-6z", "m0-4l3.8 6.6h-7.6z", "m0-4l4 4-4 4-4-4z", "m0 4l3.8-6.6h-7.6z"}
	fill := groupColors[group]
	if group >= len(shapes) {
		fill = "white"
	}
	fmt.Fprintf(c, `<path stroke="%s" fill="%s" d="M%.1f %.1f%s"/>`+"\n", groupColors[group], fill, at.X, at.Y, shapes[group%len(shapes)])
}

// drawLegend uses as many columns as fit into a width, and returns its lower right corner.
func drawLegend(c *canvas, groups []CurveGroup, start Point, width float64) (end Point) {
	const (
		sampleWidth = 30
		gap         = 14
		lineHeight  = 18
	)
	entryWidth := 0.0
	for _, g := range groups {
		entryWidth = max(entryWidth, sampleWidth+textWidth(g.Legend())+gap)
	}
	perRow := max(int(width/entryWidth), 1)
	for i, g := range groups {
		at := Point{start.X + float64(i%perRow)*entryWidth, start.Y + float64(i/perRow)*lineHeight}
		c.drawLine(groupColors[i], 1.8, at, Point{at.X + 24, at.Y})
		drawMarker(c, Point{at.X + 12, at.Y}, i)
		c.drawText(at.X+sampleWidth, at.Y+4, "start", "", g.Legend())
		end = Point{max(end.X, at.X+entryWidth), at.Y + lineHeight}
	}
	return end
}

// InlineMeanCurves draws the chart of one of the metrics for a web page. Group i has the CSS class "c" and i.
func InlineMeanCurves(m MeanCurves, metric int) Chart {
	var c inlineCanvas
	x, y := m.axesOf(metric)
	c.drawAxes(x, y)
	place := func(step, value float64) Point { return Point{10 * percentOf(x, step), 1000 - 10*percentOf(y, value)} }
	for i, g := range m.Groups {
		s := shapeOf(g.Curves[metric], place)
		if len(s.means) == 0 {
			continue
		}
		fmt.Fprintf(&c, `<g class="c%d"><title>%s</title><svg viewBox="0 0 1000 1000" preserveAspectRatio="none"><polygon points="%s"/>`,
			i, escapeXML(render.Clean(g.Legend())), formatPoints(s.band))
		for _, segment := range s.segments {
			class := ""
			if segment.isDashed {
				class = ` class="dashed"`
			}
			fmt.Fprintf(&c, `<path%s d="M%s"/>`, class, formatPoints(segment.points))
		}
		last := s.means[len(s.means)-1]
		fmt.Fprintf(&c, `</svg><circle cx="%.1f%%" cy="%.1f%%" r="3"/>`, last.X/10, last.Y/10)
		if lowest, isCut := findBandBelow(g.Curves[metric], y); isCut {
			c.noteIfOffScale(y, lowest.Y)
			c.drawValue(percentOf(x, lowest.X), y, lowest.Y)
		}
		c.WriteString("</g>")
	}
	return c.toChart(m.Metrics[metric], x)
}
