// SPDX-License-Identifier: Apache-2.0

package papertable

import (
	"io"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/text/render"
)

// WriteMarkdown writes the table in GitHub's dialect.
func WriteMarkdown(w io.Writer, t *Table) error {
	isNumeric := t.NumericColumns()
	lines := t.formatLines(func(c Cell) string { return escapeMarkdown(c.String()) })
	var rules []string
	for i, width := range padCells(lines, isNumeric) {
		rule := strings.Repeat("-", width)
		if isNumeric[i] {
			rule = rule[1:] + ":"
		}
		rules = append(rules, rule)
	}
	var b strings.Builder
	for i, line := range lines {
		b.WriteString("| " + strings.Join(line, " | ") + " |\n")
		if i == 0 {
			b.WriteString("| " + strings.Join(rules, " | ") + " |\n")
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// markdownEntities are for the characters before which some dialects take no backslash.
var markdownEntities = map[rune]string{'<': "&lt;", '>': "&gt;", '&': "&amp;"}

func escapeMarkdown(text string) string {
	var b strings.Builder
	runes := []rune(render.Clean(text))
	for i, r := range runes {
		switch {
		case markdownEntities[r] != "":
			b.WriteString(markdownEntities[r])
		case isMarkdownSyntax(runes[:i], r, runes[i+1:]):
			b.WriteString(`\` + string(r))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// isMarkdownSyntax reports whether r may be markup between its neighbours. Names such as val_loss stay readable.
func isMarkdownSyntax(before []rune, r rune, after []rune) bool {
	followsWord := len(before) > 0 && isAlphanumeric(before[len(before)-1])
	precedesWord := len(after) > 0 && isAlphanumeric(after[0])
	switch r {
	case '_':
		return !followsWord || !precedesWord
	case ':': // of a URL or an emoji
		return len(after) > 0 && (after[0] == '/' || !followsWord)
	case '.': // of a host name
		return strings.EqualFold(string(before[max(len(before)-3, 0):]), "www")
	}
	return strings.ContainsRune("\\`*[]|$~^@", r)
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
