// SPDX-License-Identifier: Apache-2.0

package pycode

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// DigestSize is the length of a Digest in bytes.
const DigestSize = 16

// Digest is equal for two files that differ only in comments and blank lines. It is zero if the text cannot be followed.
func Digest(text []byte) [DigestSize]byte {
	code, ok := codeOf(string(text))
	if !ok {
		return [DigestSize]byte{}
	}
	sum := sha256.Sum256([]byte(code))
	return [DigestSize]byte(sum[:])
}

const (
	byteOrderMark = "\ufeff"
	blanks        = " \t"
)

var (
	encodingRE = lazyregexp.New(`^#.*?coding[:=][ \t]*([-\w.]+)`)
	// In other encodings, a part of a character may look like a quote or a backslash.
	plainEncodingRE = lazyregexp.New(`(?i)^(utf[-_]?8(-sig)?|(us-)?ascii|latin[-_]?1|iso[-_]?8859[-_]\d+|(cp|windows-)125\d)$`)
	directiveRE     = lazyregexp.New(`^#(SBATCH|PBS|BSUB|\$)[ \t]|^#[ \t]*(cython|distutils)[ \t]*:`)
	typeCommentRE   = lazyregexp.New(`^#[ \t]*type:`)
	typeIgnoreRE    = lazyregexp.New(`^#[ \t]*type:[ \t]*ignore\b`)
	blockStartRE    = lazyregexp.New(`^# /// [a-zA-Z0-9-]+$`)
)

// comment is one from its # to the end of its line, without the blanks there.
type comment struct {
	text string
	// line counts from 0.
	line int
	// isInFirstLines says that all lines so far begin with #!. isInBlock says that it follows `# /// script` without a gap.
	isInFirstLines, isInBlock bool
}

// keptComments are those that can change what a program does.
var keptComments = []struct {
	name string
	is   func(comment) bool
}{
	// The kernel reads the first, and nix-shell those after it.
	{"interpreter", func(c comment) bool { return c.isInFirstLines }},
	// Python decodes the file by it.
	{"encoding", func(c comment) bool { return c.encoding() != "" }},
	// uv and pipx install the dependencies of a script from it (PEP 723).
	{"script-metadata", func(c comment) bool { return c.isInBlock }},
	// Batch systems and Cython read them.
	{"directive", func(c comment) bool { return directiveRE.MatchString(c.text) }},
	// TorchScript compiles a function by it.
	{"type", func(c comment) bool { return typeCommentRE.MatchString(c.text) && !typeIgnoreRE.MatchString(c.text) }},
}

func (c comment) encoding() string {
	if c.line > 1 {
		return ""
	}
	if match := encodingRE.FindStringSubmatch(c.text); match != nil {
		return match[1]
	}
	return ""
}

func (c comment) isKept() bool {
	for _, rule := range keptComments {
		if rule.is(c) {
			return true
		}
	}
	return false
}

// codeOf returns the text without comments, blank lines and the blanks at the ends of lines, outside of strings.
func codeOf(text string) (code string, ok bool) {
	text = strings.ReplaceAll(text, "\r\n", "\n") // as Python does, in strings too
	if strings.ContainsAny(text, "\r\x00") {
		return "", false
	}
	var out strings.Builder
	if strings.HasPrefix(text, byteOrderMark) { // it hides a #! from the kernel
		out.WriteString(byteOrderMark)
		text = text[len(byteOrderMark):]
	}
	last := comment{isInFirstLines: true}
	for number := 0; text != ""; {
		line, rest, ok := cutLine(text)
		if !ok {
			return "", false
		}
		last = last.next(line, number)
		if encoding := last.encoding(); encoding != "" && !plainEncodingRE.MatchString(encoding) {
			return "", false
		}
		kept := line.code
		if last.isKept() {
			kept += line.comment
		}
		if kept != "" {
			out.WriteString(kept + "\n")
		}
		number += 1 + strings.Count(line.code, "\n")
		text = rest
	}
	return out.String(), true
}

// next returns the comment of the line after that of c.
func (c comment) next(l line, number int) comment {
	isInOpenBlock := c.isInBlock && c.text != "# ///"
	return comment{
		text: l.comment, line: number,
		isInFirstLines: c.isInFirstLines && l.isOnlyComment && strings.HasPrefix(l.comment, "#!"),
		isInBlock:      l.isOnlyComment && (isInOpenBlock || blockStartRE.MatchString(l.comment)),
	}
}

