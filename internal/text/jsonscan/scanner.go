// SPDX-License-Identifier: Apache-2.0

package jsonscan

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

// MaxDepth is the nesting of lists and objects that encoding/json accepts.
const MaxDepth = 10_000

// Scanner is a position in a text. Its methods advance over what they name. If that is not there, they return false
// and stand at the first byte that is wrong, which is the end of a text that was only cut short.
type Scanner struct {
	Text []byte
	At   int
	// CheckUTF8 refuses strings that are not valid UTF-8.
	CheckUTF8 bool
	// Lenient only finds where each key and value ends, so that a damaged one does not hide the others.
	Lenient bool

	// NonFinite counts the NaN, Infinity and -Infinity that were passed.
	NonFinite int
	// Want says, after the first error, what should have begun at Text[WantAt].
	Want   string
	WantAt int
}

// Fail notes that want should have come next, and returns false.
func (s *Scanner) Fail(want string) bool { return s.failAt(s.At, want) }

func (s *Scanner) failAt(at int, want string) bool {
	if s.Want == "" {
		s.Want, s.WantAt = want, at
	}
	return false
}

// Peek skips white space and returns the next byte; at the end 0, which is never valid.
func (s *Scanner) Peek() byte {
	for ; s.At < len(s.Text); s.At++ {
		if c := s.Text[s.At]; c > ' ' || c != ' ' && c != '\t' && c != '\r' && c != '\n' {
			return c
		}
	}
	return 0
}

// AtEnd skips white space and reports whether nothing follows.
func (s *Scanner) AtEnd() bool { return s.Peek() == 0 && s.At == len(s.Text) }

// Consume skips white space and passes c if it is next.
func (s *Scanner) Consume(c byte) bool {
	if s.Peek() != c {
		return false
	}
	s.At++
	return true
}

// Value returns the next value as it is written. It may have depth levels of lists and objects.
func (s *Scanner) Value(depth int) (value []byte, ok bool) {
	c := s.Peek()
	start := s.At
	if s.Lenient && c != '"' {
		s.skipUnchecked()
		return s.Text[start:s.At], s.At > start
	}
	switch c {
	case '"':
		ok = s.Quoted()
	case '{':
		ok = s.Object(depth, nil)
	case '[':
		ok = s.List(depth, nil)
	case 't':
		ok = s.Literal("true")
	case 'f':
		ok = s.Literal("false")
	case 'n':
		ok = s.Literal("null")
	case 'N':
		s.NonFinite++
		ok = s.Literal("NaN")
	default:
		ok = s.number()
	}
	return s.Text[start:s.At], ok || s.failAt(start, "a value of JSON")
}

// skipUnchecked advances to the first delimiter outside of strings and brackets.
func (s *Scanner) skipUnchecked() {
	text, at := s.Text, s.At
	for depth := 0; at < len(text); at++ {
		switch c := text[at]; {
		case depth > 0 && c > '"' && c < '[': // numbers and commas, of which long lists consist
		case c == '"':
			s.At = at
			s.Quoted()
			at = s.At - 1
		case c == '{' || c == '[':
			depth++
		case depth > 0 && (c == '}' || c == ']'):
			depth--
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c == ']' || c <= ' '):
			s.At = at
			return
		}
	}
	s.At = at
}

// Key passes the key of a member and its colon, and returns the key with its quotes.
func (s *Scanner) Key() (key []byte, ok bool) {
	s.Peek()
	start := s.At
	if !s.Quoted() {
		return nil, s.Fail("a key in double quotes")
	}
	key = s.Text[start:s.At]
	return key, s.Consume(':') || s.Fail("':'")
}

// WholeObject is Object for a text that must have nothing else.
func (s *Scanner) WholeObject(visit func(key, value []byte)) bool {
	return s.Object(MaxDepth, visit) && s.AtEnd()
}

