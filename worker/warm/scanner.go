// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"bytes"
	"fmt"
	"unicode/utf8"
)

// maxDepth limits the nesting of lists and objects in a row.
const maxDepth = 200

// nonFiniteWords are what Python's json module writes for numbers that JSON lacks.
var nonFiniteWords = [...]string{"NaN", "Infinity", "-Infinity"}

// isPlain tells the bytes that stand for themselves in a JSON string.
var isPlain = func() (t [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		t[c] = c != '"' && c != '\\'
	}
	return t
}()

// scanner checks a line of JSON and finds its values, without decoding them: encoding/json would take longer
// than all else that the worker does for a record. After an error, want is set and it does not advance.
type scanner struct {
	text []byte
	at   int
	want string // what should have been at text[at]
	// nonFinite has the start and end in text of each of nonFiniteWords.
	nonFinite [][2]int
}

func (s *scanner) reset(text []byte) {
	s.text, s.at, s.want, s.nonFinite = text, 0, "", s.nonFinite[:0]
}

// fail notes the first error, and returns false.
func (s *scanner) fail(want string) bool {
	if s.want == "" {
		s.want = want
	}
	return false
}

func (s *scanner) err() error {
	if s.want == "" {
		return nil
	}
	if s.at >= len(s.text) {
		return fmt.Errorf("want %s, but the line ends after %d bytes", s.want, len(s.text))
	}
	return fmt.Errorf("want %s at byte %d, not %#q", s.want, s.at+1, s.text[s.at:min(s.at+30, len(s.text))])
}

// peek skips white space and returns the next byte; 0: there is none.
func (s *scanner) peek() byte {
	for ; s.at < len(s.text); s.at++ {
		if c := s.text[s.at]; c > ' ' || c != ' ' && c != '\t' && c != '\r' && c != '\n' {
			return c
		}
	}
	return 0
}

