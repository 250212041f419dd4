// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"strconv"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// maxRangeNames bounds what the ranges in one name stand for.
const maxRangeNames = 1_000_000

var numberRange = lazyregexp.New(`\{(\d{1,18})\.\.(\d{1,18})\}`)

// RangesAsWildcards returns a glob that matches all that a name with ranges such as {00..99} stands for.
func RangesAsWildcards(over string) string { return numberRange.ReplaceAllString(over, "[0-9]*") }

// expandRanges returns the names that one with ranges stands for. As in a shell, a leading zero gives all numbers one width.
func expandRanges(over string) ([]string, error) {
	names, done := []string{""}, 0
	for _, at := range numberRange.FindAllStringSubmatchIndex(over, -1) {
		first, last, width := over[at[2]:at[3]], over[at[4]:at[5]], 0
		if len(first) > 1 && first[0] == '0' || len(last) > 1 && last[0] == '0' {
			width = max(len(first), len(last))
		}
		a, _ := strconv.Atoi(first) // at most 18 digits
		b, _ := strconv.Atoi(last)
		if max(a, b)-min(a, b) >= maxRangeNames/len(names) {
			return nil, overError(over, "the ranges stand for more than %d names", maxRangeNames)
		}
		var longer []string
		for _, name := range names {
			for n := min(a, b); n <= max(a, b); n++ {
				longer = append(longer, fmt.Sprintf("%s%s%0*d", name, over[done:at[0]], width, n))
			}
		}
		names, done = longer, at[1]
	}
	for i := range names {
		names[i] += over[done:]
	}
	return names, nil
}