// line is one with those that its strings and backslashes join to it.
type line struct {
	code, comment string
	// isOnlyComment says that the comment begins in the first column.
	isOnlyComment bool
}

// cutLine returns false if a string does not end.
func cutLine(text string) (_ line, rest string, ok bool) {
	at := 0
	for at < len(text) && text[at] != '\n' && text[at] != '#' {
		at = skipToken(text, at, 0)
		if at == failed {
			return line{}, "", false
		}
	}
	remark, rest, _ := strings.Cut(text[at:], "\n")
	code := strings.TrimRight(text[:at], blanks)
	if strings.HasSuffix(code, `\`) { // blanks after it are an error, which an edit may mend
		code = text[:at] + remark
	}
	return line{code: code, comment: strings.TrimRight(remark, blanks), isOnlyComment: at == 0 && remark != ""}, rest, true
}

const (
	// failed takes the place of an offset.
	failed = -1
	// maxNesting bounds the formatted strings within each other, and so the stack. Python allows 150.
	maxNesting = 200
)

// skipToken returns the offset after a name, a string, a backslash with what it escapes, or else one byte.
func skipToken(text string, at, nesting int) int {
	if text[at] == '\\' && at+1 < len(text) && text[at+1] == '\n' {
		return at + 2
	}
	end := at
	for end < len(text) && isNameByte(text[end]) {
		end++
	}
	if end == len(text) || (text[end] != '"' && text[end] != '\'') {
		return max(end, at+1)
	}
	prefix := strings.ToLower(text[at:end])
	quote := text[end : end+1]
	if strings.HasPrefix(text[end:], quote+quote+quote) {
		quote = text[end : end+3]
	}
	s := literal{text: text, quote: quote, nesting: nesting + 1}
	s.hasFields = slices.Contains([]string{"f", "rf", "fr", "t", "rt", "tr"}, prefix)
	return s.skipText(end + len(quote))
}

func isNameByte(c byte) bool {
	isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'
	isDigit := '0' <= c && c <= '9'
	isOther := c == '_' || c >= 0x80
	return isLetter || isDigit || isOther
}

// literal is a string in the text of a file. Its methods return the offset after what they skip, or failed.
type literal struct {
	text, quote string
	// hasFields is set for an f-string or t-string. Its fields may have comments, and strings with the same quotes.
	hasFields bool
	nesting   int
}

func (s literal) skipText(at int) int {
	for at != failed && at < len(s.text) {
		switch rest := s.text[at:]; {
		case strings.HasPrefix(rest, s.quote):
			return at + len(s.quote)
		case rest[0] == '\n' && len(s.quote) == 1:
			return failed
		case s.hasFields && strings.HasPrefix(rest, `\{`): // no escape
			at++
		case rest[0] == '\\', s.hasFields && strings.HasPrefix(rest, "{{"):
			at += 2
		case s.hasFields && rest[0] == '{': // the name in \N{…} passes for an expression
			at = s.skipField(at + 1)
		default:
			at++
		}
	}
	return failed
}

// skipField begins after the opening brace.
func (s literal) skipField(at int) int {
	if s.nesting > maxNesting {
		return failed
	}
	brackets := 0
	for at != failed && at < len(s.text) {
		switch c := s.text[at]; {
		case c == '}' && brackets == 0:
			return at + 1
		case c == ':' && brackets == 0:
			return s.skipFormat(at + 1)
		case c == '#':
			remark, _, _ := strings.Cut(s.text[at:], "\n")
			at += len(remark)
			continue
		case strings.IndexByte("([{", c) >= 0:
			brackets++
		case strings.IndexByte(")]}", c) >= 0:
			brackets--
		}
		at = skipToken(s.text, at, s.nesting)
	}
	return failed
}

// skipFormat skips what follows the colon of a field, where # and other quotes are text.
func (s literal) skipFormat(at int) int {
	s.nesting++
	for at != failed && at < len(s.text) {
		switch rest := s.text[at:]; {
		case strings.HasPrefix(rest, s.quote):
			return failed
		case rest[0] == '}':
			return at + 1
		case rest[0] == '{':
			at = s.skipField(at + 1)
		default:
			at++
		}
	}
	return failed
}
