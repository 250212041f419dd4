// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/text/render"
)

const (
	// MaxGroups is how many curves of a chart can be told apart.
	MaxGroups = 10
	// MaxPanels is how many charts a figure has.
	MaxPanels = 6
	// characterWidth is an estimate in pixels, and maxGroupLabel in characters.
	characterWidth = 6.7
	maxGroupLabel  = 90
	meansNote      = "mean ± standard deviation of n runs"
	noteAttributes = `fill="#57606a" font-size="11"`
)

// groupColors begin with those of Okabe and Ito, which suit colour-blind readers.
var groupColors = [MaxGroups]string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#222222", "#7b3294", "#8c6d31", "#999999"}

// Mean is a mean with its standard deviation, which is 0 for one value. Both are finite.
type Mean struct{ Value, Deviation float64 }

// meanAxis holds the means with their deviations. On a logarithmic axis, a deviation may reach below the end.
func meanAxis(name string, means []Mean) axis {
	var values, highs, lows []float64
	for _, m := range means {
		values = append(values, m.Value)
		highs = append(highs, min(m.Value+m.Deviation, math.MaxFloat64))
		lows = append(lows, max(m.Value-m.Deviation, -math.MaxFloat64))
	}
	if a := numberAxis(name, slices.Concat(values, highs)); a.logarithmic {
		return a
	}
	return linearAxis(name, slices.Concat(lows, highs))
}

func axisTitle(a axis, width float64) string {
	title := render.Clean(a.name)
	if a.logarithmic {
		title += " (log scale)"
	}
	return shortenLabel(title, int(width/characterWidth))
}

func groupLabel(label string) string { return shortenLabel(render.Clean(label), maxGroupLabel) }

func textWidth(text string) float64 { return characterWidth * float64(render.Width(text)) }

// writeSVG puts the elements on a white page of a size in pixels.
func writeSVG(w io.Writer, width, height float64, elements string) error {
	_, err := fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" width="%.0[1]f" height="%.0[2]f" viewBox="0 0 %.0[1]f %.0[2]f" font-family="Helvetica, Arial, sans-serif" font-size="12" fill="#24292f">
<rect width="100%%" height="100%%" fill="white"/>
%[3]s</svg>
`, width, height, elements)
	return err
}
