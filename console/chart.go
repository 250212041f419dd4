// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html/template"
	"slices"

	"github.com/volley-batch/volley/internal/text/plot"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxCurveCharts bounds the metrics that a page draws by step.
const maxCurveCharts = 12

type chartLine = plot.Line

// timeChart draws amounts by Unix milliseconds, with a legend of the lines that have names.
func timeChart(title string, format func(float64) string, lines ...chartLine) template.HTML {
	var legend template.HTML
	for i, l := range lines {
		lines[i].Class = cmp.Or(l.Class, fmt.Sprint("c", i%8))
		if l.Name != "" {
			legend += formatHTML(`<li class="%s">%s</li>`, lines[i].Class, isolateText(l.Name))
		}
	}
	return drawFigure(plot.InlineTime(title, format, lines...), legend, "")
}

// What a drag over a chart does, see drag.js.
const (
	dragToZoom          = "steps"
	dragToFilter        = "across"
	dragUprightToFilter = "upright"
)

// drawStepChart draws curves. If there are none, it says so, since the range of steps may be the cause.
func drawStepChart(l *language, chart plot.Chart) template.HTML {
	if chart.SVG == "" {
		return formatHTML(`<figure class="plot"><figcaption>%s</figcaption><p class="muted">%s</p></figure>`, isolateText(chart.Name), l.T("No values at these steps."))
	}
	return drawChart(l, chart, dragToZoom, chart.Scales)
}

// drawChart explains the marks at the edges of a chart, and gives the script its scales.
func drawChart(l *language, chart plot.Chart, drag string, scales any) template.HTML {
	const item = `<li class="sign %s">%s</li>`
	var legend, attributes template.HTML
	if len(chart.Above) > 0 {
		legend += formatHTML(item, "above", l.T("Off the scale, up to %s", render.Number(slices.Max(chart.Above))))
	}
	if len(chart.Below) > 0 {
		legend += formatHTML(item, "below", l.T("Off the scale, down to %s", render.Number(slices.Min(chart.Below))))
	}
	if chart.NotFinite > 0 {
		legend += formatHTML(item, "nowhere", l.T("NaN or infinite"))
	}
	if encoded, err := json.Marshal(scales); err == nil { // a scale whose ends overflow cannot be dragged over
		attributes = formatHTML(` data-drag="%s" data-scales="%s"`, drag, string(encoded))
	}
	return drawFigure(chart, legend, attributes)
}

// drawFigure puts a caption on a chart. It returns nothing for an empty one.
func drawFigure(chart plot.Chart, legend, attributes template.HTML) template.HTML {
	if chart.SVG == "" {
		return ""
	}
	svg := template.HTML(chart.SVG) //nolint:gosec // plot escapes all text
	return formatHTML(`<figure class="plot"><figcaption>%s<ul class="legend">%s</ul></figcaption><div%s>%s</div></figure>`, isolateText(chart.Name), legend, attributes, svg)
}

func pointsOfSeries(series *volleyv1.MetricSeries) (points []plot.Point) {
	for i, step := range series.GetSteps() {
		points = append(points, plot.Point{X: float64(step), Y: series.GetValues()[i]})
	}
	return points
}
