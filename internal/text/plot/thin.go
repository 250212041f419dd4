// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"cmp"
	"slices"
)

// A curve in a web page is cut into columns, and keeps about two points in each. These bound the size of the page.
const (
	minColumns      = 100
	maxColumns      = 500
	columnsPerChart = 3000
)

// columnsFor gives each curve of a chart its share.
func columnsFor(curves int) int {
	return min(max(columnsPerChart/max(curves, 1), minColumns), maxColumns)
}

// thinCurve keeps the ends, and in each column the lowest value, the highest, and the first that is not finite.
// Unlike a sample, that loses no spike. The points are by ascending X.
func thinCurve(points []Point, columns int) (kept []Point) {
	if len(points) <= 2*columns {
		return points
	}
	last := len(points) - 1
	columnOf := func(i int) int {
		return int(float64(columns) * (points[i].X - points[0].X) / (points[last].X - points[0].X))
	}
	chosen := []int{0, last}
	for i := 0; i < last; {
		// 0 stands for none, since the first point is kept anyway.
		var lowest, highest, notFinite int
		for column := columnOf(i); i < last && columnOf(i) == column; i++ {
			y := points[i].Y
			if !isFinite(y) {
				notFinite = cmp.Or(notFinite, i)
				continue
			}
			if lowest == 0 || y < points[lowest].Y {
				lowest = i
			}
			if highest == 0 || y > points[highest].Y {
				highest = i
			}
		}
		chosen = append(chosen, lowest, highest, notFinite)
	}
	slices.Sort(chosen)
	for _, i := range slices.Compact(chosen) {
		kept = append(kept, points[i])
	}
	return kept
}
