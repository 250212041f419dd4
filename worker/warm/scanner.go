// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// maxDepth limits the nesting of lists and objects in a row.
const maxDepth = 200

// scanner reads the lines of a program.
type scanner struct{ jsonscan.Scanner }

func (s *scanner) reset(text []byte) { s.Scanner = jsonscan.Scanner{Text: text, CheckUTF8: true} }

func (s *scanner) err() error {
	if s.Want == "" {
		return nil
	}
	if s.WantAt >= len(s.Text) {
		return fmt.Errorf("want %s, but the line ends after %d bytes", s.Want, len(s.Text))
	}
	return fmt.Errorf("want %s at byte %d, not %#q", s.Want, s.WantAt+1, s.Text[s.WantAt:min(s.WantAt+30, len(s.Text))])
}

func (s *scanner) atEnd() bool {
	return s.AtEnd() || s.Fail("the end of the line")
}

// wholeNumber reads up to 19 digits.
func (s *scanner) wholeNumber(want string) (n uint64, ok bool) {
	s.Peek()
	i := s.At
	for ; i < len(s.Text) && s.Text[i]-'0' <= 9; i++ {
		n = n*10 + uint64(s.Text[i]-'0')
	}
	if i == s.At || i-s.At > 19 || i < len(s.Text) && s.Text[i] == '.' {
		return 0, s.Fail(want)
	}
	s.At = i
	return n, true
}

// key reads the key of a member and its colon, and returns the key as it is written between the quotes.
func (s *scanner) key() (key []byte, ok bool) {
	key, ok = s.Key()
	if !ok {
		return nil, false
	}
	return key[1 : len(key)-1], true
}

// eachMember calls visit with the keys and values of a JSON object, as they are written, until it returns false.
func (s *scanner) eachMember(object []byte, visit func(key, value []byte) bool) {
	s.reset(object)
	for more := s.Consume('{') && s.Peek() != '}'; more; more = s.Consume(',') {
		key, ok := s.key()
		if !ok {
			return
		}
		if value, ok := s.Value(maxDepth); !ok || !visit(key, value) {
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

// row reads the object that begins here. It returns it as valid JSON on one line, with null for numbers that
// JSON lacks, and the value of its member "error".
func (s *scanner) row() (row, errorValue []byte, ok bool) {
	start := s.At
	s.NonFinite = 0
	ok = s.Object(maxDepth, func(key, value []byte) {
		if string(key) == `"error"` {
			errorValue = value
		}
	})
	switch {
	case !ok:
		return nil, nil, false
	case s.NonFinite > 0:
		return jsonscan.AppendFinite(nil, s.Text[start:s.At]), errorValue, true
	}
	return s.Text[start:s.At], errorValue, true
}
