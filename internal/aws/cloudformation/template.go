// SPDX-License-Identifier: Apache-2.0

package cloudformation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// MaxSize is the largest template, in bytes. CloudFormation takes 1 MB, which is twice as much in UTF-16.
const MaxSize = 2 << 20

// maxResources is twice what CloudFormation takes.
const maxResources = 1000

// Template is a template as it is written.
type Template struct {
	File string
	// Resources are in the order of the file.
	Resources []*Resource

	root                   *Value
	resources              map[string]*Resource
	parameters, conditions map[string]*Value
}

// Resource is an entry of Resources.
type Resource struct {
	// ID is the logical id.
	ID string
	// Type is such as "AWS::Batch::JobQueue". For a macro in place of resources it is "Fn::ForEach" or "Fn::Transform".
	Type string
	Line int
	// Body has Properties, DependsOn, Condition and the policies, not yet evaluated.
	Body *Value
}

// Parse reads a template in YAML or JSON. file is its name in errors.
func Parse(file string, data []byte) (*Template, error) {
	t := &Template{File: file, resources: map[string]*Resource{}}
	if len(data) > MaxSize {
		return nil, t.Errorf(0, "the file is larger than %d MiB", MaxSize>>20)
	}
	var err error
	if t.root, err = parseDocument(data); err != nil {
		return nil, t.withFile(err)
	}
	if t.root.Get("Resources") == nil {
		return nil, t.Errorf(0, "this is not a CloudFormation template: it has no Resources")
	}
	for _, name := range []string{"Parameters", "Mappings", "Conditions", "Rules", "Resources", "Outputs"} {
		if v := t.root.Get(name); v != nil && v.Kind != Map && v.Kind != None {
			return nil, t.Errorf(v.Line, "%s must be a mapping, not %s", name, v.Kind)
		}
	}
	t.parameters, t.conditions = byKey(t.sectionEntries("Parameters")), byKey(t.sectionEntries("Conditions"))
	for _, m := range t.sectionEntries("Resources") {
		r := &Resource{ID: m.Key, Line: m.Line, Body: m.Value}
		switch kind := m.Value.Get("Type"); {
		case len(t.Resources) == maxResources:
			return nil, t.Errorf(m.Line, "more than %d resources", maxResources)
		case strings.HasPrefix(m.Key, "Fn::ForEach::"):
			r.Type = "Fn::ForEach"
		case m.Key == "Fn::Transform" || kind == nil && m.Value.Get("Fn::Transform") != nil:
			r.Type = "Fn::Transform"
		case kind == nil || kind.Kind != Scalar:
			return nil, t.Errorf(m.Line, "the resource %.80q has no Type", m.Key)
		case t.parameters[m.Key] != nil:
			return nil, t.Errorf(m.Line, "%.80q is the name of a parameter and of a resource", m.Key)
		default:
			r.Type = kind.Text
		}
		t.Resources, t.resources[r.ID] = append(t.Resources, r), r
	}
	return t, nil
}

// Resource returns nil if the template has none with that logical id.
func (t *Template) Resource(id string) *Resource { return t.resources[id] }

// HasMacros reports whether AWS may add resources to the template, as it does for serverless functions.
func (t *Template) HasMacros() bool { return t.root.Get("Transform") != nil }

// Errorf returns an [*Error] at a line of the template.
func (t *Template) Errorf(line int, format string, args ...any) error {
	return &Error{File: t.File, Line: line, Message: fmt.Sprintf(format, args...)}
}

func (t *Template) withFile(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.File = t.File
	}
	return err
}

func (t *Template) sectionEntries(name string) []Member {
	if v := t.root.Get(name); v != nil {
		return v.Members
	}
	return nil
}

func byKey(members []Member) map[string]*Value {
	values := make(map[string]*Value, len(members))
	for _, m := range members {
		values[m.Key] = m.Value
	}
	return values
}

// DeclaredParameter is an entry of Parameters.
type DeclaredParameter struct {
	Name string
	Line int
	// Default is nil if the parameter has no value unless one is given.
	Default *string
	// NoEcho is set if the value must be neither shown nor stored.
	NoEcho bool
}

// DeclaredParameters returns the parameters in the order of the file.
func (t *Template) DeclaredParameters() []DeclaredParameter {
	var list []DeclaredParameter
	for _, m := range t.sectionEntries("Parameters") {
		p := DeclaredParameter{Name: m.Key, Line: m.Line, NoEcho: isNoEcho(m.Value)}
		if preset := m.Value.Get("Default"); preset != nil && preset.Kind == Scalar && !isStored(m.Value) {
			p.Default = &preset.Text
		}
		list = append(list, p)
	}
	return list
}

// These are the keys that CloudFormation takes, with those of the transforms of AWS.
var (
	sectionKeys = []string{
		"AWSTemplateFormatVersion", "Conditions", "Constants", "Description", "Globals", "Hooks", "Mappings", "Metadata", "Outputs",
		"Parameters", "Resources", "Rules", "Transform",
	}
	entryKeys = map[string][]string{
		"Parameters": {
			"AllowedPattern", "AllowedValues", "ConstraintDescription", "Default", "Description", "MaxLength", "MaxValue", "MinLength",
			"MinValue", "NoEcho", "Type",
		},
		"Resources": {
			"Condition", "Connectors", "CreationPolicy", "DeletionPolicy", "DependsOn", "Description", "IgnoreGlobals", "Metadata",
			"Properties", "Type", "UpdatePolicy", "UpdateReplacePolicy", "Version",
		},
		"Rules":   {"Assertions", "RuleCondition"},
		"Outputs": {"Condition", "Description", "Export", "Value"},
	}
)

// CheckKeys refuses a section that CloudFormation does not know, and such a key of a parameter, rule, resource or output. To pass over
// a misspelt DeletionPolicy, or over a resource that is indented wrongly, would delete what is meant to stay.
func (t *Template) CheckKeys() error {
	if err := t.checkKeys("a template", t.root, sectionKeys); err != nil {
		return err
	}
	for _, section := range t.root.Members {
		known := entryKeys[section.Key]
		for _, entry := range section.Value.Members {
			if known == nil || strings.HasPrefix(entry.Key, "Fn::") {
				continue
			}
			if err := t.checkKeys(section.Key+"."+entry.Key, entry.Value, known); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Template) checkKeys(owner string, v *Value, known []string) error {
	for _, m := range v.Members {
		if !slices.Contains(known, m.Key) && !strings.HasPrefix(m.Key, "Fn::") {
			return t.Errorf(m.Line, "%.200s cannot have %.80q: check its spelling and indentation; it can have: %s", owner, m.Key, strings.Join(known, ", "))
		}
	}
	return nil
}
