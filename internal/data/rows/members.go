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

// AppendMembers appends the members of a JSON object; false if it is another document. It allocates nothing,
// and is many times as fast as package json, since it finds where values end and does not validate them.
func AppendMembers(dst []Member, object string) (_ []Member, ok bool) {
	rest, ok := strings.CutPrefix(skipSpace(object), "{")
	if rest = skipSpace(rest); !ok || rest == "" {
		return dst, false
	}
	for more := rest[0] != '}'; more; rest, more = strings.CutPrefix(rest, ",") {
		var m Member
		if m.Key, rest = cutValue(rest); rest == "" || rest[0] != ':' || !strings.HasPrefix(m.Key, `"`) {
			return dst, false
		}
		if m.Value, rest = cutValue(rest[1:]); m.Value == "" || rest == "" {
			return dst, false
		}
		dst = append(dst, m)
	}
	return dst, rest[0] == '}' && skipSpace(rest[1:]) == ""
}

// AppendElements appends the elements of a JSON list as they are written, as AppendMembers does for an object.
// If the list is damaged, they are those before the damage.
func AppendElements(dst []string, list string) []string {
	rest, more := strings.CutPrefix(skipSpace(list), "[")
	for ; more; rest, more = strings.CutPrefix(rest, ",") {
		var element string
		if element, rest = cutValue(rest); element == "" {
			break
		}
		dst = append(dst, element)
	}
	return dst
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
		for depth > 0 && i+1 < len(s) && s[i] > '"' && s[i] < '[' { // numbers and commas, of which long lists consist
			i++
		}
		switch c := s[i]; {
		case c == '"':
			if i = closingQuote(s, i); depth == 0 && i < len(s) {
				return s[:i+1], skipSpace(s[i+1:])
			}
		case c == '{' || c == '[':
			depth++
		case depth > 0 && (c == '}' || c == ']'):
			depth--
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c == ']' || c <= ' '):
			return s[:i], skipSpace(s[i:])
		}
	}
	return s, ""
}

// closingQuote returns the end of the string that begins at s[open], or len(s).
func closingQuote(s string, open int) int {
	for i := open; ; {
		n := strings.IndexByte(s[i+1:], '"')
		if n < 0 {
			return len(s)
		}
		i += 1 + n
		backslashes := 0
		for s[i-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return i
		}
	}
}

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
