// SPDX-License-Identifier: Apache-2.0

package script

import (
	"cmp"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Finding has the fields of Python's volley.Finding.
type Finding struct {
	Kind     string            `json:"kind"`
	Subject  string            `json:"subject"`
	Values   map[string]string `json:"values"`
	Text     string            `json:"text"`
	Remedy   string            `json:"remedy"`
	Severity string            `json:"severity"`
	Step     string            `json:"step"`
	Tasks    uint64            `json:"tasks"`
	Position string            `json:"position"`
	Message  string            `json:"message"`
}

// EncodeFindings returns findings for the script. The list is never nil.
func EncodeFindings(list []*volleyv1.Finding) []Finding {
	encoded := []Finding{}
	for _, f := range list {
		values := map[string]string{}
		for _, v := range f.GetValues() {
			values[v.GetName()] = v.GetValue()
		}
		encoded = append(encoded, Finding{
			Kind: f.GetKind(), Subject: f.GetSubject(), Values: values, Text: f.GetText(), Remedy: f.GetRemedy(), Severity: f.GetSeverity(),
			Step: f.GetStep(), Tasks: f.GetTasks(), Position: finding.FileAndLine(f), Message: terminal.Format(f, render.Style{}),
		})
	}
	return encoded
}

// DecodeFindings returns the package's own findings with the severities of the table, to which a job's rules then apply.
func DecodeFindings(list []Finding) (decoded []*volleyv1.Finding) {
	for _, f := range list {
		var values []string
		for _, name := range slices.Sorted(maps.Keys(f.Values)) {
			values = append(values, name, f.Values[name])
		}
		kind := cmp.Or(finding.KindNamed(f.Kind), finding.Unnamed)
		decoded = append(decoded, kind.NewWithRemedy(f.Subject, f.Text, f.Remedy, values...))
	}
	return decoded
}
