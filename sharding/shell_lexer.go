// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"slices"
	"strings"
)

// Constructs of a shell line that can be open. A quote stands for itself.
const (
	inCommand  = '(' // a subshell
	inSubst    = 's' // $(…), and what bash knows as <(…) and >(…)
	inMath     = 'm' // $((…)) or ((…))
	inGroup    = 'g' // parentheses in it, its own second pair included
	inBraces   = '{' // ${…}
	inANSI     = '$' // $'…'
	inComment  = '#'
	inHere     = 'h' // the body of a here-document
	inHereText = 'H' // of one whose delimiter is quoted
)

// templatePos is a byte of a part's literal, or its end.
type templatePos struct{ part, offset int }

// shellLexer tracks the quoting context of a POSIX shell script, byte by byte.
type shellLexer struct {
	at      templatePos // of the byte passed to step
	stack   []byte      // open constructs
	escaped bool
	prev    byte // last byte at this level; 0 at the start of a construct
	before  byte // prev as it was before a backslash
	word    []byte
	here    hereState
	// ambiguity names the construct after which the quoting cannot be known; ""
	// while it can.
	ambiguity string
	// substituted says that the outermost open $( contains a value. clash says
	// that a here-document follows a value in the same $(.
	substituted, clash bool
}

func (s *shellLexer) top() byte {
	if len(s.stack) == 0 {
		return 0
	}
	return s.stack[len(s.stack)-1]
}

func (s *shellLexer) push(c byte) { s.stack, s.prev = append(s.stack, c), 0 }

func (s *shellLexer) pop() { s.stack = s.stack[:len(s.stack)-1] }

// markAmbiguous records that the quoting cannot be known from here on. The first reason is
// kept.
func (s *shellLexer) markAmbiguous(why string) { s.ambiguity = cmp.Or(s.ambiguity, why) }

func (s *shellLexer) isInside(c byte) bool { return slices.Contains(s.stack, c) }

// quotingHere returns how a value must be quoted at this position, or why none can be
// inserted.
func (s *shellLexer) quotingHere() (quoting, string) {
	switch {
	case s.ambiguity != "":
		return 0, s.ambiguity
	case s.here.reading != noDelimiter:
		return 0, "the delimiter of a here-document"
	case s.escaped:
		return 0, "the place after a backslash"
	}
	expansion := ""
	for i, c := range s.stack {
		switch c {
		case '`':
			return 0, "backquotes (write $(…) for them)"
		case inBraces:
			return 0, "${…}"
		case inANSI:
			return 0, "$'…'"
		case inHere:
			if i < len(s.stack)-1 {
				expansion = "an expansion in a here-document"
			}
		}
	}
	if expansion != "" {
		return 0, expansion
	}
	switch s.top() {
	case inComment:
		return insideComment, ""
	case inHereText:
		if s.here.open[0].dash {
			return insideTabbed, ""
		}
		return insideQuoted, ""
	}
	if s.prev == '$' {
		return 0, "the place after $"
	}
	if s.top() == inHere {
		return insideHere, ""
	}
	for i := len(s.stack) - 1; i >= 0 && s.stack[i] != inCommand && s.stack[i] != inSubst; i-- {
		if s.stack[i] == inMath {
			return insideMath, ""
		}
	}
	switch s.top() {
	case '"':
		return insideDouble, ""
	case '\'':
		return insideSingle, ""
	}
	return bareWord, ""
}

// stepValue advances over an inserted value, which is quoted and so never leaves its
// construct. It reports whether the line needs a guard against ending a here-document.
func (s *shellLexer) stepValue() (guard bool) {
	s.word = s.word[:0]
	s.prev = 'x'
	s.substituted = s.isInside(inSubst)
	return s.here.recordValue(s.top())
}

func (s *shellLexer) step(c byte) {
	if s.here.reading != noDelimiter && s.stepDelimiter(c) {
		return
	}
	if len(s.here.open) > 0 && s.stepHereBody(c) {
		return
	}
	prev := s.prev
	s.prev = c
	if s.escaped {
		s.escaped, s.prev = false, 'x'
		switch {
		case c == '\n':
			s.prev = s.before // a line continuation: both bytes vanish
		case c == '\'' && s.top() == inANSI:
			s.markAmbiguous("or after $'…\\'…', which shells read differently")
		}
		return
	}
	switch top := s.top(); {
	case top == '\'':
		if c == '\'' {
			s.pop()
		}
		return
	case top == inHereText:
		return
	case top == inComment:
		if c != '\n' {
			return
		}
		s.pop()
	case c == '\\':
		s.escaped, s.before = true, prev
		return
	case top == inANSI:
		if c == '\'' {
			s.pop()
		}
		return
	case c == '`':
		s.stepBackquote()
		return
	case prev == '$' && c == '$': // $$ is the process id, and starts no expansion
		s.prev = 'x'
		return
	case prev == '$' && c == '(':
		s.push(inSubst)
		return
	case prev == '$' && c == '{':
		s.push(inBraces)
		return
	case prev == '$' && c == '[':
		s.markAmbiguous("or after $[…], which shells read differently")
		return
	case top == inHere:
		return
	case top == '"':
		if c == '"' {
			s.pop()
		}
		return
	case c == '"':
		s.push('"')
		return
	}
	s.stepUnquoted(prev, c)
}

