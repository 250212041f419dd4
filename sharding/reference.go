// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"slices"
	"strings"
)

// ReferencePrefix begins the name of a parameter of a job definition in a command: Ref::name.
const ReferencePrefix = "Ref::"

// Reference is a Ref::name in a text.
type Reference struct {
	Name string
	// From and To are its byte range, with the prefix.
	From, To int
}

// References finds every Ref::name, in order. The name is the longest key of values that ends at the end of
// a word, since keys may contain '-' and '.'. If there is none, it is the letters, digits and '_' that follow.
func References(text string, values map[string]string) []Reference {
	var list []Reference
	for at := 0; ; {
		found := strings.Index(text[at:], ReferencePrefix)
		if found < 0 {
			return list
		}
		from := at + found
		at = from + len(ReferencePrefix)
		rest, _, _ := strings.Cut(text[at:], ReferencePrefix) // Ref::aRef::b is two
		length := 0
		for length < len(rest) && isWordByte(rest[length]) {
			length++
		}
		for key := range values {
			if n := len(key); n > length && strings.HasPrefix(rest, key) && (n == len(rest) || !isWordByte(rest[n])) {
				length = n
			}
		}
		if at += length; length > 0 {
			list = append(list, Reference{Name: rest[:length], From: from, To: at})
		}
	}
}

func isWordByte(c byte) bool { return isLetter(c) || c >= '0' && c <= '9' }

// BindText replaces the references that have a value in a text that is no template.
func BindText(text string, values map[string]string) string {
	for _, r := range slices.Backward(References(text, values)) {
		if value, ok := values[r.Name]; ok {
			text = text[:r.From] + value + text[r.To:]
		}
	}
	return text
}

// BindTemplate replaces the references that have a value in a template, and returns a template with the same
// placeholders. A value stays text: its braces are no placeholders and, in a shell line, it is quoted for its
// position as in ParseShellTemplate. An error is an *Error.
func BindTemplate(src string, shell bool, values map[string]string) (string, error) {
	if !strings.Contains(src, ReferencePrefix) {
		return src, nil
	}
	t, err := ParseTemplate(src)
	if err != nil {
		return "", err
	}
	if t.parts, err = splitAtReferences(t, shell, values); err != nil {
		return "", err
	}
	return bindParts(t, shell, func(name string) (string, bool) {
		key, isReference := strings.CutPrefix(name, ReferencePrefix)
		return values[key], isReference
	})
}

// BindPlaceholders is BindTemplate for those placeholders of the template that have a value.
func BindPlaceholders(src string, shell bool, values map[string]string) (string, error) {
	t, err := ParseTemplate(src)
	if err != nil {
		return "", err
	}
	return bindParts(t, shell, func(name string) (string, bool) {
		value, ok := values[name]
		return value, ok
	})
}

// bindParts returns the source of t with values in place of the names that lookup knows. It changes t.
func bindParts(t *Template, shell bool, lookup func(name string) (string, bool)) (_ string, err error) {
	if shell {
		if t, err = withShellQuoting(t); err != nil {
			return "", err
		}
	}
	for i, p := range t.parts {
		if _, isBound := lookup(p.name); isBound {
			continue
		}
		t.parts[i].quote = verbatim // the worker formats and quotes its value
		if p.format != nil {
			t.parts[i].name, t.parts[i].format = p.name+FormatMark+p.format.spec, nil
		}
	}
	var placeholders []int // the offsets of their names in text
	text, err := t.Append(nil, func(dst []byte, name string) ([]byte, bool) {
		if value, ok := lookup(name); ok {
			return append(dst, value...), true
		}
		placeholders = append(placeholders, len(dst)+1)
		return append(dst, "{"+name+"}"...), true
	})
	if err != nil {
		return "", err
	}
	return escapeAround(string(text), placeholders)
}

// splitAtReferences returns the parts of t, with one more for each reference that has a value.
func splitAtReferences(t *Template, shell bool, values map[string]string) (parts []templatePart, _ error) {
	for _, p := range t.parts {
		done := 0
		for _, r := range References(p.literal, values) {
			if _, ok := values[r.Name]; !ok {
				continue
			}
			name := p.literal[r.From:r.To]
			offset := strings.Index(t.src, name)
			if shell && strings.HasSuffix(p.literal[:r.From], "$") { // no quoting would keep "$" and "(…)" apart
				return nil, templateError(t.src, offset, "a parameter cannot be used after $; write "+name+" alone")
			}
			parts = append(parts, templatePart{literal: p.literal[done:r.From], name: name, offset: offset})
			done = r.To
		}
		p.literal = p.literal[done:]
		parts = append(parts, p)
	}
	return parts, nil
}

// escapeAround is EscapeTemplate, except that the names at the given ascending offsets stay placeholders.
func escapeAround(text string, placeholders []int) (string, error) {
	var b strings.Builder
	done := 0
	for _, p := range Placeholders(text) {
		pairs := p.pairs()
		_, isPlaceholder := slices.BinarySearch(placeholders, p.From+pairs)
		switch {
		case p.Kind == PlaceholderVariable && isPlaceholder:
			return "", templateError(text, p.From, "a value that ends with $ cannot stand before {"+p.Name+"}; put something between them")
		case p.Kind == PlaceholderVariable:
			continue
		case isPlaceholder:
			pairs--
		}
		b.WriteString(text[done:p.From] + strings.Repeat("{", pairs) + text[p.From:p.To] + strings.Repeat("}", pairs))
		done = p.To
	}
	return b.String() + text[done:], nil
}
