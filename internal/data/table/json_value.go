// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// objectFault says why WholeObject has failed.
func objectFault(s *jsonscan.Scanner) string {
	if whole := (jsonscan.Scanner{Text: s.Text}); !whole.AtEnd() && whole.Peek() != '{' {
		return "not a JSON object"
	}
	return fmt.Sprintf("invalid JSON in column %d: %s", utf8.RuneCount(s.Text[:s.At])+1, describeUnexpected(s))
}

func describeUnexpected(s *jsonscan.Scanner) string {
	if s.At == len(s.Text) {
		return "the object is not closed"
	}
	c, _ := utf8.DecodeRune(s.Text[s.At:])
	return fmt.Sprintf("unexpected %q", c)
}

// appendMember appends the field for a valid key and value as written.
func appendMember(dst []Field, key, value []byte) []Field {
	dst = slices.Grow(dst, 1)[:len(dst)+1]
	f := &dst[len(dst)-1] // it may have the name from the record before
	if name := jsonscan.Unquote(key); f.Name != string(name) {
		f.Name = string(name)
	}
	switch value[0] {
	case '"':
		f.Kind, f.Value = Text, jsonscan.Unquote(value)
	case 't', 'f':
		f.Kind, f.Value = Bool, value
	case 'n':
		f.Kind, f.Value = Null, nil
	case '{', '[':
		f.Kind, f.Value = Nested, appendCompact(make([]byte, 0, len(value)), value, true)
	default:
		f.Kind, f.Value = Number, value
	}
	return dst
}

// appendCompact appends a valid text without white space. With strict, NaN and
// Infinity become strings.
func appendCompact(dst, text []byte, strict bool) []byte {
	s := jsonscan.Scanner{Text: text}
	for !s.AtEnd() {
		from, c := s.At, s.Peek()
		switch {
		case c == '"':
			s.Quoted()
			dst = append(dst, text[from:s.At]...)
		case strict && s.AtNonFinite():
			s.Value(0)
			dst = appendString(dst, text[from:s.At])
		default:
			s.At++
			dst = append(dst, c)
		}
	}
	return dst
}

// appendString appends UTF-8 as a JSON string.
func appendString[T string | []byte](dst []byte, text T) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	from := 0
	for i := range len(text) {
		c := text[i]
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		dst, from = append(dst, text[from:i]...), i+1
		switch c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, `\n`...)
		case '\r':
			dst = append(dst, `\r`...)
		case '\t':
			dst = append(dst, `\t`...)
		default:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
	}
	return append(append(dst, text[from:]...), '"')
}
