// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// Sweep is what is drawn.
type Sweep struct {
	Title, Metric string
	Params        []string
	// Trials has at least one, the best first.
	Trials []Trial
	// OtherWinners is how many trials after the first are the best of other rankings, and are drawn like it.
	OtherWinners int
	// Chart is the only kind that is drawn: "metric", "scatter" or "parallel". Empty: all.
	Chart string
}

// Trial is a task, or a group of them.
type Trial struct {
	// Params has a value for each of Sweep.Params; empty: it has none.
	Params []string
	// Value is that of the metric, and Spread its standard deviation in a group. For Write both must be finite.
	Value, Spread float64
	// Unfinished: it runs, has ended early, or is a group that lacks values.
	Unfinished bool
	// Curve is the metric by step. For Write it must be finite.
	Curve []Point
	// In a web page, Link is where a click leads, and Class is the CSS class of its colour.
	Link, Class string
}

// Point is a point of a curve or of the picture.
type Point struct{ X, Y float64 }

// The layout, in pixels.
const (
	pageWidth     = 1000
	headingHeight = 104
	leftGap       = 76
	rightGap      = 44
	chartHeight   = 230
	rowGap        = 84
	// maxParams is how many parameters are drawn, and chartsPerRow how many of them side by side.
	maxParams    = 12
	chartsPerRow = 3
)

// dimension is a parameter or the metric, with its value in each trial.
type dimension struct {
	axis
	values []float64
}

// picture draws a sweep from the top down.
type picture struct {
	canvas
	sweep Sweep
	// top is where the next row of charts begins.
	top float64
}

// Write draws the sweep as SVG. Parameters that are the same in all trials are left out.
func Write(w io.Writer, s Sweep) error {
	p := &picture{sweep: s, top: headingHeight}
	params, metric := varyingParams(s), metricDimension(s)
	p.drawHeading()
	if s.Chart == "" || s.Chart == "metric" {
		p.drawCurves()
	}
	if s.Chart == "" || s.Chart == "scatter" {
		for row := range slices.Chunk(params, chartsPerRow) {
			for i, f := range p.nextRow(min(len(params), chartsPerRow))[:len(row)] {
				p.drawScatter(f, row[i], metric)
			}
		}
	}
	if s.Chart == "" && len(params) > 1 || s.Chart == "parallel" && len(params) > 0 {
		p.drawParallel(append(params, metric))
	}
	if s.Chart != "" && p.top == headingHeight {
		return fmt.Errorf("there is no chart %q of this job: metric needs values that were reported at steps, scatter and parallel a parameter that varies", s.Chart)
	}
	return writeSVG(w, pageWidth, p.top-20, p.String())
}

func varyingParams(s Sweep) (list []dimension) {
	for i, name := range s.Params {
		var texts []string
		for _, t := range s.Trials {
			texts = append(texts, t.Params[i])
		}
		if a, values := paramAxis(name, texts); a.low < a.high && len(list) < maxParams {
			list = append(list, dimension{a, values})
		}
	}
	return list
}

func metricDimension(s Sweep) dimension {
	var values, extent []float64
	for _, t := range s.Trials {
		values, extent = append(values, t.Value), append(extent, t.Value-t.Spread, t.Value+t.Spread)
	}
	return dimension{numberAxis(s.Metric, extent), values}
}

// nextRow returns the frames of n charts side by side.
func (p *picture) nextRow(n int) (frames []frame) {
	each := float64(pageWidth-rightGap) / float64(n)
	for i := range n {
		frames = append(frames, frame{float64(i)*each + leftGap, p.top, each - leftGap, chartHeight})
	}
	p.top += chartHeight + rowGap
	return frames
}

func (s Sweep) describeTrial(t Trial) string {
	text := s.Metric + " " + render.Number(t.Value)
	if t.Spread > 0 {
		text += fmt.Sprintf(" ± %.2g", t.Spread)
	}
	words := []string{text}
	for i, name := range s.Params {
		if t.Params[i] != "" {
			words = append(words, name+"="+t.Params[i])
		}
	}
	return render.Truncate(strings.Join(words, ", "), 115)
}

