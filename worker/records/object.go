// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/text/jsonscan"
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
	ok, hasNonFinite := o.split(line)
	if !ok {
		return errNoObject
	}
	if hasNonFinite {
		o.buf = jsonscan.AppendFinite(o.buf[:0], line)
		o.split(o.buf)
	}
	if bytes.IndexByte(o.text, '\r') >= 0 { // in valid JSON it is only space, but some readers end a line there
		o.split(bytes.ReplaceAll(o.text, []byte("\r"), nil))
	}
	return nil
}

// split finds the members of an object, and reports whether it is one.
func (o *object) split(text []byte) (ok, hasNonFinite bool) {
	o.text, o.members = text, o.members[:0]
	s, end := jsonscan.Scanner{Text: text}, 0
	ok = s.WholeObject(func(key, value []byte) {
		start := end + bytes.IndexByte(text[end:], '"')
		s.Peek() // the space after a value stays with it
		end = s.At
		o.members = append(o.members, member{jsonscan.Unquote(key), value, start, end})
	})
	return ok, s.NonFinite > 0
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

// withoutRepeatedPaths returns a row without the members that have the path of their column.
func withoutRepeatedPaths(row []byte, paths iter.Seq2[string, string]) []byte {
	var o object
	o.split(row)
	for column, path := range paths {
		m := o.find(column)
		isText := m != nil && m.value[0] == '"'
		if isText && path != "" && string(jsonscan.Unquote(m.value)) == path {
			row = o.appendWithout(nil, column)
			o.split(row)
		}
	}
	return row
}

// errorMessage returns what the member "error" says; empty: it is neither an object nor a string with text.
func (o *object) errorMessage() string {
	m := o.find("error")
	switch {
	case m == nil:
		return ""
	case m.value[0] == '"':
		return string(jsonscan.Unquote(m.value))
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