// stepBackquote closes the innermost backquotes, with what is open inside, or
// opens new ones.
func (s *shellLexer) stepBackquote() {
	if at := strings.LastIndexByte(string(s.stack), '`'); at >= 0 {
		s.stack = s.stack[:at]
		return
	}
	s.push('`')
}

func (s *shellLexer) stepUnquoted(prev, c byte) {
	if isLetter(c) {
		s.word = append(s.word, c)
	} else {
		if string(s.word) == "case" && len(s.stack) > 0 {
			s.markAmbiguous("or after a case inside (…), whose parentheses do not pair")
		}
		s.word = s.word[:0]
	}
	switch s.top() {
	case inMath:
		if c != ')' {
			s.markAmbiguous("or after ((…) …), which shells read differently; write ( ( for nested subshells")
			return
		}
		s.pop()
	case inGroup:
		s.stepArithmetic(prev, c)
	case inBraces:
		s.stepBraces(prev, c)
	default:
		s.stepCommand(prev, c)
	}
}

// stepArithmetic handles a byte inside $((…)). `((` may also open two subshells, and shells
// decide by what follows, so anything that would differ between the two is ambiguous.
func (s *shellLexer) stepArithmetic(prev, c byte) {
	switch {
	case c == '(':
		s.push(inGroup)
	case c == ')':
		s.pop()
	case c == '\'', c == '#' && isWordStart(prev):
		s.markAmbiguous("or after ((…)) with quotes or comments, which shells read differently")
	case c == '<' && prev == '<':
		s.here.reading = shiftOrDelimiter
	}
}

func (s *shellLexer) stepBraces(prev, c byte) {
	switch {
	case c == '}':
		s.pop()
	case c == '\'' && len(s.stack) > 1:
		s.markAmbiguous("or after quotes inside \"${…}\"")
	case c == '\'' && prev == '$':
		s.push(inANSI)
	case c == '\'':
		s.push('\'')
	}
}

func (s *shellLexer) stepCommand(prev, c byte) {
	switch c {
	case '\n':
		s.endCommandLine()
	case '\'':
		if prev == '$' {
			s.push(inANSI)
		} else {
			s.push('\'')
		}
	case '(':
		switch {
		case prev == 0 && (s.top() == inCommand || s.top() == inSubst): // ((
			s.pop()
			s.push(inMath)
			s.push(inGroup)
		case prev == '<' || prev == '>':
			s.push(inSubst)
		default:
			s.push(inCommand)
		}
	case ')':
		if s.top() == inCommand || s.top() == inSubst {
			s.pop()
			s.endSubshell()
		}
	case '#':
		if isWordStart(prev) {
			s.push(inComment)
		}
	case '<':
		if prev == '<' {
			s.here.reading = afterOperator
			if s.isInside('`') {
				s.markAmbiguous("or after a here-document in backquotes")
			}
			if s.isInside(inSubst) {
				s.markAmbiguous(hereSubst)
				s.clash = s.clash || s.substituted
			}
		}
	}
}

// isWordStart reports whether a word begins after prev.
func isWordStart(prev byte) bool {
	return prev == 0 || strings.IndexByte(" \t\n;|&()<>", prev) >= 0
}

