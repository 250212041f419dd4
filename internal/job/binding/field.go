// SPDX-License-Identifier: Apache-2.0

package binding

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/definition"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxValueBytes is what fits into one argument or variable of a program.
const maxValueBytes = 96 << 10

// field is a text of a spec with its late placeholders.
type field struct {
	definition.Text
	placeholders []Placeholder
	// param is the value of a sweep's parameter that the text is, or nil.
	param *volleyv1.Value
}

// fieldsOf returns the texts that have late names. Those of the kind PlainText are the same for all tasks.
func fieldsOf(spec *volleyv1.JobSpec, steps []string) (fields []field) {
	if spec == nil || spec.GetAws() != nil { // its braces stand for themselves
		return nil
	}
	isOwn := func(p Placeholder) bool { return hasParam(spec, p.Name) }
	for _, t := range definition.Texts(spec) {
		if t.Kind != definition.ForeignScript {
			fields = append(fields, field{Text: t, placeholders: slices.DeleteFunc(Placeholders(*t.Value, steps), isOwn)})
		}
	}
	addPlain := func(name string, text *string, param *volleyv1.Value) {
		if strings.Contains(*text, "{") {
			fields = append(fields, field{definition.Text{Field: name, Value: text}, Placeholders(*text, steps), param})
		}
	}
	addParams := func(name string, values []*volleyv1.Value) {
		for _, v := range values {
			if s, ok := v.GetKind().(*volleyv1.Value_StringValue); ok && !v.GetJson() {
				addPlain(name, &s.StringValue, v)
			}
		}
	}
	if m := spec.GetSpace().GetMap(); m != nil {
		addPlain("map.over", &m.Over, nil)
	}
	if table := spec.GetResults(); table != nil {
		addPlain("results.to", &table.To, nil)
	}
	for _, in := range spec.GetJobInputs().GetSources() {
		addPlain("inputs", &in.To, nil)
		for i := range in.GetFiles() {
			addPlain("inputs", &in.Files[i], nil)
		}
	}
	sweep := spec.GetSpace().GetSweep()
	for _, p := range sweep.GetParams() {
		addParams("sweep.params."+sharding.WrittenName(p), p.GetChoices().GetValues())
	}
	if sweep.GetSampler() == volleyv1.Sampler_SAMPLER_LIST { // the cells of a file are data
		addParams("sweep.points", sweep.GetTable().GetCells())
	}
	addParams("sweep.startWith", sweep.GetStartPoints().GetCells())
	return slices.DeleteFunc(fields, func(f field) bool { return len(f.placeholders) == 0 })
}

// hasParam reports whether the templates of a job get a parameter or column of this name.
func hasParam(spec *volleyv1.JobSpec, name string) bool {
	if m := spec.GetSpace().GetMap(); m != nil {
		aliases, _ := sharding.ColumnAliases(m.GetData().GetColumns()) // without them no column can be used
		return !m.GetServe() && !sharding.HasManyRecords(m.GetShard()) && slices.Contains(aliases, name)
	}
	sweep := spec.GetSpace().GetSweep()
	return slices.Contains(sweep.GetTable().GetColumns(), name) || slices.ContainsFunc(sweep.GetParams(), func(p *volleyv1.Param) bool { return p.GetName() == name })
}

// bind replaces the placeholders. The error begins with the field.
func (f field) bind(values map[string]string) error {
	text, err := f.boundText(values)
	if err == nil && f.isPath() && countParents(text) > countParents(*f.Value) {
		err = fmt.Errorf("a value would lead out of its folder: %.200q", text)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Field, err)
	}
	*f.Value = text
	return nil
}

// boundText gives each late placeholder of a template an ordinary name, under which package sharding inserts its value.
func (f field) boundText(values map[string]string) (string, error) {
	text, prefix, isPlain := *f.Value, "late_", f.Kind == definition.PlainText
	for strings.Contains(text, prefix) {
		prefix += prefix
	}
	byAlias, aliasesAndNames := map[string]string{}, []string(nil)
	for i, p := range slices.Backward(f.placeholders) {
		if !p.IsValue() {
			if isPlain || !p.isTemplateSyntax() {
				text = p.replaceIn(text, p.contentIn(text), p.pairs/2)
			}
			continue
		}
		value, err := p.formatValue(values)
		if err != nil {
			return "", err
		}
		if why := f.whyUnfit(p, value); why != "" {
			return "", fmt.Errorf("the value of {%s}, %.60q, %s", p.Name, value, why)
		}
		if isPlain {
			text = p.replaceIn(text, value, p.pairs/2)
			continue
		}
		alias := prefix + strconv.Itoa(i)
		text, byAlias[alias], aliasesAndNames = p.replaceIn(text, alias, p.pairs), value, append(aliasesAndNames, alias, p.Name)
	}
	if isPlain {
		return text, nil
	}
	text, err := sharding.BindPlaceholders(text, f.Kind == definition.ShellScript, byAlias)
	if e, ok := errors.AsType[*sharding.Error](err); ok {
		return "", errors.New(strings.NewReplacer(aliasesAndNames...).Replace(e.Msg))
	}
	return text, err
}

func (f field) isPath() bool {
	return f.Kind == definition.PlainText && f.param == nil || strings.HasPrefix(f.Field, "outputs.")
}

// whyUnfit says why a value cannot stand in this field; "": it can.
func (f field) whyUnfit(p Placeholder, value string) string {
	isDestination := f.Field == "outputs.to" || f.Field == "results.to"
	switch {
	case len(value) > maxValueBytes:
		return fmt.Sprintf("has %d bytes, at most %d are allowed: hand it on in a file", len(value), maxValueBytes)
	case strings.Contains(value, "\x00"):
		return "has a NUL byte, which cannot be passed to a program"
	case !f.isPath():
	case value == "":
		return "cannot be part of a path"
	case !isDestination && strings.ContainsAny(value, `*?[{}\`):
		return "would be taken for a pattern"
	case p.From == 0 && f.Field != "map.over" && (value[0] == '/' || strings.Contains(value, "://")):
		return "would lead out of the job's folder"
	}
	return ""
}

// countParents counts the elements ".." of a path.
func countParents(path string) int {
	return strings.Count("/"+strings.ReplaceAll(path, "/", "//")+"/", "/../")
}

// wholeName returns the late name that the field consists of, or "".
func (f field) wholeName() string {
	if name := f.placeholders[0].Name; *f.Value == "{"+name+"}" {
		return name
	}
	return ""
}
