// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"strings"
)

// quoting is how a value must be quoted at the position of its placeholder.
type quoting uint8

const (
	verbatim      quoting = iota // not a shell line
	bareWord                     // outside quotes
	insideDouble                 // between double quotes
	insideSingle                 // between single quotes
	insideComment                // after #
	insideMath                   // in $((…))
	insideHere                   // in a here-document
	insideQuoted                 // in a here-document whose delimiter is quoted
	insideTabbed                 // the same after <<-, which removes tabs
)

// ShellQuote returns s as one word of `/bin/sh`.
func ShellQuote(s string) string {
	out, _ := (&templatePart{quote: bareWord}).quoteValue([]byte(s), 0) // any value can be a word
	return string(out)
}

// emptyExpansion expands to nothing. Before a value, or a line of it, it keeps
// that line of a here-document from matching the delimiter, and keeps <<- from
// removing its tabs.
const emptyExpansion = "${0+}"

func appendSingle(dst []byte, value string) []byte {
	for i := range len(value) {
		if value[i] == '\'' {
			dst = append(dst, `'\''`...)
		} else {
			dst = append(dst, value[i])
		}
	}
	return dst
}

func appendEscaped(dst []byte, value, special string) []byte {
	for i := range len(value) {
		if strings.IndexByte(special, value[i]) >= 0 {
			dst = append(dst, '\\')
		}
		dst = append(dst, value[i])
	}
	return dst
}

// appendInteger accepts only decimal digits with a sign, and makes the shell
// read them as decimal. Quoting does not help: $((…)) expands the contents of
// quotes, and evaluates names and subscripts.
func appendInteger(dst []byte, start int) ([]byte, string) {
	if whole, zeros, ok := bytes.Cut(dst[start:], []byte{'.'}); ok && len(zeros) > 0 && len(bytes.Trim(zeros, "0")) == 0 {
		dst = dst[:start+len(whole)] // 2.0 counts as an integer
	}
	digits := dst[start:]
	signed := len(digits) > 0 && (digits[0] == '-' || digits[0] == '+')
	if signed {
		digits = digits[1:]
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			digits = nil
			break
		}
	}
	if len(digits) == 0 {
		return dst, "is not an integer, and stands in ((…)), which knows no other; for nested subshells write ( (…) )"
	}
	if zeros := len(digits) - len(bytes.TrimLeft(digits[:len(digits)-1], "0")) - 1; zeros > 0 { // 010 would be octal
		at := len(dst) - len(digits)
		dst = append(dst[:at], digits[zeros:]...)
	}
	if signed { // 1-{x} must not become 1--1
		dst = append(dst, ' ', ')')
		copy(dst[start+1:], dst[start:len(dst)-2])
		dst[start] = '('
	}
	return dst, ""
}

// isPlainWord reports whether raw is literal in every shell.
func isPlainWord(raw []byte) bool {
	for _, c := range raw {
		if !isPlainByte(c) {
			return false
		}
	}
	return len(raw) > 0
}

func isPlainByte(c byte) bool {
	return isLetter(c) || (c >= '0' && c <= '9') || strings.IndexByte("@%+=:,./-", c) >= 0
}

// ParseShellTemplate parses a `run` line. Values are quoted for their position:
// bare, in "…" or in '…', also within $(…), in a comment, or in a here-document
// outside $(…). Always adding quotes would let a value inside "…" run commands:
// file names and table cells are not always the author's own. Where the context
// is uncertain (backquotes, ${…}, what shells read differently) a placeholder
// is an error. In $((…)) only integers are allowed, and in a here-document with
// a quoted delimiter no line may be that delimiter; both depend on the value,
// and are errors of Append.
func ParseShellTemplate(src string) (*Template, error) {
	t, err := ParseTemplate(src)
	if err != nil {
		return nil, err
	}
	return withShellQuoting(t)
}

// withShellQuoting notes in t how each value is to be quoted, and returns t.
func withShellQuoting(t *Template) (*Template, error) {
	src := t.src
	var sh shellLexer
	for i := range t.parts {
		p := &t.parts[i]
		for j := range len(p.literal) {
			sh.at = templatePos{i, j}
			sh.step(p.literal[j])
		}
		if sh.clash { // caused by the previous value
			return nil, templateError(src, t.parts[i-1].offset, "a parameter cannot be used in "+hereSubst)
		}
		if p.name == "" {
			continue
		}
		where := ""
		if p.quote, where = sh.quotingHere(); where != "" {
			return nil, templateError(src, p.offset, "a parameter cannot be used in "+where+useVariableHint(p.name))
		}
		p.guard = sh.stepValue()
	}
	sh.at = templatePos{len(t.parts), 0}
	t.docs = sh.finish()
	return t, nil
}

// useVariableHint is the advice for places where no value can be inserted: read it from the
// environment.
func useVariableHint(name string) string {
	if strings.HasPrefix(name, ReferencePrefix) {
		return "; give " + name + " to a variable in `env`, and use that there"
	}
	switch name {
	case "first", "count":
		return ""
	case "index", "attempt", "size", "records":
		return "; use $VOLLEY_" + strings.ToUpper(name) + " there"
	case "job":
		return "; use $VOLLEY_JOB_ID there"
	}
	return "; use $VOLLEY_PARAM_" + strings.ToUpper(name) + " there"
}
