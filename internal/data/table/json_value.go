// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/json"
	"slices"
)

// unquote returns the text of a valid JSON string.
func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') >= 0 {
		var text string // it is allocated, so not outside of this block
		if json.Unmarshal(quoted, &text) == nil {
			return []byte(text)
		}
	}
	return quoted[1 : len(quoted)-1 : len(quoted)-1]
}

// appendMember appends the field for a valid key and value as written.
func appendMember(dst []Field, key, value []byte) []Field {
	dst = slices.Grow(dst, 1)[:len(dst)+1]
	f := &dst[len(dst)-1] // it may have the name from the record before
	if name := unquote(key); f.Name != string(name) {
		f.Name = string(name)
	}
	switch value[0] {
	case '"':
		f.Kind, f.Value = Text, unquote(value)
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
	s := jsonScanner{text: text}
	for !s.atEnd() {
		from, c := s.at, s.peek()
		switch {
		case c == '"':
			s.str()
			dst = append(dst, text[from:s.at]...)
		case strict && (c == 'N' || c == 'I' || c == '-' && bytes.HasPrefix(text[from:], []byte("-I"))):
			s.value(0)
			dst = appendString(dst, text[from:s.at])
		default:
			s.at++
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
