// SPDX-License-Identifier: Apache-2.0

package caret

import (
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"github.com/volley-batch/volley/internal/text/render"
)

// Message is a text about a place in a file.
type Message struct {
	File string
	// Line and Column count from 1, and 0 stands for the whole file or line. Column and Length are in characters.
	Line, Column, Length int
	// Source is the text of the line.
	Source     string
	Text, Hint string
}

// String returns the form that editors recognise: `file:line:column: text`.
func (m Message) String() string {
	if m.Line == 0 {
		return fmt.Sprintf("%s: %s", m.File, m.Text)
	}
	if m.Column == 0 {
		return fmt.Sprintf("%s:%d: %s", m.File, m.Line, m.Text)
	}
	return fmt.Sprintf("%s:%d:%d: %s", m.File, m.Line, m.Column, m.Text)
}

// Format adds the marked line and the hint to String.
func (m Message) Format(style render.Style) string {
	var b strings.Builder
	b.WriteString(style.Bold(m.String()))
	if m.Column > 0 {
		src, pad, mark := excerpt(m.Source, m.Column, m.Length)
		num := fmt.Sprintf("%4d", m.Line)
		fmt.Fprintf(&b, "\n%s | %s", num, src)
		fmt.Fprintf(&b, "\n%s | %s%s", strings.Repeat(" ", len(num)), pad, style.Red(mark))
	}
	if m.Hint != "" {
		fmt.Fprintf(&b, "\n  %s %s", style.Cyan("hint:"), m.Hint)
	}
	return b.String()
}

// maxExcerpt is how many characters of a source line are shown.
const maxExcerpt = 120

// excerpt returns the part of line around column, the space that puts a caret
// below that column, and the carets. Wide characters count twice; control
// characters (escape sequences in a hostile file) becomes U+FFFD.
func excerpt(line string, column, length int) (src, pad, mark string) {
	rs := []rune(line)
	col := min(max(column-1, 0), len(rs))
	length = max(length, 1)
	from, to := 0, len(rs)
	if len(rs) > maxExcerpt {
		from = max(0, col-maxExcerpt/2)
		to = min(len(rs), from+maxExcerpt)
		from = max(0, to-maxExcerpt)
	}
	var s, p strings.Builder
	if from > 0 {
		s.WriteString("…")
		p.WriteString(" ")
	}
	for i := from; i < to; i++ {
		r := rs[i]
		switch {
		case r == '\t':
		case unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Zl, r) || unicode.Is(unicode.Zp, r):
			r = '\uFFFD'
		}
		s.WriteRune(r)
		if i < col {
			p.WriteString(padding(r))
		}
	}
	if to < len(rs) {
		s.WriteString("…")
	}
	n := 0
	for i := col; i < min(col+length, to); i++ {
		n += cellWidth(rs[i])
	}
	return s.String(), p.String(), strings.Repeat("^", max(n, 1))
}

func padding(r rune) string {
	if r == '\t' {
		return "\t" // keeps the alignment at any tab width
	}
	return strings.Repeat(" ", cellWidth(r))
}

// cellWidth returns the width of r in terminal cells.
func cellWidth(r rune) int {
	if unicode.Is(unicode.Mn, r) {
		return 0
	}
	switch width.LookupRune(r).Kind() {
	case width.EastAsianWide, width.EastAsianFullwidth:
		return 2
	}
	return 1
}
