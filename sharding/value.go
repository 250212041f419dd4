// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds; KindNone is an absent value.
const (
	KindNone Kind = iota
	KindString
	KindInt
	KindFloat
	KindBool
)

// Value is one parameter value. The zero Value is absent. Values are equal
// with == when they have the same kind and content; use Canonical first to
// compare as identities do.
type Value struct {
	kind Kind
	valueForm
	// Invariant: the bits of the int, float (never NaN from a Space, never
	// -0) or bool; 0 for the other kinds.
	bits uint64
	// str is the text of a string. For a number or bool it is the original
	// spelling if formatting would lose it, and otherwise empty.
	str string
}

// valueForm says how a Value is written as JSON. It is one field of Value because the compiler keeps
// only structs of up to four fields in registers: with five, a search over a space takes twice as long.
type valueForm struct {
	isJSON bool // a string that is JSON
	inText bool // a number or bool in a column of text
}

// StringValue returns s as a Value.
func StringValue(s string) Value { return Value{kind: KindString, str: s} }

// JSONValue returns a list, an object or null, given as valid JSON on one line. It stays
// JSON in VOLLEY_PARAMS and results, and is a KindString elsewhere.
func JSONValue(compact string) Value {
	return Value{kind: KindString, valueForm: valueForm{isJSON: true}, str: compact}
}

// WrittenNumberValue is NumberValue for a number that tasks get as it is written: 1.0, 1e-4.
func WrittenNumberValue(text string) Value {
	v := NumberValue(text)
	var buf [32]byte
	if v.kind == KindFloat && string(v.appendPlain(buf[:0])) != text && v.isSpelled(text) {
		v.str = text
	}
	return v
}

// IsRespelled reports whether v is a number or bool whose text is not the usual one.
func (v Value) IsRespelled() bool { return v.kind != KindString && v.str != "" }

// IntValue returns n as a Value.
func IntValue(n int64) Value { return Value{kind: KindInt, bits: uint64(n)} }

// FloatValue returns f as a Value; -0 becomes 0.
func FloatValue(f float64) Value {
	if f == 0 {
		f = 0 // drops the sign: "-0" and "0" would be two identities of one number
	}
	return Value{kind: KindFloat, bits: math.Float64bits(f)}
}

// BoolValue returns b as a Value.
func BoolValue(b bool) Value {
	if b {
		return Value{kind: KindBool, bits: 1}
	}
	return Value{kind: KindBool}
}

// ValueOf converts from the proto; an unset kind is the absent Value.
func ValueOf(v *volleyv1.Value) Value {
	switch k := v.GetKind().(type) {
	case *volleyv1.Value_StringValue:
		if v.GetJson() && json.Valid([]byte(k.StringValue)) && !strings.ContainsAny(k.StringValue, "\r\n") {
			return JSONValue(k.StringValue)
		}
		return StringValue(k.StringValue)
	case *volleyv1.Value_IntValue:
		return IntValue(k.IntValue).asWritten(v)
	case *volleyv1.Value_DoubleValue:
		return FloatValue(k.DoubleValue).asWritten(v)
	case *volleyv1.Value_BoolValue:
		return BoolValue(k.BoolValue).asWritten(v)
	}
	return Value{}
}

// Kind is the type of v.
func (v Value) Kind() Kind { return v.kind }

// Present reports whether v is not the absent Value.
func (v Value) Present() bool { return v.kind != KindNone }

// IsNull reports whether v is JSON's null. Unlike the absent Value, it is one that a point has.
func (v Value) IsNull() bool { return v.isJSON && v.str == "null" }

// isNil reports whether v equals nil in expressions.
func (v Value) isNil() bool { return !v.Present() || v.IsNull() }

// Int is the integer of a KindInt value.
func (v Value) Int() int64 { return int64(v.bits) }

// Float is the number of a KindFloat or KindInt value.
func (v Value) Float() float64 {
	if v.kind == KindInt {
		return float64(int64(v.bits))
	}
	return math.Float64frombits(v.bits)
}

// Bool is the truth of a KindBool value.
func (v Value) Bool() bool { return v.kind == KindBool && v.bits != 0 }

