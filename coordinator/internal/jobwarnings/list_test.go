// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The tests of package api collect warnings in a running cluster.
func TestEachStepHasItsOwnRules(t *testing.T) {
	t.Parallel()
	found := []*volleyv1.Finding{{Kind: "odd", Text: "odd", Severity: finding.Warning}}
	step := func(name string, rules *volleyv1.WarningRules) *volleyv1.FlowStep {
		return &volleyv1.FlowStep{Name: name, Spec: &volleyv1.JobSpec{Findings: found, WarningRules: rules}}
	}
	list := OfSpec(&volleyv1.JobSpec{Flow: &volleyv1.Flow{Steps: []*volleyv1.FlowStep{
		step("plain", nil), step("quiet", &volleyv1.WarningRules{Ignore: []string{"odd"}}), step("strict", &volleyv1.WarningRules{Error: []string{"all"}}),
	}}})
	warnings, _ := list.Fields()
	if len(warnings) != 2 || warnings[1].GetStep() != "plain" || list.FirstError().GetStep() != "strict" {
		t.Errorf("got %v", warnings)
	}
}

func TestSkippedRecordsAreShownOncePerStep(t *testing.T) {
	t.Parallel()
	list := NewList(nil)
	list.Add("counted", finding.RecordsSkipped.New("", "skipped 1 of 2"))
	for _, step := range []string{"counted", "other"} {
		addTaskFindings(list, step, state.TaskFindings{Current: legacy.ReadRemarks("skipped: d:1 (timeout)")})
	}
	if warnings, _ := list.Fields(); len(warnings) != 2 || warnings[1].GetStep() != "other" {
		t.Errorf("got %v", warnings)
	}
}