// Object calls visit, which may be nil, with each key and value as they are written, before the rest is known to be valid.
func (s *Scanner) Object(depth int, visit func(key, value []byte)) bool {
	switch {
	case depth == 0:
		return s.Fail("less nesting")
	case !s.Consume('{'):
		return s.Fail("a JSON object")
	case s.Consume('}'):
		return true
	}
	for {
		key, ok := s.Key()
		if !ok {
			return false
		}
		value, ok := s.Value(depth - 1)
		if !ok {
			return false
		}
		if visit != nil {
			visit(key, value)
		}
		if !s.Consume(',') {
			return s.Consume('}') || s.Fail("',' or '}'")
		}
	}
}

// List is like Object, for the elements of a list.
func (s *Scanner) List(depth int, visit func(element []byte)) bool {
	switch {
	case depth == 0:
		return s.Fail("less nesting")
	case !s.Consume('['):
		return s.Fail("a list")
	case s.Consume(']'):
		return true
	}
	for {
		element, ok := s.Value(depth - 1)
		if !ok {
			return false
		}
		if visit != nil {
			visit(element)
		}
		if !s.Consume(',') {
			return s.Consume(']') || s.Fail("',' or ']'")
		}
	}
}

// Quoted passes a string. It skips no white space before it.
func (s *Scanner) Quoted() bool {
	if !s.accept('"') {
		return false
	}
	for {
		start := s.At
		s.At = plainEnd(s.Text, start)
		if s.CheckUTF8 && !utf8.Valid(s.Text[start:s.At]) {
			s.At = start + validLength(s.Text[start:s.At])
			return s.Fail("UTF-8")
		}
		start = s.At
		switch {
		case s.accept('"'):
			return true
		case s.accept('\\'):
			if !s.escape() && !s.Lenient {
				return s.failAt(start, "an escape of JSON")
			}
		case s.Lenient && s.At < len(s.Text):
			s.At++
		default:
			return s.Fail("the end of the string")
		}
	}
}

// validLength returns how many bytes at the start of text are valid UTF-8.
func validLength(text []byte) (n int) {
	for {
		r, size := utf8.DecodeRune(text[n:])
		if r == utf8.RuneError && size <= 1 {
			return n
		}
		n += size
	}
}

// current is Peek without skipping.
func (s *Scanner) current() byte {
	if s.At < len(s.Text) {
		return s.Text[s.At]
	}
	return 0
}

func (s *Scanner) accept(c byte) bool {
	if s.current() != c {
		return false
	}
	s.At++
	return true
}

// plainEnd finds the first quote, backslash or control character from text[at]
// on, or the end. It looks at eight bytes at a time.
func plainEnd(text []byte, at int) int {
	const ones, high = 0x0101010101010101, 0x8080808080808080
	for ; at+8 <= len(text); at += 8 {
		w := binary.LittleEndian.Uint64(text[at : at+8])
		// A subtraction sets the high bit of the first byte that is too small for it. With bit 1 flipped,
		// a quote comes right after the control characters.
		if found := (((w ^ ones*2) - ones*(' '+1)) | ((w ^ ones*'\\') - ones)) &^ w & high; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}
	for at < len(text) && text[at] >= ' ' && text[at] != '"' && text[at] != '\\' {
		at++
	}
	return at
}

func (s *Scanner) escape() bool {
	switch s.current() {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		s.At++
		return true
	case 'u':
		s.At++
		for range 4 {
			if c := s.current(); (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'f') {
				return false
			}
			s.At++
		}
		return true
	}
	return false
}

// Literal passes exactly these bytes.
func (s *Scanner) Literal(word string) bool {
	for i := range len(word) {
		if !s.accept(word[i]) {
			return false
		}
	}
	return true
}

func (s *Scanner) number() bool {
	s.accept('-')
	if !s.accept('0') && !s.digits() {
		s.NonFinite++
		return s.Literal("Infinity")
	}
	if s.accept('.') && !s.digits() {
		return false
	}
	if s.current()|0x20 == 'e' {
		s.At++
		if !s.accept('+') {
			s.accept('-')
		}
		return s.digits()
	}
	return true
}

func (s *Scanner) digits() bool {
	at := s.At
	for at < len(s.Text) && s.Text[at]-'0' <= 9 {
		at++
	}
	found := at > s.At
	s.At = at
	return found
}
