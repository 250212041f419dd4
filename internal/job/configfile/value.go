// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

var errNullInTOML = errors.New("TOML has no null")

// valueAsJSON returns the value of a parameter that replaces old. Where the value leaves its type open, old decides.
func valueAsJSON(v sharding.Value, old *node, in format) string {
	text := string(v.AppendJSON(nil))
	isNumber := v.Kind() == sharding.KindInt || v.Kind() == sharding.KindFloat
	if isNumber && v.IsRespelled() {
		text = fitSpelling(v, text, old)
	}
	switch {
	case !isNumber, text[0] == '"': // the latter is a cell in a column of text
		return text
	case kindOfNumber(text) == kindFloat:
		return text
	case v.Kind() == sharding.KindFloat && old.kind != kindInteger: // a whole number from a range
		return text + ".0"
	case in == formatTOML && old.kind == kindFloat: // its readers may refuse an integer
		return text + ".0"
	}
	return text
}

// idRE matches the ids and commits that read as numbers: 2E50, 12345e6.
var idRE = lazyregexp.New(`^\d+[eE]\d+$`)

// fitSpelling returns, as JSON, a number that has its own spelling. asJSON is what it is in VOLLEY_PARAMS.
func fitSpelling(v sharding.Value, asJSON string, old *node) string {
	written := v.String()
	isText := asJSON[0] == '"'
	switch number := v.Canonical(); {
	case old.kind == kindText && (sharding.IsVersion(written) || idRE.MatchString(written)): // 3.10, 007
		return quote(written)
	case old.kind != kindInteger && old.kind != kindFloat, number.Kind() == sharding.KindString:
	case isText: // +5, 0x10
		return number.String()
	case old.kind == kindInteger && number.Kind() == sharding.KindInt && strings.ContainsAny(written, "eE"): // 1e5 steps
		return number.String()
	}
	return asJSON
}

// formatReplacement returns the value of a parameter as it is written in place of old, which is a node of source.
func formatReplacement(v sharding.Value, old *node, source string, in format) (string, kind, error) {
	value := valueAsJSON(v, old, in)
	if value[0] == '"' {
		if text, ok := readAsOldType(v.String(), old, strings.TrimSpace(source[old.from:old.to]), in); ok {
			return text, old.kind, nil
		}
	}
	return formatValue(value, in)
}

// formatValue returns a value that is given as JSON, written for a format.
func formatValue(value string, in format) (string, kind, error) {
	roots, err := parseJSON(value)
	if err != nil {
		return "", 0, err
	}
	text, err := formatNode(roots[0], value, in)
	return text, roots[0].kind, err
}

func formatNode(n *node, source string, in format) (string, error) {
	text := source[n.from:n.to]
	switch {
	case n.kind == kindNull && in == formatTOML:
		return "", errNullInTOML
	case n.kind == kindFloat:
		return spellFloat(text), nil
	case n.kind == kindText:
		var s string
		err := json.Unmarshal([]byte(text), &s)
		return quote(s), err
	case n.kind != kindList && n.kind != kindMapping:
		return text, nil
	}
	separator := ": "
	if in == formatTOML {
		separator = " = "
	}
	parts := make([]string, len(n.entries))
	for i, e := range n.entries {
		part, err := formatNode(e.value, source, in)
		if err != nil {
			return "", err
		}
		if n.kind == kindMapping {
			part = formatKey(e.key, in) + separator + part
		}
		parts[i] = part
	}
	return text[:1] + strings.Join(parts, ", ") + text[len(text)-1:], nil
}

// formatKey keeps a whole number one where the format can, as in the class weights {0: 1.0, 1: 5.0}.
func formatKey(key string, in format) string {
	if n, err := strconv.Atoi(key); err == nil && strconv.Itoa(n) == key && in == formatYAML {
		return key
	}
	return quote(key)
}

// spellFloat adds what YAML 1.1 needs to a float with an exponent: PyYAML takes 1e-05 and 1.0e5 for text.
func spellFloat(jsonNumber string) string {
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(jsonNumber), "e")
	if !hasExponent {
		return jsonNumber
	}
	if !strings.Contains(mantissa, ".") {
		mantissa += ".0"
	}
	if !strings.ContainsAny(exponent, "+-") {
		exponent = "+" + exponent
	}
	return mantissa + "e" + exponent
}

// quote returns text as YAML, JSON and TOML all read it.
func quote(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range text {
		switch {
		case c == '"' || c == '\\':
			b.WriteString(`\` + string(c))
		case c == '\n':
			b.WriteString(`\n`)
		case c <= 0xffff && !unicode.IsPrint(c): // the formats escape larger ones differently, and need not
			fmt.Fprintf(&b, `\u%04x`, c)
		default:
			b.WriteRune(c)
		}
	}
	return b.String() + `"`
}
