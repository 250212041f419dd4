// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyErrorRulesNeedNewerCoordinators(t *testing.T) {
	t.Parallel()
	j := older{newRig(t, Options{}).core.journal, state.FormatFindings - 1}
	for rules, isRefused := range map[*volleyv1.WarningRules]bool{nil: false, {Ignore: []string{"a"}}: false, {Error: []string{"a"}}: true} {
		spec := &volleyv1.JobSpec{Findings: []*volleyv1.Finding{{Kind: "a"}}, WarningRules: rules}
		steps := []*volleyv1.FlowStep{{Spec: spec}}
		reread := &journalv1.RereadResult{Findings: spec.GetFindings()}
		for _, e := range []*journalv1.Entry{
			{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Reuse: []*journalv1.Reuse{{Reread: reread}}}}},
			{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: &volleyv1.JobSpec{Flow: &volleyv1.Flow{Steps: steps}}}}},
			{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Steps: steps}}},
		} {
			dropNewerFields(j, e)
			if err := mayWrite(j, state.FormatOf(e)); (err != nil) != isRefused || len(spec.GetFindings()) != 1 {
				t.Errorf("%v: %v; the caller's spec is %v", e, err, spec)
			}
		}
	}
}
