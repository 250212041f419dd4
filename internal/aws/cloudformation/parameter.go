// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

func textOf(v *Value) string {
	if v == nil {
		return ""
	}
	return v.Text
}

// isStored reports whether the default of a parameter is not its value, but a key in the Parameter Store.
func isStored(parameter *Value) bool {
	return strings.HasPrefix(textOf(parameter.Get("Type")), "AWS::SSM::Parameter::Value<")
}

func isNoEcho(parameter *Value) bool {
	return strings.EqualFold(textOf(parameter.Get("NoEcho")), "true")
}

func isList(parameter *Value) bool {
	kind := textOf(parameter.Get("Type"))
	return strings.Contains(kind, "List<") || strings.Contains(kind, "CommaDelimitedList")
}

// splitList returns the elements of a parameter's value; just one unless its type is a list.
func splitList(parameter *Value, text string) []string {
	if !isList(parameter) {
		return []string{text}
	}
	elements := strings.Split(text, ",")
	for i, e := range elements {
		elements[i] = strings.TrimSpace(e)
	}
	return elements
}

// checkParameter returns the value that was given for a parameter, spelled as the template has it.
func checkParameter(name string, parameter *Value, text string) (string, error) {
	if isStored(parameter) {
		return text, nil
	}
	var allowed []string
	if list := parameter.Get("AllowedValues"); list != nil {
		for _, item := range list.Items {
			allowed = append(allowed, item.Text)
		}
	}
	elements := splitList(parameter, text)
	for i, element := range elements {
		shown := strconv.Quote(element)
		if isNoEcho(parameter) {
			shown = "its value"
		}
		if len(allowed) > 0 && !slices.Contains(allowed, element) {
			// The template's unquoted Yes has become true.
			if elements[i] = yamlBoolean(element); !slices.Contains(allowed, elements[i]) {
				return "", errorAt(parameter.Get("AllowedValues").Line, "parameter %s: %.100s is not one of %.500q", name, shown, allowed[:min(len(allowed), 50)])
			}
		}
		if kind := textOf(parameter.Get("Type")); kind != "Number" && kind != "List<Number>" {
			if err := checkText(name, parameter, element, shown); err != nil {
				return "", err
			}
			continue
		}
		n, err := strconv.ParseFloat(element, 64)
		if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
			return "", errorAt(parameter.Get("Type").Line, "parameter %s: %.100s is not a number", name, shown)
		}
		if least, err := strconv.ParseFloat(textOf(parameter.Get("MinValue")), 64); err == nil && n < least {
			return "", errorAt(parameter.Get("MinValue").Line, "parameter %s: %.100s is less than MinValue, %v", name, shown, least)
		}
		if most, err := strconv.ParseFloat(textOf(parameter.Get("MaxValue")), 64); err == nil && n > most {
			return "", errorAt(parameter.Get("MaxValue").Line, "parameter %s: %.100s is more than MaxValue, %v", name, shown, most)
		}
	}
	return strings.Join(elements, ","), nil
}

// checkText checks the length and the pattern of a value, or of an element of a list.
func checkText(name string, parameter *Value, text, shown string) error {
	length := utf8.RuneCountInString(text)
	if least, err := strconv.Atoi(textOf(parameter.Get("MinLength"))); err == nil && !isList(parameter) && length < least {
		return errorAt(parameter.Get("MinLength").Line, "parameter %s: %.100s is shorter than MinLength, %d", name, shown, least)
	}
	if most, err := strconv.Atoi(textOf(parameter.Get("MaxLength"))); err == nil && !isList(parameter) && length > most {
		return errorAt(parameter.Get("MaxLength").Line, "parameter %s: %.100s is longer than MaxLength, %d", name, shown, most)
	}
	// Patterns are Java's. One that Go cannot read, or would read differently, is not checked.
	pattern := textOf(parameter.Get("AllowedPattern"))
	if pattern == "" || strings.Contains(pattern, "&&") {
		return nil
	}
	if re, err := regexp.Compile(`^(?:` + pattern + `)$`); err == nil && !re.MatchString(text) {
		return errorAt(parameter.Get("AllowedPattern").Line, "parameter %s: %.100s does not match AllowedPattern, %.300s", name, shown, pattern)
	}
	return nil
}
