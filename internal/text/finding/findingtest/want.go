// SPDX-License-Identifier: Apache-2.0

package findingtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var placeholderRE = regexp.MustCompile(`<([a-z_]+)>`)

// WantKind returns the first finding of that kind, and ends the test if there is none. It also checks that the finding has
// every value that the kind's remedies name.
func WantKind(tb testing.TB, kind *finding.Kind, list ...*volleyv1.Finding) *volleyv1.Finding {
	tb.Helper()
	i := slices.IndexFunc(list, kind.Is)
	if i < 0 {
		tb.Fatalf("want a finding of the kind %s, got %v", kind.Name, list)
	}
	for _, match := range placeholderRE.FindAllStringSubmatch(kind.Remedy+kind.CommandRemedy+kind.PythonRemedy+kind.FunctionRemedy+kind.BatchesRemedy, -1) {
		isGiven := slices.ContainsFunc(list[i].GetValues(), func(v *volleyv1.FindingValue) bool { return v.GetName() == match[1] })
		if !isGiven && match[1] != "subject" {
			tb.Errorf("a remedy of %s names %s, which %v lacks", kind.Name, match[0], list[i])
		}
	}
	return list[i]
}

// Lines returns the sentence of each finding, one in a line.
func Lines(list ...*volleyv1.Finding) string { return strings.Join(finding.Sentences(list), "\n") }
