// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarningRulesAreChecked(t *testing.T) {
	t.Parallel()
	for want, rules := range map[string]*volleyv1.WarningRules{
		"<nil>":        {Ignore: []string{"of-a-later-version"}, Error: []string{"all"}},
		"is no name":   {Warn: []string{"a\nb"}},
		"named twice":  {Ignore: []string{"a"}, Error: []string{"a"}},
		"at most 1000": {Warn: make([]string, 1001)},
	} {
		if err := checkWarnings(&volleyv1.JobSpec{WarningRules: rules}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestFindingsAreBoundedAndNeverRefused(t *testing.T) {
	t.Parallel()
	step := &volleyv1.JobSpec{Findings: []*volleyv1.Finding{
		{Kind: "quoted", Severity: finding.Error, Position: &volleyv1.FilePosition{Source: "token: 123"}},
		{Kind: "No Name"},
		{Kind: "huge", Text: strings.Repeat("x", 2*maxFindingsBytes)},
		{Kind: "last"},
	}}
	err := checkWarnings(&volleyv1.JobSpec{Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{{Spec: step}, {}}}})
	if kinds := fmt.Sprint(finding.KindsOf(step.GetFindings())); err != nil || kinds != "[huge last quoted]" || proto.Size(step) > 1000 {
		t.Errorf("%s in %d bytes: %v", kinds, proto.Size(step), err)
	}
	if f := step.GetFindings()[0]; finding.IsError(f) || f.GetPosition().GetSource() != "" {
		t.Errorf("stored %v", f)
	}
}
