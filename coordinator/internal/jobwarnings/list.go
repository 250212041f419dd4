// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/missedreads"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// List has the findings of a job and its steps, before their rules are applied.
type List struct {
	spec  *volleyv1.JobSpec
	found []*volleyv1.Finding
	// unshown only count for found_kinds.
	unshown []*volleyv1.Finding
	// reads is set by a Collector that walks all tasks.
	reads []stepReads
}

// stepReads is what the tasks of a job, or of a step, have opened.
type stepReads struct {
	step    string
	spec    *volleyv1.JobSpec
	records []*volleyv1.Reads
}

// NewList returns an empty list with the rules of a spec.
func NewList(spec *volleyv1.JobSpec) *List { return &List{spec: spec} }

// OfSpec returns what is known of a job before it runs.
func OfSpec(spec *volleyv1.JobSpec) *List {
	l := NewList(spec)
	l.Add("", legacy.FindingsOfSpec(spec)...)
	for _, step := range spec.GetFlow().GetSteps() {
		l.Add(step.GetName(), legacy.FindingsOfSpec(step.GetSpec())...)
	}
	return l
}

// Add adds the findings that are not nil. step is empty for those of the job itself.
func (l *List) Add(step string, found ...*volleyv1.Finding) {
	for _, f := range found {
		if f != nil && step != "" {
			f = proto.CloneOf(f)
			f.Step = step
		}
		l.found = finding.Append(l.found, f)
	}
}

// AddMissedReads adds the files that tasks have missed although the project has them. It looks at the user's folders, so
// it is only for a coordinator inside her own command, and not for a view.
func (l *List) AddMissedReads() {
	for _, r := range l.reads {
		l.Add(r.step, missedreads.Warnings(r.spec, reads.MergeAll(r.records))...)
	}
}

// Fields returns the values for the fields warnings and found_kinds of a response.
func (l *List) Fields() (warnings []*volleyv1.Finding, foundKinds []string) {
	if len(l.found)+len(l.unshown) == 0 {
		return nil, nil
	}
	rulesOfStep := map[string]*volleyv1.WarningRules{}
	for _, step := range l.spec.GetFlow().GetSteps() {
		rulesOfStep[step.GetName()] = step.GetSpec().GetWarningRules()
	}
	for i, f := range l.found {
		rules := cmp.Or(rulesOfStep[f.GetStep()], l.spec.GetWarningRules())
		warnings = append(warnings, finding.ApplyRules(rules, l.found[i:i+1])...)
	}
	return finding.GroupByKind(warnings), finding.KindsOf(slices.Concat(l.found, l.unshown))
}

// FirstError returns a finding that the rules make an error, or nil.
func (l *List) FirstError() *volleyv1.Finding {
	if warnings, _ := l.Fields(); len(warnings) > 0 && finding.IsError(warnings[0]) {
		return warnings[0]
	}
	return nil
}
