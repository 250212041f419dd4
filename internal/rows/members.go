// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// Member is a key of a JSON object and its value, both as they are written, with their quotes.
type Member struct{ Key, Value string }

// AppendMembers appends the members of a valid JSON object; false if it is another document. It allocates
// nothing, and is many times as fast as package json. Text that is not valid gives members of no meaning.
func AppendMembers(dst []Member, object string) (_ []Member, ok bool) {
	rest, ok := strings.CutPrefix(skipSpace(object), "{")
	for ok && !strings.HasPrefix(skipSpace(rest), "}") {
		var m Member
		m.Key, rest = cutValue(rest)
		if rest, ok = strings.CutPrefix(rest, ":"); ok {
			m.Value, rest = cutValue(rest)
			dst, rest, ok = append(dst, m), strings.TrimPrefix(rest, ","), m.Key != "" && m.Value != ""
		}
	}
	return dst, ok
}

func skipSpace(s string) string {
	for len(s) > 0 && s[0] <= ' ' {
		s = s[1:]
	}
	return s
}

// cutValue returns the first JSON value of s and what follows it, without spaces around the value.
func cutValue(s string) (value, rest string) {
	s = skipSpace(s)
	depth := 0
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '"':
			for i++; i < len(s) && s[i] != '"'; i++ {
				if s[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[':
			depth++
		case depth > 0 && (c == '}' || c == ']'):
			depth--
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c <= ' '):
			return s[:i], skipSpace(s[i:])
		}
	}
	return s, ""
}

// Text returns what a JSON string says, and any other value as it is written.
func Text(value string) string {
	if len(value) < 2 || value[0] != '"' {
		return value
	}
	if !strings.Contains(value, `\`) {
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
	a, b := Text(field), Text(reported)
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