func (p *picture) drawHeading() {
	const left, steps, stepWidth = pageWidth - rightGap - 135, 20, 5
	p.drawText(leftGap, 36, "start", `font-size="18" font-weight="bold"`, render.Truncate(p.sweep.Title, 70))
	var winners []string
	for _, t := range p.sweep.Trials[:1+p.sweep.OtherWinners] {
		winners = append(winners, p.sweep.describeTrial(t))
	}
	best := "best: " + winners[0]
	if len(winners) > 1 {
		best = render.Truncate("best of each: "+strings.Join(winners, "; "), 110)
	}
	p.drawText(leftGap, 58, "start", "", best)
	p.drawText(left-6, 36, "end", "", "best")
	for i := range steps {
		x := float64(left + i*stepWidth)
		p.drawLine(rankColor(float64(i)/(steps-1)), 10, Point{x, 32}, Point{x + stepWidth, 32})
	}
	p.drawText(left+steps*stepWidth+6, 36, "start", "", "worst")
	if slices.ContainsFunc(p.sweep.Trials, func(t Trial) bool { return t.Unfinished }) {
		p.drawDot(Point{left + 4, 54}, axisColor, true)
		p.drawText(left+14, 58, "start", "", "incomplete")
	}
}

// drawTrials draws the best last, so that it lies on top. A browser shows the parameters of the one under the pointer.
func (p *picture) drawTrials(draw func(i int, t Trial, color string, width float64)) {
	for i, t := range slices.Backward(p.sweep.Trials) {
		width := 1.2
		if i <= p.sweep.OtherWinners {
			width = 3
		}
		fmt.Fprintf(p, `<g stroke-opacity="0.8" fill-opacity="0.8"><title>%s</title>`, escapeXML(p.sweep.describeTrial(t)))
		draw(i, t, rankColor(float64(max(i-p.sweep.OtherWinners, 0))/float64(max(len(p.sweep.Trials)-1-p.sweep.OtherWinners, 1))), width)
		p.WriteString("</g>\n")
	}
}

func (p *picture) drawCurves() {
	var steps, values []float64
	for _, t := range p.sweep.Trials {
		for _, at := range t.Curve {
			steps, values = append(steps, at.X), append(values, at.Y)
		}
	}
	if len(steps) == 0 {
		return
	}
	f, x, y := p.nextRow(1)[0], linearAxis("step", steps), numberAxis(p.sweep.Metric, values)
	p.drawAxes(f, x, y)
	p.drawTrials(func(_ int, t Trial, color string, width float64) {
		var points []Point
		for _, at := range t.Curve {
			points = append(points, f.pointAt(x.positionOf(at.X), y.positionOf(at.Y)))
		}
		if len(points) > 0 {
			p.drawLine(color, width, points...)
			p.drawDot(points[len(points)-1], color, t.Unfinished)
		}
	})
}

func (p *picture) drawScatter(f frame, param, metric dimension) {
	p.drawAxes(f, param.axis, metric.axis)
	p.drawTrials(func(i int, t Trial, color string, _ float64) {
		at := func(v float64) Point { return f.pointAt(param.positionOf(param.values[i]), metric.positionOf(v)) }
		if t.Spread > 0 {
			p.drawLine(color, 1.5, at(t.Value-t.Spread), at(t.Value+t.Spread))
		}
		p.drawDot(at(t.Value), color, t.Unfinished)
	})
}

func (p *picture) drawParallel(dimensions []dimension) {
	f := p.nextRow(1)[0]
	at := func(n int, y float64) Point { return f.pointAt(0.02+0.96*float64(n)/float64(len(dimensions)-1), y) }
	p.drawTrials(func(i int, _ Trial, color string, width float64) {
		var points []Point
		for n, d := range dimensions {
			points = append(points, at(n, d.positionOf(d.values[i])))
		}
		p.drawLine(color, width, points...)
	})
	for n, d := range dimensions {
		p.drawLine(axisColor, 1, at(n, 0), at(n, 1))
		p.drawText(at(n, 1).X, f.top-10, "middle", `font-weight="bold"`, render.Truncate(d.name, 18))
		for _, t := range d.ticks {
			place, label := at(n, d.positionOf(t.value)), shortenLabel(t.label, maxLabel)
			p.drawText(place.X-6, place.Y+4, "end", `stroke="white" stroke-width="4" stroke-linejoin="round"`, label) // a halo over the lines
			p.drawText(place.X-6, place.Y+4, "end", "", label)
		}
	}
}
