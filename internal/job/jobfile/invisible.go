// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"unicode"
)

// invisibleNames are the usual ones of the characters that look like a space, or like nothing.
var invisibleNames = map[rune]string{
	0x00A0: "a no-break space", 0x202F: "a narrow no-break space", 0x2009: "a thin space", 0x3000: "an ideographic space",
	0x200B: "a zero-width space", 0x00AD: "a soft hyphen", 0xFEFF: "a byte order mark",
}

// findInvisible returns a diagnostic for the first character outside quotes and comments that looks like
// a space or like nothing, and is text to YAML and to shells. Such characters come with text that is
// copied from a web page. It returns nil if there is none.
func findInvisible(src *source) *Diagnostic {
	var first *Diagnostic
	lines := 0
	for i, line := range src.lines {
		column, r := firstInvisible([]rune(line))
		if column == 0 {
			continue
		}
		if lines++; first != nil {
			continue
		}
		name, hint := "an invisible character", "remove it"
		if known, ok := invisibleNames[r]; ok {
			name = known
		}
		if unicode.IsSpace(r) {
			hint = "replace it by an ordinary space"
		}
		first = new(src.diag(i+1, column, 1, "", fmt.Sprintf("this is %s (U+%04X), which is read as part of a word", name, r), hint+", or put the text in quotes if it is meant"))
	}
	if lines > 1 {
		first.Hint += fmt.Sprintf("; %d lines have such characters", lines)
	}
	return first
}

// firstInvisible returns a column from 1, or 0. Between the letters of other scripts such characters
// belong to the spelling.
func firstInvisible(line []rune) (column int, r rune) {
	isInvisible := func(r rune) bool { return r > unicode.MaxASCII && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r)) }
	isForeign := func(i int) bool {
		return i >= 0 && i < len(line) && line[i] > unicode.MaxASCII && !isInvisible(line[i])
	}
	var quote rune
	for i, r := range line {
		beginsWord := i == 0 || strings.ContainsRune(" \t[{,=(", line[i-1])
		switch {
		case quote != 0:
			if r == quote {
				quote = 0
			}
		case beginsWord && (r == '"' || r == '\''):
			quote = r
		case beginsWord && r == '#':
			return 0, 0
		case isInvisible(r) && (!isForeign(i-1) || !isForeign(i+1)):
			return i + 1, r
		}
	}
	return 0, 0
}
