// SPDX-License-Identifier: Apache-2.0

package papertable

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// A column's usual mean has at most maxDigits significant digits, and loneDigits if no deviation tells how many matter.
	maxDigits  = 6
	loneDigits = 4
	// Numbers that need more than maxDecimals, or reach maxPlain, are written with a power of ten.
	maxDecimals = 6
	maxPlain    = 1e9
)

// Mean is a mean with its standard deviation. Each is finite, or NaN if there is none.
type Mean struct{ Value, Deviation float64 }

// FormatMeans rounds the means of one column, all to the same decimal place.
func FormatMeans(means []Mean) []Cell {
	decimals := chooseDecimals(means)
	cells := make([]Cell, len(means))
	for i, m := range means {
		switch {
		case math.IsNaN(m.Value):
		case needsExponent(m, decimals):
			cells[i] = Cell{Number: formatFloat(m.Value, 'e', 2), Deviation: formatFloat(m.Deviation, 'e', 1)}
		default:
			cells[i] = Cell{Number: formatFloat(m.Value, 'f', decimals), Deviation: formatFloat(m.Deviation, 'f', decimals)}
		}
	}
	return cells
}

// chooseDecimals gives the usual deviation two significant digits, and the smallest at least one. "Usual" is the
// median, so that a diverged run does not decide.
func chooseDecimals(means []Mean) int {
	var sizes, deviations []float64
	areWhole := true
	for _, m := range means {
		if size := math.Abs(m.Value); size > 0 {
			sizes = append(sizes, size)
			areWhole = areWhole && size == math.Trunc(size)
		}
		if m.Deviation > 0 {
			deviations = append(deviations, m.Deviation)
		}
	}
	switch {
	case len(deviations) == 0 && areWhole:
		return 0
	case len(deviations) == 0:
		return decimalsFor(lowerMedian(sizes), loneDigits)
	}
	wanted := max(decimalsFor(lowerMedian(deviations), 2), decimalsFor(slices.Min(deviations), 1))
	if len(sizes) == 0 {
		return wanted
	}
	return min(wanted, decimalsFor(lowerMedian(sizes), maxDigits))
}

func lowerMedian(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[(len(values)-1)/2]
}

// decimalsFor returns how many decimals show so many significant digits of a positive number.
func decimalsFor(size float64, digits int) int {
	const tolerance = 1e-9 // Log10(0.001) is not quite -3
	return max(digits-1-int(math.Floor(math.Log10(size)+tolerance)), 0)
}

// needsExponent reports whether a mean would be too long with these decimals, or would look like zero.
func needsExponent(m Mean, decimals int) bool {
	size := math.Abs(m.Value)
	if m.Deviation > size {
		size = m.Deviation
	}
	looksLikeZero := size > 0 && size < math.Pow10(-decimals)/2
	return decimals > maxDecimals || size >= maxPlain || looksLikeZero
}

// formatFloat is empty for NaN, and gives a zero no sign.
func formatFloat(v float64, format byte, decimals int) string {
	if math.IsNaN(v) {
		return ""
	}
	if v == 0 && format == 'e' {
		return "0"
	}
	text := strconv.FormatFloat(v, format, decimals, 64)
	if strings.Trim(text, "-0.") == "" {
		return strings.TrimPrefix(text, "-")
	}
	return text
}
