// SPDX-License-Identifier: Apache-2.0

package syntaxerror

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
)

const (
	typographicQuotes = "“”„‘’‚"
	typographicDashes = "–—−"
)

// invisibleNames are the usual ones of the characters that look like a space, or like nothing.
var invisibleNames = map[rune]string{
	0x00A0: "a no-break space", 0x202F: "a narrow no-break space", 0x2009: "a thin space", 0x3000: "an ideographic space",
	0x200B: "a zero-width space", 0x00AD: "a soft hyphen", 0xFEFF: "a byte order mark",
}

func isInvisible(r rune) bool {
	return r > unicode.MaxASCII && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r))
}

// DescribeInvisible returns the name of an invisible character with its code, and what to do about it.
func DescribeInvisible(r rune) (name, hint string) {
	name = fmt.Sprintf("%s (U+%04X)", cmp.Or(invisibleNames[r], "an invisible character"), r)
	if unicode.IsSpace(r) {
		return name, "replace it by an ordinary space"
	}
	return name, "remove it"
}

// FindInvisible returns the first invisible character outside quotes and comments, and its column from 1, or 0.
// Between the letters of other scripts such characters belong to the spelling.
func FindInvisible(line []rune) (column int, r rune) {
	isForeign := func(i int) bool {
		isInLine := i >= 0 && i < len(line)
		return isInLine && line[i] > unicode.MaxASCII && !isInvisible(line[i])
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

// explainLookalike returns nil unless the character resembles one that has a meaning.
func explainLookalike(line int, r rune) *Error {
	switch {
	case isInvisible(r):
		name, hint := DescribeInvisible(r)
		return &Error{line, "the line has " + name, hint}
	case strings.ContainsRune(typographicQuotes, r):
		return &Error{line, fmt.Sprintf("%c is a typographic quote (U+%04[1]X)", r), `replace it by a straight "`}
	case strings.ContainsRune(typographicDashes, r):
		return &Error{line, fmt.Sprintf("%c is a typographic dash (U+%04[1]X)", r), "replace it by -"}
	}
	return nil
}
