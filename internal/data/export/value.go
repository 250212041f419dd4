// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text/render"
)

// kind is the type of a column or of a value.
type kind uint8

const (
	kindNone kind = iota // null, or a column in which no value was seen
	kindInt
	kindFloat
	kindBool
	kindText
	kindTime
	// kindLiteral is a number with a zero at its end, as the job file writes it: 3.10 may be a
	// version. Its column is one of floats.
	kindLiteral
	// kindHugeNumber does not fit in 64 bits. Its column is text.
	kindHugeNumber
	// kindList and kindObject are compact JSON.
	kindList
	kindObject
	// kindVector is a list of floats, with 8 bytes of text for each. Only Parquet has it: see parseVector.
	kindVector
	// kindFloat32 is only the type of a Parquet column.
	kindFloat32
)

// value is a cell. The zero value is null. It is no interface, which would cost an allocation for each cell.
type value struct {
	kind kind
	// bits are those of an integer, a float, a boolean, or a time in Unix milliseconds.
	bits uint64
	// text is that of a text, a literal or JSON.
	text string
}

func intValue(n int64) value     { return value{kind: kindInt, bits: uint64(n)} }
func floatValue(f float64) value { return value{kind: kindFloat, bits: math.Float64bits(f)} }
func textValue(s string) value   { return value{kind: kindText, text: s} }

func boolValue(b bool) value {
	if b {
		return value{kind: kindBool, bits: 1}
	}
	return value{kind: kindBool}
}

func textOrNull(s string) value {
	if s == "" {
		return value{}
	}
	return textValue(s)
}

// numberValue keeps integers exact, and keeps the text of numbers that do not fit in 64 bits. What is no
// number is text.
func numberValue(s string) value {
	if !strings.ContainsAny(s, ".eE") {
		if n, err := strconv.ParseInt(s, 10, 64); err == nil {
			return intValue(n)
		}
	} else if f, err := strconv.ParseFloat(s, 64); err == nil {
		v := floatValue(f)
		// Keep the text that the task got: 3.10 and 2.0 would lose their last digit.
		if strings.HasSuffix(s, "0") && !strings.ContainsAny(s, "eE") && json.Valid([]byte(s)) {
			v.kind, v.text = kindLiteral, s
		}
		return v
	}
	if json.Valid([]byte(s)) {
		return value{kind: kindHugeNumber, text: s}
	}
	return textValue(s)
}

// parseValue reads one JSON value, without looking into a list or an object. What is no value is text.
func parseValue(s string) value {
	switch c := s[0]; {
	case c == '"':
		return textValue(rows.Unquote(s))
	case c == '[':
		return value{kind: kindList, text: s}
	case c == '{':
		return value{kind: kindObject, text: s}
	case c == '-' || c >= '0' && c <= '9':
		return numberValue(s)
	case s == "true" || s == "false":
		return boolValue(c == 't')
	case s == "null":
		return value{}
	}
	return textValue(s)
}

// inNumberList has the bytes of a list of numbers.
var inNumberList = func() (is [256]bool) {
	for _, c := range "0123456789+-.eE,[] " {
		is[c] = true
	}
	return is
}()

// compactValue is parseValue that takes the spaces out of a list or an object. A list of numbers, such as an
// embedding, is not checked again: the worker has done that, and it would take most of an export's time.
func compactValue(s string) value {
	if s[0] != '[' && s[0] != '{' {
		return parseValue(s)
	}
	for i := range len(s) {
		if !inNumberList[s[i]] {
			return checkedValue(s)
		}
	}
	return parseValue(strings.ReplaceAll(s, " ", ""))
}

// checkedValue reads a document that may be no JSON, and is then text.
func checkedValue(doc string) value {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(doc)) != nil {
		return textValue(doc)
	}
	b := compact.Bytes()
	if strings.Contains(doc, `\u`) { // Python writes all but ASCII so, which nobody can read in a cell
		if tree, err := render.ParseJSON(b); err == nil {
			b, _ = render.AppendJSON(nil, tree) // it was parsed from JSON
		}
	}
	return parseValue(string(b))
}

// isNonFinite reports whether a text is how records in JSON have a float that is no number there.
func isNonFinite(s string) bool { return s == "NaN" || s == "Infinity" || s == "-Infinity" }

func (v value) int() int64 { return int64(v.bits) }

// float returns an integer, a float or a literal as a float.
func (v value) float() float64 {
	if v.kind == kindInt {
		return float64(v.int())
	}
	return math.Float64frombits(v.bits)
}

// isoMillis is RFC 3339 with milliseconds.
const isoMillis = "2006-01-02T15:04:05.000Z07:00"

// appendText appends the value as CSV has it, without quotes.
func (v value) appendText(b []byte) []byte {
	switch v.kind {
	case kindInt:
		return strconv.AppendInt(b, v.int(), 10)
	case kindFloat:
		return strconv.AppendFloat(b, v.float(), 'g', -1, 64)
	case kindBool:
		return strconv.AppendBool(b, v.bits != 0)
	case kindTime:
		return time.UnixMilli(v.int()).UTC().AppendFormat(b, isoMillis)
	default:
		return append(b, v.text...)
	}
}

// String returns what appendText appends.
func (v value) String() string {
	if v.text != "" {
		return v.text
	}
	var b [32]byte
	return string(v.appendText(b[:0]))
}

// appendJSON appends the value as JSON.
func (v value) appendJSON(b []byte) []byte {
	switch v.kind {
	case kindNone:
		return append(b, "null"...)
	case kindFloat:
		// 1.0 and not 1: readers type a column by its values.
		if f := v.float(); f == math.Trunc(f) && !strings.ContainsAny(v.String(), "eI") {
			return append(v.appendText(b), ".0"...)
		}
		b, _ = render.AppendJSON(b, v.float()) // no float fails
		return b
	case kindVector:
		separator := byte('[')
		for f := range vectorElements(v) {
			b, separator = floatValue(f).appendJSON(append(b, separator)), ','
		}
		return append(b, ']')
	case kindText, kindTime:
		b, _ = render.AppendJSON(b, v.String()) // no text fails
		return b
	default:
		return v.appendText(b)
	}
}