// stepDelimiter reads one byte of the delimiter after <<, and reports whether
// it was part of it.
func (s *shellLexer) stepDelimiter(c byte) bool {
	h := &s.here
	switch h.reading {
	case shiftOrDelimiter:
		if c == ' ' || c == '\t' {
			return true
		}
		if isLetter(c) || strings.IndexByte("-'\"\\\n<", c) >= 0 {
			s.markAmbiguous("or after << inside ((…)); write the number of bits in digits")
		}
		h.reading = noDelimiter
		return false
	case afterOperator:
		h.next, h.text = hereDocument{depth: len(s.stack)}, h.text[:0]
		h.reading = beforeDelimiter
		if c == '<' { // a here-string: the word follows
			h.reading, s.prev = noDelimiter, ' '
			return true
		}
		h.next.dash = c == '-'
		return h.next.dash || s.stepDelimiter(c)
	case beforeDelimiter:
		if c == ' ' || c == '\t' {
			return true
		}
		h.reading = inDelimiter
		return s.stepDelimiter(c)
	case escapedDelimiter:
		h.reading = inDelimiter
	case inSingleDelimiter, inDoubleDelimiter:
		if c == '\'' && h.reading == inSingleDelimiter || c == '"' && h.reading == inDoubleDelimiter {
			h.reading = inDelimiter
			return true
		}
		if h.reading == inDoubleDelimiter && strings.IndexByte("\\$`", c) >= 0 {
			s.markAmbiguous(hereAmbiguous)
		}
	default:
		switch {
		case strings.IndexByte(" \t\n;|&()<>", c) >= 0:
			s.endDelimiter()
			return false
		case c == '\'':
			h.reading, h.next.quoted = inSingleDelimiter, true
			return true
		case c == '"':
			h.reading, h.next.quoted = inDoubleDelimiter, true
			return true
		case c == '\\':
			h.reading, h.next.quoted = escapedDelimiter, true
			return true
		case c == '$' || c == '`':
			s.markAmbiguous(hereAmbiguous)
		}
	}
	if c == '\n' {
		s.markAmbiguous(hereAmbiguous)
	}
	h.text = append(h.text, c)
	return true
}

func (s *shellLexer) endDelimiter() {
	h := &s.here
	h.reading, s.prev = noDelimiter, 'x'
	if len(h.text) == 0 {
		s.markAmbiguous(hereAmbiguous) // an empty line ends it, or it is a syntax error
	}
	h.next.delimiter = string(h.text)
	h.pending = append(h.pending, h.next)
}

// endCommandLine starts the bodies of the line's here-documents.
func (s *shellLexer) endCommandLine() {
	h := &s.here
	if len(h.pending) == 0 {
		return
	}
	for _, d := range h.pending {
		if d.depth != len(s.stack) {
			s.markAmbiguous(hereAmbiguous)
		}
	}
	h.open, h.pending = h.pending, nil
	s.startHereBody(templatePos{s.at.part, s.at.offset + 1})
}

// endSubshell handles the end of (…). Its here-documents must have begun by then.
func (s *shellLexer) endSubshell() {
	if !s.isInside(inSubst) {
		s.substituted = false
	}
	if n := len(s.here.pending); n > 0 && s.here.pending[n-1].depth > len(s.stack) {
		s.markAmbiguous(hereAmbiguous)
	}
}

// startHereBody begins the body of the first open document.
func (s *shellLexer) startHereBody(at templatePos) {
	h := &s.here
	h.open[0].from = at
	h.startLine(at)
	if h.open[0].quoted {
		s.push(inHereText)
	} else {
		s.push(inHere)
	}
}

// stepHereBody collects the current line of the body, and reports whether c
// ended the body.
func (s *shellLexer) stepHereBody(c byte) (ended bool) {
	h := &s.here
	if c != '\n' {
		h.line = append(h.line, c)
		return false
	}
	d := &h.open[0]
	next := templatePos{s.at.part, s.at.offset + 1}
	whole := !h.filled && d.isEndLine(h.line)
	if h.joined && (whole || !h.tailFilled && d.isEndLine(h.line[h.tail:])) {
		s.markAmbiguous(hereAmbiguous) // some shells look at the lines before they join them
	}
	inside := s.top() != inHere && s.top() != inHereText
	if whole && (inside || s.escaped) {
		s.markAmbiguous(hereAmbiguous)
	}
	if s.escaped && s.top() == inHere {
		// The line continues. Drop the backslash, as the shell does.
		h.line = h.line[:len(h.line)-1]
		h.joined, h.tail, h.tailFilled = true, len(h.line), false
		return false
	}
	if !whole || inside {
		h.startLine(next)
		return false
	}
	d.to = h.lineAt
	h.closeDocument()
	s.pop()
	s.prev, s.escaped = '\n', false
	if len(h.open) > 0 {
		s.startHereBody(next)
	}
	return true
}

// finish returns the documents whose text depends on values. An unterminated
// one extends to the end of the script.
func (s *shellLexer) finish() []hereDocument {
	h := &s.here
	if len(h.open) > 0 {
		h.open[0].to = s.at
		if !h.filled && h.open[0].isEndLine(h.line) {
			h.open[0].to = h.lineAt
		}
		h.closeDocument()
	}
	return h.done
}
