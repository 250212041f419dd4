// SPDX-License-Identifier: Apache-2.0

package binding

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/definition"
	"github.com/volley-batch/volley/internal/job/inputtree"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Names returns the late names that a spec uses, sorted: "day" for any date or time, and STEP.KEY for these steps.
func Names(spec *volleyv1.JobSpec, steps ...string) (names []string) {
	for _, f := range fieldsOf(spec, steps) {
		for _, p := range f.placeholders {
			if p.IsValue() && p.isDate {
				names = append(names, Day)
			} else if p.IsValue() {
				names = append(names, p.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// DayValues returns values for Bind that have only the day, YYYY-MM-DD.
func DayValues(day string) map[string]*volleyv1.Value {
	return map[string]*volleyv1.Value{Day: {Kind: &volleyv1.Value_StringValue{StringValue: day}}}
}

// Bind returns a copy of spec with values in place of its late placeholders, and with the day as VOLLEY_DAY. A flow
// only gets its day. steps are the names of all steps. The error begins with the field.
func Bind(spec *volleyv1.JobSpec, values map[string]*volleyv1.Value, steps ...string) (*volleyv1.JobSpec, error) {
	stored := spec
	spec = inputtree.Clone(spec)
	day := values[Day].GetStringValue()
	if spec.GetFlow() != nil {
		spec.Flow.Day = day
		return spec, nil
	}
	texts := make(map[string]string, len(values))
	for name, v := range values {
		texts[name] = sharding.ValueOf(v).String()
	}
	records := spec.GetDeferred().GetRecords()
	lacksColumns := records != nil && spec.GetSpace().GetMap().GetData() == nil
	var stepsLeft []string
	for _, f := range fieldsOf(spec, steps) {
		if lacksColumns && f.Kind != definition.PlainText {
			for _, p := range f.placeholders {
				step, _, _ := strings.Cut(p.Name, ".")
				stepsLeft = append(stepsLeft, step)
			}
		} else if whole := values[f.wholeName()]; f.param != nil && whole != nil { // a number stays one
			f.param.Reset()
			proto.Merge(f.param, whole)
		} else if err := f.bind(texts); err != nil {
			return nil, err
		}
	}
	if len(stepsLeft) > 0 {
		isUnused := func(step string) bool { return !slices.Contains(stepsLeft, step) }
		records.Late = &volleyv1.LateValues{Steps: slices.DeleteFunc(slices.Clone(steps), isUnused), Values: definition.List(texts)}
	}
	if day != "" {
		spec.Env = append(spec.Env, &volleyv1.EnvVar{Name: sharding.DayVariable, Value: day})
	}
	spec.HasFormats = sharding.HasFormats(spec) // also for one that a value has, and that is escaped now
	noteDayInOver(spec, stored, day)
	return spec, expandLists(spec, stored)
}

// BindRest does in place what Bind has left until a deferred map has its columns.
func BindRest(spec *volleyv1.JobSpec) error {
	late := spec.GetDeferred().GetRecords().GetLate()
	if late == nil {
		return nil
	}
	texts := definition.Merge(late.GetValues(), nil)
	for _, f := range fieldsOf(spec, late.GetSteps()) {
		if f.Kind == definition.PlainText {
			continue
		}
		if err := f.bind(texts); err != nil {
			return err
		}
	}
	spec.Deferred.Records.Late = nil
	return nil
}

// BindSamples is Bind and BindRest with values that fit everywhere, so that a spec can be checked before it is stored.
func BindSamples(spec *volleyv1.JobSpec, steps ...string) (*volleyv1.JobSpec, error) {
	values, err := sampleDates(spec, steps)
	if err != nil {
		return nil, err
	}
	for i, name := range Names(spec, steps...) {
		if name != Day { // they differ, as the values of a parameter must
			values[name] = &volleyv1.Value{Kind: &volleyv1.Value_IntValue{IntValue: int64(7001 + i)}}
		}
	}
	if slices.ContainsFunc(spec.GetSpace().GetSweep().GetParams(), func(p *volleyv1.Param) bool { return ListName(p) != "" }) {
		spec = inputtree.Clone(spec)
		for _, p := range spec.GetSpace().GetSweep().GetParams() {
			if values[ListName(p)] != nil {
				p.GetChoices().Each = false // the sample stands for one item
			}
		}
	}
	spec, err = Bind(spec, values, steps...)
	if err != nil {
		return nil, err
	}
	return spec, BindRest(spec)
}
