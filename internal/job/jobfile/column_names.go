// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// columnNames translates the names of a table's columns in braces, {first name},
// to their aliases, {first_name}: workers know only those. The zero value has no
// columns.
type columnNames struct {
	// labels has for each column what a user writes in braces.
	labels  []string
	aliases []string
	// byName has the headers as they are, and trimmed in NFC.
	byName map[string]int
	// hideBuiltins gives {index}, {size} and the like to columns of those names.
	hideBuiltins bool
}

func newColumnNames(headers, aliases []string, hideBuiltins bool) columnNames {
	c := columnNames{aliases: aliases, byName: make(map[string]int, len(headers)), hideBuiltins: hideBuiltins}
	for i, h := range headers {
		c.byName[norm.NFC.String(strings.TrimSpace(h))] = i
	}
	for i, h := range headers {
		label := strings.TrimSpace(h)
		if label == h {
			c.byName[h] = i
		}
		if label == "" || strings.ContainsAny(label, "{}\n") || c.keepsMeaning(label) {
			label = aliases[i]
		}
		c.labels = append(c.labels, label)
	}
	return c
}

// aliasOf returns the alias of the column that is called name in the header.
func (c columnNames) aliasOf(name string) (string, bool) {
	i, ok := c.byName[name]
	if !ok {
		i, ok = c.byName[norm.NFC.String(name)]
	}
	if !ok || name == "" {
		return "", false
	}
	return c.aliases[i], true
}

// labelOf returns what a user writes for the parameter name.
func (c columnNames) labelOf(name string) string {
	if i := slices.Index(c.aliases, name); i >= 0 {
		return c.labels[i]
	}
	return name
}

// keepsMeaning reports whether name in braces means something else, even if a
// column is called so: a built-in, or a short number as in [0-9]{4} and '{0}'.
func (c columnNames) keepsMeaning(name string) bool {
	if sharding.BuiltinName(name) {
		return !c.hideBuiltins
	}
	return len(name) < 4 && strings.Trim(name, "0123456789,") == ""
}

// braced is a text in braces that has no braces itself.
type braced struct {
	name string
	// from and to are its byte range, with its pairs of braces.
	from, to, pairs int
}

// isValue reports whether the braces are not doubled (see sharding.Placeholders).
func (b braced) isValue() bool { return b.pairs%2 == 1 }

// bracedTexts finds what may be names of columns. ${…} belongs to the shell.
func bracedTexts(text string) []braced {
	var list []braced
	start := -1 // after the last opening brace
	for i := 0; i < len(text); i++ {
		if text[i] == '{' {
			start = i + 1
		}
		if text[i] != '}' || start < 0 {
			continue
		}
		before := strings.TrimRight(text[:start], "{")
		opening := start - len(before)
		pairs := min(opening, len(text[i:])-len(strings.TrimLeft(text[i:], "}")))
		if i > start && (opening > 1 || !strings.HasSuffix(before, "$")) {
			list = append(list, braced{name: text[start:i], from: start - pairs, to: i + pairs, pairs: pairs})
		}
		start = -1
	}
	return list
}

// shift says that a translated text is longer than the original by some bytes
// from an offset on.
type shift struct{ from, by int }

// originalOffset undoes the shifts of translate for an offset.
func originalOffset(offset int, shifts []shift) int {
	for _, s := range slices.Backward(shifts) {
		if offset >= s.from {
			return offset - s.by
		}
	}
	return offset
}

// nearest returns the label of the column that name was probably meant to be, or
// "". It is stricter than for other names, since braces with spaces in them are
// mostly code: '{print name}' is no slip for {first name}.
func (c columnNames) nearest(name string) string {
	keys := make([]string, len(c.labels))
	for i, label := range c.labels {
		if strings.EqualFold(norm.NFC.String(label), norm.NFC.String(name)) {
			return label
		}
		keys[i] = withoutSeparators(label)
	}
	isDotted := slices.ContainsFunc(c.labels, func(label string) bool { return strings.Contains(label, ".") }) && !strings.HasPrefix(name, ".")
	if !looksLikeName(name) && (!isDotted || !looksLikeName(strings.ReplaceAll(name, ".", "_"))) {
		return ""
	}
	if near := sharding.NearestWordWithin(withoutSeparators(name), keys, 1); near != "" {
		return c.labels[slices.Index(keys, near)]
	}
	return ""
}

func withoutSeparators(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.Is(unicode.Pd, r) || r == '_' {
			return -1
		}
		return r
	}, norm.NFKC.String(name))
}

// awkAction matches the actions of awk that consist of words: {print n}, {f(x)}.
var awkAction = lazyregexp.New(`^(printf?|exit|getline|delete|return|if)\b|\w[(\[]`)

// looksLikeName is true for words, and false for the code that shells, jq, awk
// and JSON have in braces.
func looksLikeName(s string) bool {
	isCode := func(r rune) bool { return r < 0x80 && strings.ContainsRune("\n!\"#$&'*+,.:;<=>?@\\^`|~", r) }
	return s == strings.TrimSpace(s) && strings.ContainsFunc(s, unicode.IsLetter) && !strings.ContainsFunc(s, isCode)
}
