// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"bytes"
	"strconv"
)

const (
	// maxPath bounds the bytes of a path. Objects that lie deeper share the path of their parent.
	maxPath = 1024
	// maxWord is how many bytes of a number or literal are kept.
	maxWord = 24
)

// visitor gets what a scanner finds. A path has the names of the enclosing members in snake case, each after a dot, as
// in ".usage_metadata.total_token_count". Arrays add nothing to it. The arguments are valid only during the call.
type visitor interface {
	visitName(path []byte, name *text)
	visitText(path []byte, value *text)
	// visitWord gets numbers and literals, and with an empty path the words between documents.
	visitWord(path, word []byte)
	endDocument()
}

// scanner finds the JSON objects in a series of bytes, whatever stands between them. So it reads a single document,
// an array of documents, JSON lines and server-sent events alike. It does not validate.
type scanner struct {
	visitor visitor
	path    []byte
	starts  []int // for each open object, the length of its own path
	tooDeep int   // open objects beyond those
	word    []byte
	text    text
	inText  bool
	// hasText is set after a string, until the next byte shows whether it was a name or a value.
	hasText bool
}

func (s *scanner) scan(p []byte) {
	for _, c := range p {
		switch {
		case !s.inText:
			s.scanStructure(c)
		case c == '\n': // no string has one, so an event was cut off
			*s = scanner{visitor: s.visitor}
		default:
			s.hasText = s.text.addByte(c)
			s.inText = !s.hasText
		}
	}
}

func (s *scanner) isInDocument() bool { return len(s.starts) > 0 }

func (s *scanner) scanStructure(c byte) {
	switch c {
	case ' ', '\t', '\r', '\n':
		s.endWord()
	case '"':
		s.text.reset()
		s.inText = s.isInDocument()
	case ':':
		s.endName()
	case ',', '[', ']':
		s.endValue()
	case '{':
		s.openObject()
	case '}':
		s.endValue()
		s.closeObject()
	default:
		if len(s.word) < maxWord {
			s.word = append(s.word, c)
		}
	}
}

func (s *scanner) endWord() {
	if len(s.word) > 0 {
		s.visitor.visitWord(s.path, s.word)
		s.word = s.word[:0]
	}
}

func (s *scanner) endValue() {
	s.endWord()
	if s.hasText {
		s.hasText = false
		s.visitor.visitText(s.path, &s.text)
	}
}

func (s *scanner) endName() {
	if len(s.word) > 0 || !s.hasText { // a field of an event, such as "data:"
		s.word = s.word[:0]
		return
	}
	s.hasText = false
	if s.tooDeep == 0 {
		s.path = appendName(s.path[:s.starts[len(s.starts)-1]], s.text.head)
	}
	s.visitor.visitName(s.path, &s.text)
}

func (s *scanner) openObject() {
	if max(len(s.path), len(s.starts)) >= maxPath {
		s.tooDeep++
		return
	}
	s.starts = append(s.starts, len(s.path))
}

func (s *scanner) closeObject() {
	switch last := len(s.starts) - 1; {
	case s.tooDeep > 0:
		s.tooDeep--
	case last >= 0:
		s.path = s.path[:s.starts[last]]
		s.starts = s.starts[:last]
		if last == 0 {
			s.visitor.endDocument()
		}
	}
}

// appendName adds a name to a path in snake case, since Google's APIs accept both spellings.
func appendName(path, name []byte) []byte {
	path = append(path, '.')
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
			if i > 0 {
				path = append(path, '_')
			}
		}
		path = append(path, c)
	}
	return path
}

// firstName returns the outermost name of a path, and whether others follow.
func firstName(path []byte) (name []byte, isNested bool) {
	name, _, isNested = bytes.Cut(bytes.TrimPrefix(path, []byte(".")), []byte("."))
	return name, isNested
}

func endsWithAny(path []byte, endings ...string) bool {
	for _, ending := range endings {
		if bytes.HasSuffix(path, []byte(ending)) {
			return true
		}
	}
	return false
}

// maxCount is more tokens than any call has. It keeps sums and products from overflowing.
const maxCount = 1e12

// parseCount returns 0 for anything but a plausible number of tokens.
func parseCount(word []byte) uint64 {
	n, err := strconv.ParseFloat(string(word), 64)
	if isPlausible := n >= 0 && n <= maxCount; err != nil || !isPlausible {
		return 0
	}
	return uint64(n)
}
