// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRefusalNamesEachKindOnce(t *testing.T) {
	t.Parallel()
	refusal := &WarningsError{Errors: []*volleyv1.Finding{{Kind: "b"}, {Kind: "a"}, {Kind: "b"}}}
	for language, want := range map[finding.Language]string{
		finding.JobFile: "`warnings: {a: warn, b: warn}`",
		finding.Command: "`--set warnings.a=warn --set warnings.b=warn`",
		finding.Python:  `warnings={"a": "warn", "b": "warn"}`,
	} {
		if got := refusal.HowToGoOn(language); !strings.HasSuffix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEachStepHasItsOwnRules(t *testing.T) {
	t.Parallel()
	job := mustLoadJob(t, `run: echo {args}
steps:
  lax: {sweep: {params: {amp: [true, false]}}, warnings: {false-not-passed: ignore}}
  strict: {sweep: {params: {amp: [true, false]}}, warnings: {all: error}}
`, Options{})
	if got := findingtest.WantKind(t, finding.FalseNotPassed, job.Findings...); got.GetStep() != "strict" || RefuseErrors(job.Findings) == nil {
		t.Errorf("got %v", job.Findings)
	}
	for _, step := range job.Spec.GetFlow().GetSteps() {
		findingtest.WantKind(t, finding.FalseNotPassed, step.GetSpec().GetFindings()...)
	}
}