// String is the value as a command-line argument: 3, 0.001, 1e-05, true, the
// string itself; empty when absent.
func (v Value) String() string {
	if v.str != "" {
		return v.str
	}
	var buf [32]byte
	return string(v.AppendText(buf[:0]))
}

// AppendText appends String to dst.
func (v Value) AppendText(dst []byte) []byte {
	if v.str != "" {
		return append(dst, v.str...)
	}
	return v.appendPlain(dst)
}

func (v Value) appendPlain(dst []byte) []byte {
	switch v.kind {
	case KindInt:
		return strconv.AppendInt(dst, int64(v.bits), 10)
	case KindFloat:
		return appendFloat(dst, v.Float())
	case KindBool:
		return strconv.AppendBool(dst, v.bits != 0)
	}
	return dst
}

// appendFloat appends the shortest text that reads back as f, with an
// exponent where Python writes one, which is what most tasks print.
func appendFloat(dst []byte, f float64) []byte {
	format := byte('e')
	if a := math.Abs(f); f == 0 || (a >= 1e-4 && a < 1e16) {
		format = 'f'
	}
	return strconv.AppendFloat(dst, f, format, -1, 64)
}

// AppendJSON appends v as JSON; null when absent.
func (v Value) AppendJSON(dst []byte) []byte {
	if v.isJSON {
		return append(dst, v.str...)
	}
	if v.inText {
		return appendJSONString(dst, v.String())
	}
	switch v.kind {
	case KindString:
		return appendJSONString(dst, v.str)
	case KindNone:
		return append(dst, "null"...)
	case KindFloat:
		if v.str != "" && !hasLeadingZero(v.str) {
			return append(dst, withZeroAtPoint(v.str)...)
		}
	}
	return v.appendPlain(dst) // JSON has no 007
}

// withZeroAtPoint adds the digit that JSON needs on each side of a decimal point: .5 is 0.5, and 1. is 1.0.
func withZeroAtPoint(number string) string {
	whole, rest, hasPoint := strings.Cut(number, ".")
	switch {
	case !hasPoint:
	case whole == "" || whole == "-":
		return whole + "0." + rest
	case rest == "" || isLetter(rest[0]):
		return whole + ".0" + rest
	}
	return number
}

// appendWritten appends v as JSON, keeping the job file's spelling.
func (v Value) appendWritten(dst []byte) []byte {
	if v.kind != KindString && v.str != "" && hasLeadingZero(v.str) {
		return appendJSONString(dst, v.str)
	}
	return v.AppendJSON(dst)
}

// appendEscapedString writes the escape \ufffd for each byte that is not UTF-8, as encoding/json did before Go 1.27.
// Workers tell such a byte from a real U+FFFD by that.
func appendEscapedString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	start := 0
	for i, r := range s {
		if r == utf8.RuneError && !strings.HasPrefix(s[i:], "\ufffd") {
			dst = append(appendWithoutQuotes(dst, s[start:i]), `\ufffd`...)
			start = i + 1
		}
	}
	return append(appendWithoutQuotes(dst, s[start:]), '"')
}

func appendWithoutQuotes(dst []byte, s string) []byte {
	quoted, _ := json.Marshal(s) // a string cannot fail
	return append(dst, quoted[1:len(quoted)-1]...)
}

func appendJSONString(dst []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c == '"' || c == '\\' || c >= 0x7f || c == '<' || c == '>' || c == '&' {
			return appendEscapedString(dst, s)
		}
	}
	dst = append(dst, '"')
	dst = append(dst, s...)
	return append(dst, '"')
}

// Canonical returns the value that stands for v in the test for duplicates: an
// integral float is the integer, since 2.0 and 2 are one number to a program. A
// number written as 3.10 or 007 is a string: a version or a name.
func (v Value) Canonical() Value {
	v.inText = false
	if v.kind != KindString && v.str != "" {
		if IsVersion(v.str) {
			return StringValue(v.str)
		}
		v.str = ""
	}
	if v.kind != KindFloat {
		return v
	}
	f := v.Float()
	if f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return IntValue(int64(f))
	}
	return v
}

