// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is the type of a value.
type Kind int

// The kinds of values.
const (
	// None is null, or AWS::NoValue. Evaluation removes it from lists and maps.
	None Kind = iota
	Scalar
	List
	Map
	// Unknown is the result of a function that lacks an input.
	Unknown
)

func (k Kind) String() string {
	return [...]string{"nothing", "a single value", "a list", "a mapping", "an unknown value"}[k]
}

// Value is a part of a template, before or after evaluation. Values may be shared, and must not be written to.
type Value struct {
	Kind Kind
	// Line counts from 1.
	Line int
	Text string
	// Secret is set for a text that was made of a parameter with NoEcho, or of a reference to a secret.
	Secret bool
	// bare is set for a number or a boolean that the template has without quotes.
	bare    bool
	Items   []*Value
	Members []Member
	Missing []Missing
}

// Member is an entry of a map. The members of a map are in the order of the file.
type Member struct {
	Key string
	// Line is that of the key.
	Line  int
	Value *Value
}

// Get returns a member of a map, or nil. v may be nil.
func (v *Value) Get(key string) *Value {
	if v != nil {
		for _, m := range v.Members {
			if m.Key == key {
				return m.Value
			}
		}
	}
	return nil
}

// Hidden stands for a secret, as in CloudFormation.
const Hidden = "****"

// ShownText returns the text, or [Hidden] for a secret.
func (v *Value) ShownText() string {
	if v.Secret {
		return Hidden
	}
	return v.Text
}

// hasSecret reports whether there is a secret anywhere in an evaluated value.
func (v *Value) hasSecret() bool {
	return v.Secret || slices.ContainsFunc(v.Items, (*Value).hasSecret) || slices.ContainsFunc(v.Members, func(m Member) bool { return m.Value.hasSecret() })
}

// secretIf marks a text, or the texts of a list, that a function has just made. An empty one tells nothing.
func (v *Value) secretIf(secret bool) *Value {
	v.Secret = secret && v.Text != ""
	for _, item := range v.Items {
		item.secretIf(secret)
	}
	return v
}

// ToJSONString is Fn::ToJsonString of an evaluated value.
func (v *Value) ToJSONString() (*Value, error) { return evalToJSONString(v.Line, v) }

// AllMissing returns what is missing anywhere in an evaluated value.
func (v *Value) AllMissing() []Missing {
	all := append([]Missing(nil), v.Missing...)
	for _, item := range v.Items {
		all = append(all, item.AllMissing()...)
	}
	for _, m := range v.Members {
		all = append(all, m.Value.AllMissing()...)
	}
	return all
}

// Source is where a missing value would come from.
type Source int

// The first three sources are the maps of [Inputs].
const (
	FromParameter Source = iota
	FromImport
	FromAttribute
	// FromAWS is a function that only AWS can evaluate, such as Fn::GetAZs.
	FromAWS
)

// Missing is an input that a function lacks.
type Missing struct {
	Source Source
	// Name is its key in the map of Inputs, or the name of the function.
	Name string
	// Line is where it is used.
	Line int
}

// Error is a mistake in a template or in its inputs.
type Error struct {
	File string
	// Line is 0 if the whole file is meant.
	Line    int
	Message string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.File + ": " + e.Message
	}
	return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Message)
}

// errorAt returns an error that still lacks its file.
func errorAt(line int, format string, args ...any) error {
	return &Error{Line: line, Message: fmt.Sprintf(format, args...)}
}

func newScalar(line int, text string) *Value { return &Value{Kind: Scalar, Line: line, Text: text} }

func newUnknown(line int, source Source, name string) *Value {
	return &Value{Kind: Unknown, Line: line, Missing: []Missing{{source, name, line}}}
}

// functionCallOf returns the name and argument of the function that v calls, or "" if it is plain data.
func functionCallOf(v *Value) (name string, argument *Value) {
	if len(v.Members) == 1 {
		if m := v.Members[0]; m.Key == "Ref" || strings.HasPrefix(m.Key, "Fn::") {
			return m.Key, m.Value
		}
	}
	return "", nil
}

// yamlBoolean returns "true" or "false" for the booleans of YAML 1.1, which CloudFormation reads, and other text as it is.
func yamlBoolean(text string) string {
	switch text {
	case "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON":
		return "true"
	case "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF":
		return "false"
	}
	return text
}
