// SPDX-License-Identifier: Apache-2.0

package papertable

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// padCells lines up the columns, for those who edit the source. It returns their widths.
func padCells(lines [][]string, isNumeric []bool) []int {
	// Markdown needs room for "--:". One long cell must not widen all lines.
	const (
		minWidth = 3
		maxWidth = 40
	)
	widths := make([]int, len(isNumeric))
	for _, line := range lines {
		for i, text := range line {
			widths[i] = min(max(widths[i], render.Width(text), minWidth), maxWidth)
		}
	}
	for _, line := range lines {
		for i, text := range line {
			padding := strings.Repeat(" ", max(widths[i]-render.Width(text), 0))
			line[i] = text + padding
			if isNumeric[i] {
				line[i] = padding + text
			}
		}
	}
	return widths
}
