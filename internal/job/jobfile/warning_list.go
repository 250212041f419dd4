// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// withLocation returns a copy of f with that position, in valid UTF-8 as protobuf needs it.
func withLocation(at *volleyv1.FilePosition, f *volleyv1.Finding) *volleyv1.Finding {
	f = proto.CloneOf(f)
	f.Position = proto.CloneOf(at)
	f.Position.File = text.Valid(at.GetFile())
	f.Position.Source = text.Valid(at.GetSource())
	return f
}

// withPrefix returns a copy of f whose text begins with the place in another file that it is about.
func withPrefix(place string, f *volleyv1.Finding) *volleyv1.Finding {
	f = proto.CloneOf(f)
	f.Text = text.Clip(place+": "+f.GetText(), finding.MaxTextBytes)
	return f
}

// withoutLocations is for a job file that no user has seen.
func withoutLocations(list []*volleyv1.Finding) (copies []*volleyv1.Finding) {
	for _, f := range list {
		f = proto.CloneOf(f)
		f.Position = nil
		copies = append(copies, f)
	}
	return copies
}

// sortWarnings returns the list in the order of the file, without the repetitions that YAML aliases cause.
func sortWarnings(list []*volleyv1.Finding) []*volleyv1.Finding {
	sorted := slices.SortedStableFunc(slices.Values(list), func(a, b *volleyv1.Finding) int {
		p := a.GetPosition()
		q := b.GetPosition()
		return cmp.Or(cmp.Compare(p.GetFile(), q.GetFile()), cmp.Compare(p.GetLine(), q.GetLine()), cmp.Compare(p.GetColumn(), q.GetColumn()))
	})
	return slices.CompactFunc(sorted, func(a, b *volleyv1.Finding) bool { return proto.Equal(a, b) })
}

// finishWarnings makes the warnings of a job fit to be shown and stored.
func finishWarnings(spec *volleyv1.JobSpec, list []*volleyv1.Finding) []*volleyv1.Finding {
	list = sortWarnings(list)
	for i, f := range list {
		list[i] = withoutSecrets(spec.GetSecrets(), f)
	}
	if strings.Contains(spec.GetRun(), functionMain) { // the Python package has written the file
		return withoutLocations(list)
	}
	return list
}

// withoutSecrets returns a copy of f with $NAME in place of the value of each secret. A warning may quote a cell or a path.
func withoutSecrets(secrets []*volleyv1.Secret, f *volleyv1.Finding) *volleyv1.Finding {
	var pairs []string
	for _, s := range secrets {
		if len(s.GetValue()) >= minSecretLength {
			pairs = append(pairs, s.GetValue(), "$"+s.GetName())
		}
	}
	replacer := strings.NewReplacer(pairs...)
	f = proto.CloneOf(f)
	f.Subject = replacer.Replace(f.GetSubject())
	f.Text = replacer.Replace(f.GetText())
	f.Remedy = replacer.Replace(f.GetRemedy())
	for _, v := range f.GetValues() {
		v.Value = replacer.Replace(v.GetValue())
	}
	return f
}

// warningsOfSteps returns copies that name their step. A warning about a default of the flow occurs once for each step,
// since each has its own rules.
func warningsOfSteps(whole *Loaded) (list []*volleyv1.Finding) {
	for i, step := range whole.Steps {
		for _, f := range step.Warnings {
			f = proto.CloneOf(f)
			f.Step = whole.Spec.GetFlow().GetSteps()[i].GetName()
			list = append(list, f)
		}
	}
	return list
}
