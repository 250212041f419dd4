// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"unicode/utf8"
)

// maxJSONDepth is the nesting that encoding/json accepts.
const maxJSONDepth = 10_000

// jsonScanner is a position in a JSON text that may have NaN and Infinity. Its
// methods advance over what they name; if it is not there they return false, and
// stand at the first byte that is wrong. encoding/json is several times slower,
// and every record of a data set comes through here.
type jsonScanner struct {
	text []byte
	at   int
}

// record checks that the text is one object, and calls yield with each key and
// value as written, before the rest is known to be valid.
func (s *jsonScanner) record(yield func(key, value []byte)) bool {
	s.skipSpace()
	return s.peek() == '{' && s.object(0, yield) && s.atEnd()
}

// fault says why record has failed.
func (s *jsonScanner) fault() string {
	if whole := (jsonScanner{text: s.text}); !whole.atEnd() && whole.peek() != '{' {
		return "not a JSON object"
	}
	return fmt.Sprintf("invalid JSON in column %d: %s", utf8.RuneCount(s.text[:s.at])+1, s.unexpected())
}

func (s *jsonScanner) unexpected() string {
	if s.at == len(s.text) {
		return "the object is not closed"
	}
	c, _ := utf8.DecodeRune(s.text[s.at:])
	return fmt.Sprintf("unexpected %q", c)
}

// peek is the next byte; 0, which is never valid, at the end.
func (s *jsonScanner) peek() byte {
	if s.at < len(s.text) {
		return s.text[s.at]
	}
	return 0
}

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t') }

func (s *jsonScanner) skipSpace() {
	for s.at < len(s.text) && isSpace(s.text[s.at]) {
		s.at++
	}
}

func (s *jsonScanner) atEnd() bool {
	s.skipSpace()
	return s.at == len(s.text)
}

func (s *jsonScanner) accept(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

func (s *jsonScanner) value(depth int) bool {
	switch s.peek() {
	case '"':
		return s.str()
	case '{':
		return s.object(depth, nil)
	case '[':
		return s.array(depth)
	case 't':
		return s.literal("true")
	case 'f':
		return s.literal("false")
	case 'n':
		return s.literal("null")
	case 'N':
		return s.literal("NaN")
	}
	return s.number()
}

func (s *jsonScanner) object(depth int, yield func(key, value []byte)) bool {
	if depth++; depth > maxJSONDepth {
		return false
	}
	s.at++ // {
	s.skipSpace()
	if s.accept('}') {
		return true
	}
	for {
		from := s.at
		if !s.str() {
			return false
		}
		key := s.text[from:s.at]
		s.skipSpace()
		if !s.accept(':') {
			return false
		}
		s.skipSpace()
		from = s.at
		if !s.value(depth) {
			return false
		}
		if yield != nil {
			yield(key, s.text[from:s.at])
		}
		s.skipSpace()
		if !s.accept(',') {
			return s.accept('}')
		}
		s.skipSpace()
	}
}

func (s *jsonScanner) array(depth int) bool {
	if depth++; depth > maxJSONDepth {
		return false
	}
	s.at++ // [
	s.skipSpace()
	if s.accept(']') {
		return true
	}
	for {
		if !s.value(depth) {
			return false
		}
		s.skipSpace()
		if !s.accept(',') {
			return s.accept(']')
		}
		s.skipSpace()
	}
}

func (s *jsonScanner) str() bool {
	if !s.accept('"') {
		return false
	}
	for {
		s.at = plainEnd(s.text, s.at)
		if !s.accept('\\') {
			return s.accept('"')
		}
		if !s.escape() {
			return false
		}
	}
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

func (s *jsonScanner) escape() bool {
	switch s.peek() {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		s.at++
		return true
	case 'u':
		s.at++
		for range 4 {
			if c := s.peek(); (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'f') {
				return false
			}
			s.at++
		}
		return true
	}
	return false
}

func (s *jsonScanner) literal(word string) bool {
	for i := range len(word) {
		if !s.accept(word[i]) {
			return false
		}
	}
	return true
}

func (s *jsonScanner) number() bool {
	s.accept('-')
	if !s.accept('0') && !s.digits() {
		return s.literal("Infinity")
	}
	if s.accept('.') && !s.digits() {
		return false
	}
	if s.peek()|0x20 == 'e' {
		s.at++
		if !s.accept('+') {
			s.accept('-')
		}
		return s.digits()
	}
	return true
}

func (s *jsonScanner) digits() bool {
	at := s.at
	for at < len(s.text) && s.text[at]-'0' <= 9 {
		at++
	}
	found := at > s.at
	s.at = at
	return found
}
