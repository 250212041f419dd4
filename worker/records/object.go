// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"unicode/utf8"
)

var errNoObject = errors.New("is not a JSON object")

// member is a member of an object. Its slices are parts of the object's text, unless the key has escapes.
type member struct {
	key, value []byte // the key is unquoted
	start, end int    // in the text, from the key's quote to the end of the value
}

// isScalar reports whether the value is neither a list nor an object.
func (m *member) isScalar() bool { return m.value[0] != '{' && m.value[0] != '[' }

// object is a JSON object, split into its members. Its buffers are reused.
type object struct {
	text    []byte
	members []member
	buf     []byte // for a text that had to be changed
	// sawNonFinite: some line so far had NaN or Infinity.
	sawNonFinite bool
}

// parse reads a line that a program wrote. NaN and Infinity, which Python writes, become null, and invalid
// UTF-8 is repaired.
func (o *object) parse(line []byte) error {
	if len(line) == 0 || line[0] != '{' {
		return errNoObject
	}
	if !utf8.Valid(line) {
		line = bytes.ToValidUTF8(line, []byte("\uFFFD"))
	}
	if !json.Valid(line) {
		if o.buf = appendWithoutNaN(o.buf[:0], line); !json.Valid(o.buf) {
			return errNoObject
		}
		line, o.sawNonFinite = o.buf, true
	}
	if bytes.IndexByte(line, '\r') >= 0 { // in valid JSON it is only space, but some readers end a line there
		line = bytes.ReplaceAll(line, []byte("\r"), nil)
	}
	o.split(line)
	return nil
}

// split finds the members of a valid object.
func (o *object) split(text []byte) {
	o.text, o.members = text, o.members[:0]
	for at := 0; ; {
		quote := bytes.IndexByte(text[at:], '"')
		if quote < 0 {
			return
		}
		start := at + quote
		keyEnd := stringEnd(text, start)
		from := keyEnd + bytes.IndexByte(text[keyEnd:], ':') + 1
		at = valueEnd(text, from)
		o.members = append(o.members, member{unquote(text[start:keyEnd]), bytes.TrimSpace(text[from:at]), start, at})
	}
}

// find returns the last member with a key; nil: there is none.
func (o *object) find(key string) *member {
	for i := len(o.members) - 1; i >= 0; i-- {
		if string(o.members[i].key) == key {
			return &o.members[i]
		}
	}
	return nil
}

// appendWithout appends the object without the members that have a key.
func (o *object) appendWithout(dst []byte, key string) []byte {
	dst = append(dst, '{')
	first := len(dst)
	for i := range o.members {
		if m := &o.members[i]; string(m.key) != key {
			if len(dst) > first {
				dst = append(dst, ',')
			}
			dst = append(dst, o.text[m.start:m.end]...)
		}
	}
	return append(dst, '}')
}

// errorMessage returns what the member "error" says; empty: it is neither an object nor a string with text.
func (o *object) errorMessage() string {
	m := o.find("error")
	switch {
	case m == nil:
		return ""
	case m.value[0] == '"':
		return string(unquote(m.value))
	case m.value[0] != '{':
		return ""
	}
	var e struct{ Type, Message string }
	switch err := json.Unmarshal(m.value, &e); {
	case err != nil || e.Message == "":
		return string(m.value)
	case e.Type == "":
		return e.Message
	}
	return e.Type + ": " + e.Message
}

// stringEnd returns the position after the string that begins at start, or the end of the text.
func stringEnd(text []byte, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}

// valueEnd returns the position of the comma or brace after the value that begins at from.
func valueEnd(text []byte, from int) int {
	depth := 0
	for i := from; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = stringEnd(text, i) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth < 0 {
				return i
			}
		case ',':
			if depth == 0 {
				return i
			}
		}
	}
	return len(text)
}

// unquote returns the text of a valid JSON string.
func unquote(quoted []byte) []byte {
	var s string
	if bytes.IndexByte(quoted, '\\') < 0 || json.Unmarshal(quoted, &s) != nil {
		return quoted[1 : len(quoted)-1]
	}
	return []byte(s)
}

// appendWithoutNaN appends a line with null for the numbers that JSON does not have.
func appendWithoutNaN(dst, line []byte) []byte {
	for len(line) > 0 {
		n := 1
		if line[0] == '"' {
			n = stringEnd(line, 0)
		}
		part := line[:n]
		for _, word := range [...]string{"NaN", "Infinity", "-Infinity"} {
			if len(line) >= len(word) && string(line[:len(word)]) == word {
				n, part = len(word), []byte("null")
			}
		}
		dst, line = append(dst, part...), line[n:]
	}
	return dst
}
