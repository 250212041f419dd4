// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/binary"
	"encoding/json"
	"strconv"
)

// The functions here write JSON without reflection, for the responses that clients poll. A key is given with its
// punctuation, as in `,"status":`.

// needsEscaping reports whether s has more than printable ASCII that stands for itself in JSON.
func needsEscaping(s string) bool {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; len(s) >= 8; s = s[8:] {
		// Eight bytes at a time. Each term sets a high bit if a byte is: above 127, below the space, 127, a quote, a backslash.
		x := binary.LittleEndian.Uint64([]byte(s[:8]))
		if (x|(x-' '*ones)|(x+ones)|((x^'"'*ones)-ones)|((x^'\\'*ones)-ones))&highBits != 0 {
			return true
		}
	}
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return true
		}
	}
	return false
}

// appendEscaped appends a string without its quotes.
func appendEscaped(b []byte, s string) []byte {
	if needsEscaping(s) {
		quoted, _ := json.Marshal(s) //nolint:errchkjson // any string can be marshaled
		return append(b, quoted[1:len(quoted)-1]...)
	}
	return append(b, s...)
}

func appendString(b []byte, key, value string) []byte {
	return append(appendEscaped(append(append(b, key...), '"'), value), '"')
}

// appendJoined appends a string of two parts that need no escaping, or are escaped already.
func appendJoined[S string | []byte](b []byte, key, first string, second S) []byte {
	return append(append(append(append(append(b, key...), '"'), first...), second...), '"')
}

func appendInt[N int32 | int64 | uint64](b []byte, key string, value N) []byte {
	return strconv.AppendInt(append(b, key...), int64(value), 10)
}

// appendTime appends Unix milliseconds, unless they are 0.
func appendTime(b []byte, key string, at int64) []byte {
	if at == 0 {
		return b
	}
	return appendInt(b, key, at)
}

// appendValue appends a value by reflection, unless it is null or cannot be marshaled.
func appendValue(b []byte, key string, value any) []byte {
	text, err := json.Marshal(value)
	if err != nil || string(text) == "null" {
		return b
	}
	return append(append(b, key...), text...)
}

// appendComma separates an element or member from the one before it, if there is one.
func appendComma(b []byte) []byte {
	if last := b[len(b)-1]; last == '[' || last == '{' {
		return b
	}
	return append(b, ',')
}

func escaped(s string) string { return string(appendEscaped(nil, s)) }

// lastEscaped escapes texts that mostly repeat. The zero value is ready.
type lastEscaped struct {
	text string
	json []byte
}

// escape returns a text as appendEscaped writes it. That is valid until the next call.
func (e *lastEscaped) escape(text string) []byte {
	if text != e.text {
		e.text, e.json = text, appendEscaped(e.json[:0], text)
	}
	return e.json
}