// consume passes c if it is next.
func (s *scanner) consume(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

func (s *scanner) skipWord(word string) bool {
	if len(s.text)-s.at < len(word) || string(s.text[s.at:s.at+len(word)]) != word {
		return false
	}
	s.at += len(word)
	return true
}

func (s *scanner) atEnd() bool {
	s.peek()
	return s.at == len(s.text) || s.fail("the end of the line")
}

// wholeNumber reads up to 19 digits.
func (s *scanner) wholeNumber(want string) (n uint64, ok bool) {
	s.peek()
	i := s.at
	for ; i < len(s.text) && s.text[i]-'0' <= 9; i++ {
		n = n*10 + uint64(s.text[i]-'0')
	}
	if i == s.at || i-s.at > 19 || i < len(s.text) && s.text[i] == '.' {
		return 0, s.fail(want)
	}
	s.at = i
	return n, true
}

// key reads the key of a member and its colon, and returns the key as it is written between the quotes.
func (s *scanner) key() (key []byte, ok bool) {
	if s.peek() != '"' {
		return nil, s.fail("a key in double quotes")
	}
	start := s.at
	if !s.quoted() {
		return nil, false
	}
	key = s.text[start+1 : s.at-1]
	return key, s.consume(':') || s.fail("':'")
}

// value reads any value, and returns its text.
func (s *scanner) value(depth int) (text []byte, ok bool) {
	c := s.peek()
	start := s.at
	switch {
	case c == '"':
		ok = s.quoted()
	case c == '{':
		_, ok = s.object(depth)
	case c == '[':
		ok = s.list(depth)
	case c-'0' <= 9:
		ok = s.number()
	default:
		ok = s.skipWord("null") || s.skipWord("true") || s.skipWord("false") || s.skipNonFinite() || s.number()
	}
	return s.text[start:s.at], ok
}

// object reads the object that begins here, and returns the value of its member "error"; nil: it has none.
func (s *scanner) object(depth int) (errorValue []byte, ok bool) {
	if depth >= maxDepth {
		return nil, s.fail("less nesting")
	}
	s.at++
	if s.consume('}') {
		return nil, true
	}
	for {
		key, ok := s.key()
		if !ok {
			return nil, false
		}
		value, ok := s.value(depth + 1)
		if !ok {
			return nil, false
		}
		if string(key) == "error" {
			errorValue = value
		}
		if !s.consume(',') {
			return errorValue, s.consume('}') || s.fail("',' or '}'")
		}
	}
}

// eachMember calls visit with the keys and values of a JSON object, as they are written, until it returns false.
func (s *scanner) eachMember(object []byte, visit func(key, value []byte) bool) {
	s.reset(object)
	for more := s.consume('{') && s.peek() != '}'; more; more = s.consume(',') {
		key, ok := s.key()
		if !ok {
			return
		}
		if value, ok := s.value(0); !ok || !visit(key, value) {
			return
		}
	}
}

// member returns the value of a key in a JSON object; nil: it has none.
func (s *scanner) member(object []byte, name string) (found []byte) {
	s.eachMember(object, func(key, value []byte) bool {
		if string(key) == name {
			found = value
		}
		return found == nil
	})
	return found
}

func (s *scanner) list(depth int) bool {
	if depth >= maxDepth {
		return s.fail("less nesting")
	}
	s.at++
	if s.consume(']') {
		return true
	}
	for {
		if _, ok := s.value(depth + 1); !ok {
			return false
		}
		if !s.consume(',') {
			return s.consume(']') || s.fail("',' or ']'")
		}
	}
}

// quoted reads the string that begins here.
func (s *scanner) quoted() bool {
	text, i := s.text, s.at+1
	for {
		for i < len(text) && isPlain[text[i]] {
			i++
		}
		s.at = i
		switch {
		case i == len(text) || text[i] < ' ':
			return s.fail("the end of the string")
		case text[i] == '"':
			s.at++
			return true
		case text[i] == '\\':
			n := escapeLength(text[i:])
			if n == 0 {
				return s.fail("an escape of JSON")
			}
			i += n
		default:
			r, n := utf8.DecodeRune(text[i:])
			if r == utf8.RuneError && n == 1 {
				return s.fail("UTF-8")
			}
			i += n
		}
	}
}

func (s *scanner) number() bool {
	start := s.at
	s.skipWord("-")
	ok := s.skipWord("0") || s.digits()
	if ok && s.skipWord(".") {
		ok = s.digits()
	}
	if ok && (s.skipWord("e") || s.skipWord("E")) {
		_ = s.skipWord("+") || s.skipWord("-")
		ok = s.digits()
	}
	if !ok {
		s.at = start
		return s.fail("a value of JSON")
	}
	return true
}

func (s *scanner) digits() bool {
	i := s.at
	for i < len(s.text) && s.text[i]-'0' <= 9 {
		i++
	}
	found := i > s.at
	s.at = i
	return found
}

func (s *scanner) skipNonFinite() bool {
	start := s.at
	for _, word := range nonFiniteWords {
		if s.skipWord(word) {
			s.nonFinite = append(s.nonFinite, [2]int{start, s.at})
			return true
		}
	}
	return false
}

// row reads the object that begins here. It returns it as valid JSON on one line, with null for numbers that
// JSON lacks, and the value of its member "error".
func (s *scanner) row() (row, errorValue []byte, ok bool) {
	start := s.at
	s.nonFinite = s.nonFinite[:0]
	if errorValue, ok = s.object(0); !ok {
		return nil, nil, false
	}
	if len(s.nonFinite) == 0 {
		return s.text[start:s.at], errorValue, true
	}
	for _, word := range s.nonFinite {
		row = append(append(row, s.text[start:word[0]]...), "null"...)
		start = word[1]
	}
	return append(row, s.text[start:s.at]...), errorValue, true
}

// escapeLength returns the length of the escape at the start of text; 0: it is none.
func escapeLength(text []byte) int {
	switch {
	case len(text) < 2:
		return 0
	case bytes.IndexByte([]byte(`"\/bfnrt`), text[1]) >= 0:
		return 2
	case text[1] != 'u' || len(text) < 6:
		return 0
	}
	for _, c := range text[2:6] {
		if c-'0' > 9 && (c|0x20)-'a' > 5 {
			return 0
		}
	}
	return 6
}