// isNumber reports whether v is an int or a float.
func (v Value) isNumber() bool { return v.kind == KindInt || v.kind == KindFloat }

// compareNumbers orders two numbers exactly; ok is false for NaN. Converting
// the integer to float64 instead would make 2^53 and 2^53+1 equal.
func compareNumbers(a, b Value) (c int, ok bool) {
	switch {
	case a.kind == KindInt && b.kind == KindInt:
		return cmp.Compare(a.Int(), b.Int()), true
	case a.kind == KindInt:
		c, ok = compareIntFloat(a.Int(), b.Float())
		return c, ok
	case b.kind == KindInt:
		c, ok = compareIntFloat(b.Int(), a.Float())
		return -c, ok
	}
	x, y := a.Float(), b.Float()
	return cmp.Compare(x, y), x == x && y == y
}

func compareIntFloat(n int64, f float64) (c int, ok bool) {
	switch {
	case f != f:
		return 0, false
	case f >= 1<<63:
		return -1, true
	case f < -1<<63:
		return 1, true
	}
	whole := math.Floor(f)
	if c := cmp.Compare(n, int64(whole)); c != 0 {
		return c, true
	}
	if f > whole {
		return -1, true
	}
	return 0, true
}

// Proto is the inverse of ValueOf.
func (v Value) Proto() *volleyv1.Value {
	switch v.kind {
	case KindString:
		return &volleyv1.Value{Kind: &volleyv1.Value_StringValue{StringValue: v.str}, Json: v.isJSON}
	case KindInt:
		return &volleyv1.Value{Kind: &volleyv1.Value_IntValue{IntValue: v.Int()}, Text: v.str, InTextColumn: v.inText}
	case KindFloat:
		return &volleyv1.Value{Kind: &volleyv1.Value_DoubleValue{DoubleValue: v.Float()}, Text: v.str, InTextColumn: v.inText}
	case KindBool:
		return &volleyv1.Value{Kind: &volleyv1.Value_BoolValue{BoolValue: v.Bool()}, Text: v.str, InTextColumn: v.inText}
	}
	return &volleyv1.Value{}
}

// WrittenNumber returns text if it is a number that would lose digits when
// parsed and formatted again: 3.10, 2.0, 007. Otherwise it returns "".
func WrittenNumber(text string) string {
	whole, frac, point := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	if len(text) > 64 || !allDigits(whole) || point && !allDigits(frac) {
		return ""
	}
	if point && strings.HasSuffix(frac, "0") || hasLeadingZero(text) {
		return text
	}
	return ""
}

// hasLeadingZero is true for 007 and -01.5, which JSON does not allow.
func hasLeadingZero(text string) bool {
	whole, _, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	return len(whole) > 1 && whole[0] == '0'
}

func allDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// asWritten returns the number or bool v with the spelling that p has for it.
func (v Value) asWritten(p *volleyv1.Value) Value {
	v.inText = p.GetInTextColumn()
	if text := p.GetText(); text != "" && (v.inText || v.isSpelled(text)) && text != v.String() {
		v.str = text
	}
	return v
}

// isSpelled reports whether text is a way to write the number or bool v.
func (v Value) isSpelled(text string) bool {
	switch {
	case v.kind == KindBool:
		return strings.EqualFold(text, v.String())
	case WrittenNumber(text) == "" && !json.Valid([]byte(withZeroAtPoint(text))):
		return false
	case v.kind == KindInt:
		n, err := strconv.ParseInt(text, 10, 64)
		return err == nil && n == v.Int()
	}
	f, err := strconv.ParseFloat(text, 64)
	return err == nil && f == v.Float()
}

// isText reports whether expressions can use v as a string.
func (v Value) isText() bool { return v.kind == KindString && !v.IsNull() || v.inText }

// IsVersion reports whether a spelling is distinct from other spellings of the
// same number: 3.10 is the version after 3.9, and 007 is a name. 0.10 and 1.0
// count as numbers, so listing them with 0.1 and 1 is an error.
func IsVersion(text string) bool {
	whole, frac, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	return WrittenNumber(text) != "" && (hasLeadingZero(text) || whole != "0" && len(frac) > 1)
}
