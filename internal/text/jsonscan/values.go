// SPDX-License-Identifier: Apache-2.0

package jsonscan

import (
	"bytes"
	"encoding/json"
)

// Unquote returns the text of a valid JSON string.
func Unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') >= 0 {
		var text string // it is allocated, so not outside of this block
		if json.Unmarshal(quoted, &text) == nil {
			return []byte(text)
		}
	}
	return quoted[1 : len(quoted)-1 : len(quoted)-1]
}

// AtNonFinite reports whether NaN, Infinity or -Infinity begins here, outside of the strings of a valid text.
func (s *Scanner) AtNonFinite() bool {
	c := s.current()
	return c == 'N' || c == 'I' || c == '-' && bytes.HasPrefix(s.Text[s.At:], []byte("-I"))
}

// AppendFinite appends a valid text, with null in place of NaN, Infinity and -Infinity.
func AppendFinite(dst, text []byte) []byte {
	s, copied := Scanner{Text: text}, 0
	for s.At < len(text) {
		switch {
		case s.AtNonFinite():
			dst = append(append(dst, text[copied:s.At]...), "null"...)
			s.Value(0)
			copied = s.At
		case text[s.At] == '"':
			s.Quoted()
		default:
			s.At++
		}
	}
	return append(dst, text[copied:]...)
}
