// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/cloudformation"
)

// rememberedValues are the inputs of a stack's last apply.
type rememberedValues struct {
	// Parameters includes those that had their default, and none with NoEcho.
	Parameters map[string]string `json:"parameters,omitempty"`
	// NoEcho names the secret parameters that were given. They must be given again.
	NoEcho []string `json:"noEcho,omitempty"`
	// Imports has no secrets.
	Imports    map[string]string `json:"imports,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
}

// ValueNote tells of an input that has changed since the last apply, or that is kept from it.
type ValueNote struct {
	// Kind is "parameter", "import" or "resource", like the flags, or "flag".
	Kind, Name string
	// Was and Is are nil for no value. For one that is kept they are equal.
	Was, Is *string
}

// completeValues adds to given what the last apply had, as `aws cloudformation deploy` does, and returns what to remember.
func completeValues(t *cloudformation.Template, given Values, last rememberedValues) (all Values, next rememberedValues, err error) {
	all = Values{Parameters: map[string]string{}, Imports: map[string]string{}, Attributes: map[string]string{}}
	next.Parameters = map[string]string{}
	maps.Copy(all.Parameters, given.Parameters)
	for _, p := range t.DeclaredParameters() {
		value, isGiven := given.Parameters[p.Name]
		old, isRemembered := last.Parameters[p.Name]
		switch {
		case isGiven:
		case slices.Contains(last.NoEcho, p.Name):
			err = errors.Join(err, t.Errorf(p.Line, "the value of %s was not stored, because of NoEcho: pass --parameter %[1]s=VALUE again", p.Name))
			continue
		case isRemembered && (p.Default == nil || *p.Default != old):
			value, all.Parameters[p.Name] = old, old
		case p.Default != nil && !p.NoEcho:
			value = *p.Default
		default:
			continue
		}
		if p.NoEcho {
			next.NoEcho = append(next.NoEcho, p.Name)
		} else {
			next.Parameters[p.Name] = value
		}
	}
	maps.Copy(all.Imports, last.Imports)
	maps.Copy(all.Imports, given.Imports)
	next.Imports = maps.Clone(all.Imports)
	maps.DeleteFunc(next.Imports, func(name, _ string) bool { return cloudformation.IsSecretImport(name) })
	for name, value := range last.Attributes {
		if id, _, _ := strings.Cut(name, "."); t.Resource(id) != nil || t.HasMacros() {
			all.Attributes[name] = value
		}
	}
	maps.Copy(all.Attributes, given.Attributes)
	next.Attributes = all.Attributes
	return all, next, err
}

// noteValues lists what has changed from last to next, and what is neither given nor the template's default.
func noteValues(t *cloudformation.Template, given Values, last, next rememberedValues) []ValueNote {
	obvious, was := maps.Clone(next.Parameters), maps.Clone(last.Parameters)
	for _, p := range t.DeclaredParameters() {
		if _, isGiven := given.Parameters[p.Name]; !isGiven && (p.Default == nil || *p.Default != next.Parameters[p.Name]) {
			delete(obvious, p.Name)
		}
		if p.NoEcho {
			delete(was, p.Name)
		}
	}
	return slices.Concat(
		noteKind("parameter", was, next.Parameters, obvious),
		noteKind("import", last.Imports, next.Imports, given.Imports),
		noteKind("resource", last.Attributes, next.Attributes, given.Attributes))
}

func noteKind(kind string, last, next, obvious map[string]string) (notes []ValueNote) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(last)), maps.Keys(next))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		note := ValueNote{Kind: kind, Name: name}
		if value, ok := last[name]; ok {
			note.Was = &value
		}
		if value, ok := next[name]; ok {
			note.Is = &value
		}
		if _, isObvious := obvious[name]; !isObvious || !note.isKept() {
			notes = append(notes, note)
		}
	}
	return notes
}

func (n ValueNote) isKept() bool { return n.Was != nil && n.Is != nil && *n.Was == *n.Is }

// String is such as `parameter Env: "prod" -> "dev"`.
func (n ValueNote) String() string {
	text := func(value *string) string {
		if value == nil {
			return "none"
		}
		return fmt.Sprintf("%.200q", *value)
	}
	if n.isKept() {
		return fmt.Sprintf("%s %s: %s, as before", n.Kind, n.Name, text(n.Is))
	}
	return fmt.Sprintf("%s %s: %s -> %s", n.Kind, n.Name, text(n.Was), text(n.Is))
}
