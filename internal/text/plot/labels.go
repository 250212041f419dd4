// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// LabelNumbers writes sorted values with a number of significant digits, or with more to tell neighbours apart.
func LabelNumbers(values []float64, digits int) []string {
	const mostDigits = 12 // further ones are often errors of rounding
	format := func(i, precision int) string { return strconv.FormatFloat(values[i], 'g', precision, 64) }
	labels := make([]string, len(values))
	for i := range values {
		labels[i] = format(i, digits)
		if i > 0 && labels[i] == labels[i-1] && format(i, mostDigits) != format(i-1, mostDigits) {
			return LabelNumbers(values, digits+1)
		}
	}
	return labels
}

// dropSharedStart replaces the words with which all labels begin, such as a directory, if a label is too long.
func dropSharedStart(ticks []tick) {
	if !slices.ContainsFunc(ticks, func(t tick) bool { return render.Width(t.label) > maxLabel }) {
		return
	}
	shared := ticks[0].label
	for _, t := range ticks {
		for shared != "" && (t.label == shared || !strings.HasPrefix(t.label, shared)) {
			shared = shared[:strings.LastIndexAny(shared[:len(shared)-1], "/-_. ")+1]
		}
	}
	for i := 0; i < len(ticks) && shared != ""; i++ {
		ticks[i].label = "…" + ticks[i].label[len(shared):]
	}
}

// shortenLabel cuts out the middle, since the names of models and files often differ only at the end.
func shortenLabel(label string, width int) string {
	if render.Width(label) <= width {
		return label
	}
	head, tail := render.Truncate(label, width/2), []rune(label)
	tail = tail[max(0, len(tail)-width):]
	for render.Width(head+string(tail)) > width {
		tail = tail[1:]
	}
	return head + string(tail)
}
