// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// These are the functions that need nothing but their arguments, which are evaluated already.

// checkArguments returns an error unless argument is a list of n values.
func checkArguments(function string, line int, argument *Value, n int) error {
	if argument.Kind != List || len(argument.Items) != n {
		return errorAt(line, "%s takes a list of %d values", function, n)
	}
	return nil
}

// checkKind returns an error unless each value has that kind or is unknown.
func checkKind(function string, kind Kind, values ...*Value) error {
	for _, v := range values {
		if v.Kind != kind && v.Kind != Unknown {
			return errorAt(v.Line, "%s needs %s here, not %s", function, kind, v.Kind)
		}
	}
	return nil
}

// unknownOf returns an unknown value with all that the values lack, or nil if they lack nothing.
func unknownOf(line int, values ...*Value) *Value {
	type input struct {
		source Source
		name   string
	}
	var missing []Missing
	seen := map[input]bool{}
	for _, m := range (&Value{Items: values}).AllMissing() {
		if key := (input{m.Source, m.Name}); !seen[key] && len(missing) < maxMissing {
			seen[key], missing = true, append(missing, m)
		}
	}
	if missing == nil {
		return nil
	}
	return &Value{Kind: Unknown, Line: line, Missing: missing}
}

// maxMissing bounds what one value lists, since a condition is copied to each of its uses.
const maxMissing = 20

func joinTexts(function string, line int, separator *Value, parts []*Value) (*Value, error) {
	if err := checkKind(function, Scalar, parts...); err != nil {
		return nil, err
	}
	if u := unknownOf(line, parts...); u != nil {
		return u, nil
	}
	texts, size := make([]string, len(parts)), 0
	for i, part := range parts {
		texts[i] = part.Text
		if size += len(separator.Text) + len(part.Text); size > MaxSize {
			return nil, errorAt(line, "%s makes a text of more than %d MiB", function, MaxSize>>20)
		}
	}
	return newScalar(line, strings.Join(texts, separator.Text)).secretIf(separator.Secret || slices.ContainsFunc(parts, (*Value).hasSecret)), nil
}

func evalJoin(line int, separator, list *Value) (*Value, error) {
	if err := checkKind("Fn::Join", List, list); err != nil {
		return nil, err
	}
	if separator.Kind == Unknown || list.Kind == Unknown {
		return unknownOf(line, separator, list), nil
	}
	return joinTexts("Fn::Join", line, separator, list.Items)
}

func evalSplit(line int, separator, text *Value) (*Value, error) {
	if err := checkKind("Fn::Split", Scalar, text); err != nil {
		return nil, err
	}
	if u := unknownOf(line, separator, text); u != nil {
		return u, nil
	}
	if separator.Text == "" {
		return nil, errorAt(line, "Fn::Split has an empty separator")
	}
	return listOfTexts(line, strings.Split(text.Text, separator.Text)).secretIf(text.Secret), nil
}

func listOfTexts(line int, texts []string) *Value {
	list := &Value{Kind: List, Line: line}
	for _, text := range texts {
		list.Items = append(list.Items, newScalar(line, text))
	}
	return list
}

func evalSelect(line int, index, list *Value) (*Value, error) {
	if err := checkKind("Fn::Select", List, list); err != nil {
		return nil, err
	}
	if index.Kind == Unknown {
		return index, nil
	}
	if list.Kind == Unknown {
		return list, nil
	}
	i, err := strconv.Atoi(index.Text)
	if err != nil || i < 0 || i >= len(list.Items) {
		return nil, errorAt(line, "Fn::Select: a list of %d values has no index %.40q", len(list.Items), index.ShownText())
	}
	return list.Items[i], nil
}

func evalBase64(line int, text *Value) (*Value, error) {
	if err := checkKind("Fn::Base64", Scalar, text); err != nil || text.Kind == Unknown {
		return text, err
	}
	return newScalar(line, base64.StdEncoding.EncodeToString([]byte(text.Text))).secretIf(text.Secret), nil
}

func evalLength(line int, list *Value) (*Value, error) {
	if err := checkKind("Fn::Length", List, list); err != nil || list.Kind == Unknown {
		return list, err
	}
	return newScalar(line, strconv.Itoa(len(list.Items))), nil
}

func evalToJSONString(line int, v *Value) (*Value, error) {
	if u := unknownOf(line, v); u != nil {
		return u, nil
	}
	if v.Kind != Map && v.Kind != List {
		return nil, errorAt(line, "Fn::ToJsonString needs a mapping or a list, not %s", v.Kind)
	}
	var b bytes.Buffer
	if writeJSON(&b, v); b.Len() > MaxSize {
		return nil, errorAt(line, "Fn::ToJsonString makes a text of more than %d MiB", MaxSize>>20)
	}
	return newScalar(line, b.String()).secretIf(v.hasSecret()), nil
}

// writeJSON keeps the order of members. It stops early beyond MaxSize.
func writeJSON(b *bytes.Buffer, v *Value) {
	switch {
	case b.Len() > MaxSize:
	case v.bare:
		b.WriteString(v.Text)
	case v.Kind == Scalar:
		encoder := json.NewEncoder(b)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(v.Text) // A text and a buffer cannot fail.
		b.Truncate(b.Len() - len("\n"))
	case v.Kind == List:
		b.WriteByte('[')
		for i, item := range v.Items {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, item)
		}
		b.WriteByte(']')
	default:
		b.WriteByte('{')
		for i, m := range v.Members {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, newScalar(m.Line, m.Key))
			b.WriteByte(':')
			writeJSON(b, m.Value)
		}
		b.WriteByte('}')
	}
}

// splitSub splits the text of Fn::Sub. Even elements are literal text, and odd ones are names of variables.
func splitSub(text string) []string {
	var parts []string
	var literal strings.Builder
	for {
		before, rest, opened := strings.Cut(text, "${")
		if escaped, ok := strings.CutPrefix(rest, "!"); ok {
			literal.WriteString(before + "${")
			text = escaped
			continue
		}
		name, after, closed := strings.Cut(rest, "}")
		if !opened || !closed {
			return append(parts, literal.String()+text)
		}
		parts = append(parts, literal.String()+before, strings.TrimSpace(name))
		literal.Reset()
		text = after
	}
}

// equalValues compares two values that lack nothing. AWS::NoValue equals the empty text.
func equalValues(a, b *Value) bool {
	return a.Text == b.Text && slices.EqualFunc(a.Items, b.Items, equalValues) &&
		slices.EqualFunc(a.Members, b.Members, func(a, b Member) bool { return a.Key == b.Key && equalValues(a.Value, b.Value) })
}
