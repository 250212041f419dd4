// SPDX-License-Identifier: Apache-2.0

package definition

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Merge returns the defaults of parameters, with the given values in their place or in addition.
func Merge(defaults []*volleyv1.Label, given map[string]string) map[string]string {
	values := make(map[string]string, len(defaults)+len(given))
	for _, p := range defaults {
		values[p.GetKey()] = p.GetValue()
	}
	maps.Copy(values, given)
	return values
}

// List returns values as they are stored: sorted by key.
func List(values map[string]string) []*volleyv1.Label {
	var list []*volleyv1.Label
	for _, key := range slices.Sorted(maps.Keys(values)) {
		list = append(list, &volleyv1.Label{Key: key, Value: values[key]})
	}
	return list
}

// SetOrigin notes what a job was made from. With neither, it leaves no field that needs a newer journal.
func SetOrigin(spec *volleyv1.JobSpec, id string, parameters []*volleyv1.Label) {
	spec.Origin = nil
	if id != "" || len(parameters) > 0 {
		spec.Origin = &volleyv1.Origin{Definition: id, Parameters: parameters}
	}
}

// Bind replaces Ref::name in spec, and lists the values in spec.Origin. A name without a value stays as
// it is, as in AWS Batch: see CheckComplete. The error begins with the field, and a spec with JobSpec.aws and without
// `run` has none. After an error spec is partly changed.
func Bind(spec *volleyv1.JobSpec, values map[string]string) error {
	SetOrigin(spec, spec.GetOrigin().GetDefinition(), List(values))
	for _, t := range Texts(spec) {
		if !strings.Contains(*t.Value, sharding.ReferencePrefix) {
			continue
		}
		if err := t.bind(values); err != nil {
			return fmt.Errorf("%s: %w", t.Field, err)
		}
	}
	return nil
}

// CheckKnown returns an error if a given parameter is neither among the defaults nor used.
func CheckKnown(spec *volleyv1.JobSpec, defaults []*volleyv1.Label, given map[string]string) error {
	known := Merge(defaults, nil)
	for _, name := range Used(spec, Merge(defaults, given)) {
		known[name] = ""
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if _, ok := known[name]; ok {
			continue
		}
		if len(known) == 0 {
			return fmt.Errorf("there is no parameter %q: the job has none, since it uses no Ref::NAME; to try several values, write `volley sweep %[1]s=A,B -- COMMAND`", name)
		}
		return fmt.Errorf("there is no parameter %q: the parameters are %s", name, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
	}
	return nil
}

// CheckComplete returns an error if spec uses a parameter that has no value.
func CheckComplete(spec *volleyv1.JobSpec, values map[string]string) error {
	switch missing := Missing(spec, values); len(missing) {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("the parameter %s has no value: add --param %[1]s=VALUE", missing[0])
	default:
		return fmt.Errorf("the parameters %s have no value: add --param NAME=VALUE for each", strings.Join(missing, ", "))
	}
}

// Missing returns the sorted names that spec uses and that have no value.
func Missing(spec *volleyv1.JobSpec, values map[string]string) []string {
	return slices.DeleteFunc(Used(spec, values), func(name string) bool { _, ok := values[name]; return ok })
}

// Used returns the sorted names that spec refers to. The keys of values decide where a name ends, see
// sharding.References.
func Used(spec *volleyv1.JobSpec, values map[string]string) []string {
	var names []string
	for _, t := range Texts(spec) {
		for _, r := range sharding.References(*t.Value, values) {
			// Without a value it is part of that language, as Ref::Util is of Perl.
			if _, hasValue := values[r.Name]; hasValue || t.Kind != ForeignScript {
				names = append(names, r.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// TextKind says how a value has to be inserted into a Text.
type TextKind uint8

// The kinds of texts.
const (
	PlainText TextKind = iota
	Template
	ShellScript
	// ForeignScript is a `run` text for another program than a shell.
	ForeignScript
)

// Text is a string of a spec that may refer to parameters.
type Text struct {
	Field string
	Value *string
	Kind  TextKind
}

func (t Text) bind(values map[string]string) (err error) {
	switch t.Kind {
	case PlainText:
		*t.Value = sharding.BindText(*t.Value, values)
	case Template, ShellScript:
		*t.Value, err = sharding.BindTemplate(*t.Value, t.Kind == ShellScript, values)
	case ForeignScript:
		for _, r := range sharding.References(*t.Value, values) {
			if _, ok := values[r.Name]; ok {
				return fmt.Errorf("%s cannot be quoted in a script that is not for sh: give it to a variable in `env`, and read that", (*t.Value)[r.From:r.To])
			}
		}
	}
	return err
}

// Texts returns the commands, scripts, variables and outputs of a job and of its node groups.
func Texts(spec *volleyv1.JobSpec) (texts []Text) {
	addProgram := func(prefix string, command []string, run *string, env []*volleyv1.EnvVar) {
		words := Template
		if spec.GetAws() != nil {
			words, env = PlainText, nil
		}
		for i := range command {
			texts = append(texts, Text{prefix + "command[" + strconv.Itoa(i) + "]", &command[i], words})
		}
		if script, _ := sharding.ScriptOf(*run); script.Shell { // the coordinator refuses a bad #! line
			texts = append(texts, Text{prefix + "run", run, ShellScript})
		} else {
			texts = append(texts, Text{prefix + "run", run, ForeignScript})
		}
		for _, v := range env {
			texts = append(texts, Text{prefix + "env." + v.GetName(), &v.Value, Template})
		}
	}
	addProgram("", spec.GetCommand(), &spec.Run, spec.GetEnv())
	for i, g := range spec.GetMultiNode().GetGroups() {
		addProgram(sharding.GroupField(i), g.GetCommand(), &g.Run, g.GetEnv())
	}
	if c := spec.GetCheckpoint(); len(c.GetResumeArgs()) > 0 {
		texts = append(texts, Text{"checkpoint.resumeIf", &c.ResumeIf, Template})
		for i := range c.GetResumeArgs() {
			texts = append(texts, Text{"checkpoint.resumeArgs[" + strconv.Itoa(i) + "]", &c.ResumeArgs[i], Template})
		}
	}
	if o := spec.GetOutputs(); o != nil {
		texts = append(texts, Text{"outputs.to", &o.To, Template})
		for i := range o.GetFiles() {
			texts = append(texts, Text{"outputs.files[" + strconv.Itoa(i) + "]", &o.Files[i], Template})
		}
	}
	return texts
}
