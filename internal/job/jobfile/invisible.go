// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/syntaxerror"
)

// findInvisible returns a diagnostic for the first character outside quotes and comments that looks like
// a space or like nothing, and is text to YAML and to shells. Such characters come with text that is
// copied from a web page. It returns nil if there is none.
func findInvisible(src *source) *Diagnostic {
	var first *Diagnostic
	lines := 0
	for i, line := range src.lines {
		column, r := syntaxerror.FindInvisible([]rune(line))
		if column == 0 {
			continue
		}
		if lines++; first != nil {
			continue
		}
		name, hint := syntaxerror.DescribeInvisible(r)
		first = new(src.diag(i+1, column, 1, "", fmt.Sprintf("this is %s, which is read as part of a word", name), hint+", or put the text in quotes if it is meant"))
	}
	if lines > 1 {
		first.Hint += fmt.Sprintf("; %d lines have such characters", lines)
	}
	return first
}
