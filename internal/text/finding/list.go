// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MaxPerKind bounds the findings of one kind in a list that is stored or shown.
	MaxPerKind = 10
	// maxExamples bounds Finding.examples.
	maxExamples = 10
)

// Key is equal for findings that tell a user the same thing.
type Key struct {
	kind, subject, text, step, file string
	line                            uint32
}

// KeyOf leaves out the step of a finding about a line, since the steps of a flow share its defaults.
func KeyOf(f *volleyv1.Finding) Key {
	if kind := KindNamed(f.GetKind()); kind != nil && kind.IsOnePerJob {
		return Key{kind: kind.Name, step: f.GetStep()}
	}
	key := Key{kind: f.GetKind(), subject: f.GetSubject(), text: f.GetText(), file: f.GetPosition().GetFile(), line: f.GetPosition().GetLine()}
	if key.line == 0 {
		key.step = f.GetStep()
	}
	return key
}

// Append adds the findings that are not nil.
func Append(list []*volleyv1.Finding, more ...*volleyv1.Finding) []*volleyv1.Finding {
	for _, f := range more {
		if f != nil {
			list = append(list, f)
		}
	}
	return list
}

// GroupByKind returns copies of the findings as users get them: each once with the sum of its tasks, the gravest first,
// those of a kind together, and at most MaxPerKind of these. Otherwise the order stays.
func GroupByKind(list []*volleyv1.Finding) (grouped []*volleyv1.Finding) {
	merged := mergeEqual(list)
	firstOfKind := map[string]int{}
	for i, f := range slices.Backward(merged) {
		firstOfKind[f.GetKind()] = i
	}
	slices.SortStableFunc(merged, func(a, b *volleyv1.Finding) int {
		return cmp.Or(severityRank(b)-severityRank(a), firstOfKind[a.GetKind()]-firstOfKind[b.GetKind()])
	})
	byKind := map[string][]*volleyv1.Finding{}
	for _, f := range merged {
		listed := byKind[f.GetKind()]
		if len(listed) == MaxPerKind {
			listed[MaxPerKind-1].Omitted += 1 + f.GetOmitted()
			continue
		}
		byKind[f.GetKind()] = append(listed, f)
		grouped = append(grouped, f)
	}
	return grouped
}

// mergeEqual returns one copy for each Key.
func mergeEqual(list []*volleyv1.Finding) (merged []*volleyv1.Finding) {
	byKey := map[Key]*volleyv1.Finding{}
	for _, f := range Append(nil, list...) {
		first := byKey[KeyOf(f)]
		if first == nil {
			first = proto.CloneOf(f)
			byKey[KeyOf(f)] = first
			merged = append(merged, first)
			continue
		}
		if severityRank(f) > severityRank(first) {
			first.Severity = f.GetSeverity()
			first.Subject = f.GetSubject()
			first.Text = f.GetText()
		}
		first.Tasks += f.GetTasks()
		examples := slices.Compact(slices.Sorted(slices.Values(slices.Concat(first.GetExamples(), f.GetExamples()))))
		first.Examples = examples[:min(len(examples), maxExamples)]
	}
	return merged
}

// severityRank is higher for graver findings.
func severityRank(f *volleyv1.Finding) int {
	return slices.Index([]string{Info, Warning, Critical, Error}, f.GetSeverity())
}

// AddToSpec stores findings with a job, whatever its rules say: decisions read those that are ignored too.
func AddToSpec(spec *volleyv1.JobSpec, more ...*volleyv1.Finding) {
	if len(more) == 0 {
		return
	}
	spec.Findings = GroupByKind(slices.Concat(spec.GetFindings(), more))
	for _, f := range spec.GetFindings() {
		if f.GetPosition() != nil {
			f.Position.Source = ""
		}
	}
}

// KindsOf returns the names of the kinds in a list, sorted.
func KindsOf(list []*volleyv1.Finding) (names []string) {
	for _, f := range list {
		names = append(names, f.GetKind())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// IsGraver reports whether a comes before b because of its severity.
func IsGraver(a, b *volleyv1.Finding) bool { return severityRank(a) > severityRank(b) }

// Unite is GroupByKind for lists that may tell of the same tasks. Of equal findings, that of the first list counts.
func Unite(lists ...[]*volleyv1.Finding) []*volleyv1.Finding {
	var united []*volleyv1.Finding
	isListed := map[Key]bool{}
	for _, list := range lists {
		for _, f := range mergeEqual(list) {
			if !isListed[KeyOf(f)] {
				isListed[KeyOf(f)] = true
				united = append(united, f)
			}
		}
	}
	return GroupByKind(united)
}
