// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"fmt"
	"html/template"

	"github.com/volley-batch/volley/internal/text/plot"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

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
	return drawFigure(plot.InlineTime(title, format, lines...), legend)
}

// drawFigure puts a caption on a chart. It returns nothing for an empty one.
func drawFigure(chart plot.Chart, legend template.HTML) template.HTML {
	if chart.SVG == "" {
		return ""
	}
	svg := template.HTML(chart.SVG) //nolint:gosec // plot escapes all text
	return formatHTML(`<figure class="plot"><figcaption>%s<ul class="legend">%s</ul></figcaption><div>%s</div></figure>`, isolateText(chart.Name), legend, svg)
}

func pointsOfSeries(series *volleyv1.MetricSeries) (points []plot.Point) {
	for i, step := range series.GetSteps() {
		points = append(points, plot.Point{X: float64(step), Y: series.GetValues()[i]})
	}
	return points
}
