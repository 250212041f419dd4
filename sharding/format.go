// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
)

// Format is a format specification in Python's mini-language, such as 03d, .2f or >8:
//
//	[[fill]align][sign][z][#][0][width][grouping][.precision][type]
//
// It is applied to the text of a value, because the cells of a CSV file have no types: what
// looks like a number is one. Unlike Python it takes 2.0 for an integer, and without a type and
// a precision it keeps the digits as they are written. Width and precision are below 1000.
//
// The formats words, argparse, negatable, explicit and hydra make any number of words of a value: see Template.AppendWords.
type Format struct {
	spec                            string
	fill, align, sign, grouping     string
	noNegativeZero, alternate, zero bool
	width                           int
	precision                       int  // -1: none
	verb                            byte // Python's "type"; 0: none
}

var (
	formatSyntax = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?:([^{}\n\x00])?([<>=^]))?([-+ ])?(z)?(#)?(0)?(\d{0,3})([,_])?(?:\.(\d{1,3}))?([bcdeEfFgGnosxX%])?$`)
	})
	numberSyntax = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[-+]?((\d+\.?\d*|\.\d+)([eE][-+]?\d{1,3})?|NaN|Infinity)$`)
	})
)

const (
	integerVerbs = "bcdoxX"
	// maxFormatBytes is more than the longest specification has.
	maxFormatBytes = 32
)

// ParseFormat reads a specification. ok is false if it is empty, or if Python refuses it for
// every value.
func ParseFormat(spec string) (f Format, ok bool) {
	if spec == "" || len(spec) > maxFormatBytes {
		return f, false
	}
	if wordFormats[spec] != nil {
		return Format{spec: spec, precision: -1}, true
	}
	m := formatSyntax().FindStringSubmatch(spec)
	if m == nil {
		return f, false
	}
	f = Format{
		spec: spec, fill: m[1], align: m[2], sign: m[3], grouping: m[8], precision: -1,
		noNegativeZero: m[4] != "", alternate: m[5] != "", zero: m[6] != "",
	}
	f.width, _ = strconv.Atoi(m[7]) // digits, or nothing
	if m[9] != "" {
		f.precision, _ = strconv.Atoi(m[9])
	}
	if m[10] != "" {
		f.verb = m[10][0]
	}
	switch {
	case f.hasVerb(integerVerbs) && (f.precision >= 0 || f.noNegativeZero),
		f.grouping != "" && f.hasVerb("cn"),
		f.grouping == "," && f.hasVerb("boxX"),
		f.verb == 'c' && (f.sign != "" || f.alternate),
		f.verb == 's' && f.needsNumber():
		return f, false
	}
	return f, true
}

// MakesWords reports whether f, which may be nil, makes any number of words of a value.
func (f *Format) MakesWords() bool { return f != nil && wordFormats[f.spec] != nil }

// AppendWords appends the words for a parameter of a point, or for AllParams. It needs MakesWords. A
// parameter that the point lacks has none.
func (f *Format) AppendWords(words []string, p Point, name string) (_ []string, err error) {
	if p.names == nil {
		return words, nil
	}
	named, isParam := p.names.index[name]
	for i, v := range p.values {
		if isMeant := isParam && i == named || !isParam && name == AllParams; !isMeant || !v.Present() {
			continue
		}
		if words, err = wordFormats[f.spec](words, p.names.written(i), v); err != nil {
			return nil, fmt.Errorf("the value %s of %s %w", clipText(v.String()), p.names.written(i), err)
		}
	}
	return words, nil
}

func (f *Format) hasVerb(verbs string) bool { return strings.IndexByte(verbs, f.verb) >= 0 }

func (f *Format) needsNumber() bool {
	return f.verb != 0 && f.verb != 's' || f.sign != "" || f.grouping != "" || f.align == "=" || f.alternate || f.noNegativeZero
}

// Apply formats the text of a value. An empty one, such as that of a parameter which a point
// lacks, stays empty where a number is needed, and null stays null. The error names the value and the format.
func (f *Format) Apply(text string) (string, error) {
	number := strings.TrimSpace(text)
	var err error
	switch {
	case f.MakesWords():
		return text, nil
	case f.verb != 's' && numberSyntax().MatchString(number):
		var out string
		if out, err = f.formatNumber(number); err == nil {
			return out, nil
		}
	case !f.needsNumber():
		if runes := []rune(text); f.precision >= 0 && f.precision < len(runes) {
			text = string(runes[:f.precision])
		}
		return f.pad("", text, cmp.Or(f.align, "<")), nil
	case number == "", number == "null":
		return number, nil
	default:
		err = errors.New("it is not a number")
	}
	return "", fmt.Errorf("%q cannot have the format %s: %w", clipText(text), f.spec, err)
}

func (f *Format) formatNumber(text string) (string, error) {
	unsigned, negative := strings.TrimLeft(text, "+-"), text[0] == '-'
	prefix, digits := "", unsigned
	switch isInteger := allDigits(unsigned); {
	case f.hasVerb(integerVerbs) || f.verb == 'n' && isInteger:
		n, ok := new(big.Rat).SetString(unsigned)
		if !ok || !n.IsInt() {
			return "", errors.New("it is not an integer")
		}
		if f.verb == 'c' {
			return f.formatCharacter(n.Num(), negative)
		}
		negative = negative && n.Sign() != 0
		prefix, digits = f.formatInteger(n.Num())
	case f.verb == 0 && isInteger && f.precision >= 0 && len(unsigned) > f.precision:
		return "", errors.New("add s to cut its text, or g to round it")
	case f.verb != 0 || f.precision >= 0 && !isInteger:
		x, _ := strconv.ParseFloat(unsigned, 64) // out of range is infinite, as in Python
		digits = f.formatFloat(x)
	case !isInteger && unsigned[0] <= '9':
		digits = f.withPoint(digits)
	}
	if mantissa, _, _ := strings.Cut(strings.ToLower(digits), "e"); f.noNegativeZero && strings.Trim(mantissa, "0.%") == "" {
		negative = false
	}
	sign := strings.TrimPrefix(f.sign, "-")
	if negative {
		sign = "-"
	}
	align := cmp.Or(f.align, ">")
	if f.zero && f.align == "" {
		align = "="
	}
	return f.pad(sign+prefix, f.groupDigits(digits, len(sign+prefix), align), align), nil
}

func (f *Format) formatCharacter(code *big.Int, negative bool) (string, error) {
	if negative || code.Sign() == 0 || code.BitLen() > 31 || !utf8.ValidRune(rune(code.Int64())) {
		return "", errors.New("no argument can have such a character")
	}
	return f.pad("", string(rune(code.Int64())), cmp.Or(f.align, ">")), nil
}

func (f *Format) formatInteger(n *big.Int) (prefix, digits string) {
	switch f.verb {
	case 'b':
		digits = n.Text(2)
	case 'o':
		digits = n.Text(8)
	case 'x':
		digits = n.Text(16)
	case 'X':
		digits = strings.ToUpper(n.Text(16))
	default:
		return "", n.Text(10)
	}
	if f.alternate {
		prefix = "0" + string(f.verb)
	}
	return prefix, digits
}

// formatFloat formats x, which is not negative.
func (f *Format) formatFloat(x float64) string {
	precision, suffix := f.precision, ""
	if precision < 0 {
		precision = 6
	}
	if f.verb == '%' {
		x, suffix = x*100, "%"
	}
	var text string
	switch {
	case math.IsNaN(x):
		text = "nan"
	case math.IsInf(x, 0):
		text = "inf"
	case f.hasVerb("eE"):
		text = f.withPoint(strconv.FormatFloat(x, 'e', precision, 64))
	case f.hasVerb("fF%"):
		text = f.withPoint(strconv.FormatFloat(x, 'f', precision, 64))
	default:
		text = f.withPoint(f.formatSignificant(x, max(precision, 1)))
	}
	if f.hasVerb("EFG") {
		text = strings.ToUpper(text)
	}
	return text + suffix
}

// formatSignificant is the type g. Without a type, a number that has no exponent has a fraction.
func (f *Format) formatSignificant(x float64, digits int) string {
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(x, 'e', digits-1, 64), "e")
	power, _ := strconv.Atoi(exponent) // FormatFloat wrote it
	isPlain := power >= -4 && (power < digits-1 || power < digits && f.verb != 0)
	if isPlain {
		mantissa = strconv.FormatFloat(x, 'f', digits-1-power, 64)
	}
	if !f.alternate && strings.Contains(mantissa, ".") {
		mantissa = strings.TrimSuffix(strings.TrimRight(mantissa, "0"), ".")
	}
	switch {
	case !isPlain:
		return mantissa + "e" + exponent
	case f.verb == 0 && !strings.Contains(mantissa, "."):
		return mantissa + ".0"
	}
	return mantissa
}

// withPoint adds the decimal point that # asks for.
func (f *Format) withPoint(number string) string {
	if !f.alternate || strings.Contains(number, ".") {
		return number
	}
	rest := strings.TrimLeft(number, "0123456789")
	return number[:len(number)-len(rest)] + "." + rest
}

// groupDigits puts separators into the whole part of a number. Zeros that pad it are grouped
// too; before is the width of its sign and prefix.
func (f *Format) groupDigits(number string, before int, align string) string {
	size, rest := 3, strings.TrimLeft(number, "0123456789")
	if f.hasVerb("boxX") {
		size, rest = 4, ""
	}
	whole := number[:len(number)-len(rest)]
	if f.grouping == "" || whole == "" {
		return number
	}
	for align == "=" && f.fillCharacter() == "0" && before+len(whole)+(len(whole)-1)/size+len(rest) < f.width {
		whole = "0" + whole
	}
	var out strings.Builder
	for i := range len(whole) {
		if i > 0 && (len(whole)-i)%size == 0 {
			out.WriteString(f.grouping)
		}
		out.WriteByte(whole[i])
	}
	return out.String() + rest
}

func (f *Format) fillCharacter() string {
	if f.zero {
		return cmp.Or(f.fill, "0")
	}
	return cmp.Or(f.fill, " ")
}

// pad fills sign and text up to the width, in characters.
func (f *Format) pad(sign, text, align string) string {
	missing := max(0, f.width-len(sign)-utf8.RuneCountInString(text))
	fill := func(n int) string { return strings.Repeat(f.fillCharacter(), n) }
	switch align {
	case "<":
		return sign + text + fill(missing)
	case "^":
		return fill(missing/2) + sign + text + fill(missing-missing/2)
	case "=":
		return sign + fill(missing) + text
	}
	return fill(missing) + sign + text
}
