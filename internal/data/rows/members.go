// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unsafe"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// Member is a key of a JSON object and its value, both as they are written, with their quotes.
type Member struct{ Key, Value string }

// AppendMembers appends the members of a JSON object, which are parts of its text; false if it is another document.
// It does not check the values.
func AppendMembers(dst []Member, object string) (_ []Member, ok bool) {
	s := scannerOf(object)
	ok = s.WholeObject(func(key, value []byte) { dst = append(dst, Member{asString(key), asString(value)}) })
	return dst, ok
}

// AppendElements appends the elements of a JSON list as they are written, as AppendMembers does for an object.
// If the list is damaged, they are those before the damage.
func AppendElements(dst []string, list string) []string {
	s := scannerOf(list)
	s.List(jsonscan.MaxDepth, func(element []byte) { dst = append(dst, asString(element)) })
	return dst
}

// scannerOf does not copy the text: a scanner never writes to it.
func scannerOf(text string) jsonscan.Scanner {
	return jsonscan.Scanner{Text: unsafe.Slice(unsafe.StringData(text), len(text)), Lenient: true}
}

// asString is only for parts of the text of scannerOf.
func asString(part []byte) string { return unsafe.String(unsafe.SliceData(part), len(part)) }

// Unquote returns what a JSON string says, and any other value as it is written.
func Unquote(value string) string {
	if len(value) < 2 || value[0] != '"' {
		return value
	}
	if strings.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	var s string
	if json.Unmarshal([]byte(value), &s) != nil {
		return value
	}
	return s
}

// SameValue reports whether a program that got one JSON value may have written
// it back as the other. Cells of CSV are text, so "7" and 7 are the same.
func SameValue(field, reported string) bool {
	a, b := Unquote(field), Unquote(reported)
	switch {
	case a == b:
		return true
	case field[0] == '"' && reported[0] == '"':
		return false
	case field[0] == '{' || field[0] == '[':
		var x, y bytes.Buffer
		return json.Compact(&x, []byte(field)) == nil && json.Compact(&y, []byte(reported)) == nil && bytes.Equal(x.Bytes(), y.Bytes())
	case !strings.ContainsAny(a+b, ".eE"):
		return false // as floats, large integers that differ would be equal
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	return errX == nil && errY == nil && x == y
}
