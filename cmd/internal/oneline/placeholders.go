// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// bracesRE has the groups: dollar sign, opening braces, name, format with its colon, closing braces.
var bracesRE = lazyregexp.New(`(\$?)(\{+)([^{}:]*)(:[^{}]*)?(\}+)`)

// renamePlaceholders calls rename for each name in single braces, also for the empty one. ${NAME} belongs to the shell.
func renamePlaceholders(text string, rename func(name string) string) string {
	var out strings.Builder
	done := 0
	for _, at := range bracesRE.FindAllStringSubmatchIndex(text, -1) {
		opening := at[5] - at[4]
		isVariable := at[3] > at[2] && opening == 1
		isDoubled := min(opening, at[11]-at[10])%2 == 0
		isOnlyFormat := at[6] == at[7] && at[8] >= 0 // Python's {:.2f}
		if !isVariable && !isDoubled && !isOnlyFormat {
			out.WriteString(text[done:at[6]] + rename(text[at[6]:at[7]]))
			done = at[7]
		}
	}
	return out.String() + text[done:]
}

// listPlaceholders returns the names that renamePlaceholders finds.
func listPlaceholders(texts ...string) (names []string) {
	for _, text := range texts {
		renamePlaceholders(text, func(name string) string {
			names = append(names, name)
			return name
		})
	}
	return names
}
