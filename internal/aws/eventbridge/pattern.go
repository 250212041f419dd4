// SPDX-License-Identifier: Apache-2.0

package eventbridge

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// object is a decoded JSON object.
type object = map[string]any

// absent is the value of a field that an event lacks.
type absent struct{}

// someLeaf is the value of a field of which only its existence is known.
type someLeaf struct{}

// matcher tests a part of an event. With partial, the fields that it lacks may have any value.
type matcher func(value any, partial bool) bool

// predicate tests a text, a number, a boolean, nil or absent.
type predicate func(leaf any) bool

// compilePattern returns the test of an object, all of whose fields must match.
func compilePattern(pattern any) (matcher, error) {
	fields, _ := pattern.(object)
	if len(fields) == 0 {
		return nil, fmt.Errorf("want a list of values or a mapping of fields, not %.80s", EncodeJSON(pattern))
	}
	var all []matcher
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		m, err := compileField(key, fields[key])
		if err != nil {
			return nil, fmt.Errorf("%.80s: %w", key, err)
		}
		all = append(all, m)
	}
	return func(value any, partial bool) bool {
		return !slices.ContainsFunc(all, func(m matcher) bool { return !m(value, partial) })
	}, nil
}

func compileField(key string, pattern any) (matcher, error) {
	alternatives, _ := pattern.([]any)
	compile := compileLeaf
	if len(alternatives) == 0 {
		alternatives, compile = []any{pattern}, compilePattern
	} else if key == "$or" {
		compile = compilePattern
	}
	matchers, err := compileEach(alternatives, compile)
	matchesAny := func(value any, partial bool) bool {
		return slices.ContainsFunc(matchers, func(m matcher) bool { return m(value, partial) })
	}
	if key == "$or" {
		return matchesAny, err
	}
	return func(parent any, partial bool) bool {
		values := valuesOfField(parent, key)
		if len(values) == 0 {
			return partial || matchesAny(absent{}, false)
		}
		return slices.ContainsFunc(values, func(value any) bool { return matchesAny(value, partial) })
	}, err
}

func compileEach[T any](patterns []any, compile func(any) (T, error)) (compiled []T, _ error) {
	for _, pattern := range patterns {
		one, err := compile(pattern)
		if err != nil {
			return nil, err
		}
		compiled = append(compiled, one)
	}
	return compiled, nil
}

// valuesOfField returns the value of a field, or the items of a list. The key "a.b" is also b within a.
func valuesOfField(parent any, key string) (values []any) {
	fields, _ := parent.(object)
	if value, ok := fields[key]; ok {
		return asList(value)
	}
	if first, rest, nested := strings.Cut(key, "."); nested {
		for _, child := range valuesOfField(parent, first) {
			values = append(values, valuesOfField(child, rest)...)
		}
	}
	return values
}

func asList(value any) []any {
	if list, isList := value.([]any); isList {
		return list
	}
	return []any{value}
}

func compileLeaf(pattern any) (matcher, error) {
	test, err := compilePredicate(pattern)
	return func(value any, _ bool) bool {
		switch value.(type) {
		case someLeaf:
			return !test(absent{}) // all tests but `exists: false` may hold
		case object:
			value = absent{} // in EventBridge only leaves exist
		}
		return test(value)
	}, err
}

// compilePredicate takes a value, or a mapping from one operator to its argument.
func compilePredicate(pattern any) (predicate, error) {
	switch p := pattern.(type) {
	case object:
		if operators := slices.Collect(maps.Keys(p)); len(operators) == 1 {
			return compileOperator(operators[0], p[operators[0]])
		}
	case []any:
	default:
		return func(leaf any) bool { return leaf == pattern }, nil
	}
	return nil, fmt.Errorf("want a value or one operator, not %.80s", EncodeJSON(pattern))
}

func compileOperator(operator string, argument any) (predicate, error) {
	switch operator {
	case "exists":
		exists, err := strconv.ParseBool(fmt.Sprint(argument))
		if err != nil {
			return nil, errors.New("exists takes true or false")
		}
		return func(leaf any) bool { return (leaf != absent{}) == exists }, nil
	case "anything-but":
		excluded, err := compileEach(asList(argument), compilePredicate)
		return func(leaf any) bool { return leaf != absent{} && !anyOf(excluded)(leaf) }, err
	case "numeric":
		return compileNumeric(asList(argument))
	case "prefix", "suffix", "wildcard", "equals-ignore-case":
		tests, err := compileEach(asList(argument), func(text any) (predicate, error) { return compileText(operator, text) })
		return anyOf(tests), err
	}
	return nil, fmt.Errorf("the operator %.40q is none of prefix, suffix, wildcard, equals-ignore-case, anything-but, numeric and exists", operator)
}

func anyOf(tests []predicate) predicate {
	return func(leaf any) bool {
		return slices.ContainsFunc(tests, func(test predicate) bool { return test(leaf) })
	}
}

// compileNumeric takes comparisons and their numbers in turn. A number may be a text, as every parameter of a template is.
func compileNumeric(arguments []any) (predicate, error) {
	malformed := errors.New(`numeric takes one or two comparisons, such as [">", 0, "<=", 5]`)
	if len(arguments) != 2 && len(arguments) != 4 {
		return nil, malformed
	}
	var violations []predicate
	for pair := range slices.Chunk(arguments, 2) {
		signs, _ := pair[0].(string)
		bound, err := strconv.ParseFloat(fmt.Sprint(pair[1]), 64)
		if err != nil || !slices.Contains([]string{"<", "<=", "=", ">=", ">"}, signs) {
			return nil, malformed
		}
		violations = append(violations, func(leaf any) bool {
			n, isNumber := leaf.(float64)
			return !isNumber || n < bound && signs[0] != '<' || n > bound && signs[0] != '>' || n == bound && !strings.HasSuffix(signs, "=")
		})
	}
	return func(leaf any) bool { return !anyOf(violations)(leaf) }, nil
}

// wildcardTokenRE finds a star, an escaped character, or plain text.
var wildcardTokenRE = lazyregexp.New(`(?s)\*|\\.?|[^*\\]+`)

func compileText(operator string, argument any) (predicate, error) {
	flags := "(?s)"
	if inner, isObject := argument.(object); isObject {
		flags, argument = "(?is)", inner["equals-ignore-case"]
	}
	text, isText := argument.(string)
	if !isText {
		return nil, fmt.Errorf("%s takes a text", operator)
	}
	expression := regexp.QuoteMeta(text)
	switch operator {
	case "prefix":
		expression += ".*"
	case "suffix":
		expression = ".*" + expression
	case "wildcard":
		expression = wildcardTokenRE.ReplaceAllStringFunc(text, func(token string) string {
			if token == "*" {
				return ".*"
			}
			return regexp.QuoteMeta(strings.TrimPrefix(token, `\`))
		})
	default:
		flags = "(?is)"
	}
	re, err := regexp.Compile(flags + "^" + expression + "$")
	return func(leaf any) bool {
		text, isText := leaf.(string)
		return isText && re.MatchString(text)
	}, err
}
