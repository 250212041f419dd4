// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding/legacy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCurrentPartOfRemark(t *testing.T) {
	t.Parallel()
	const crash = "the warm program was started again: killed by SIGKILL"
	const skipped = "skipped: d.csv:7 (bad)"
	repaired := remarkRules{endings: map[string]bool{"exit code 1": true}}
	failing := remarkRules{endings: repaired.endings, hasFailedRecords: true}
	for name, tt := range map[string]struct {
		rules          remarkRules
		isOfEarlierRun bool
		remark, want   string
	}{
		"crash without a failure":      {remark: crash, want: crash},
		"crash of an earlier run":      {isOfEarlierRun: true, remark: "a value is left out; " + crash, want: "a value is left out"},
		"restart for a failed record":  {rules: failing, remark: "the warm program was started again: exit code 1"},
		"crash beside a failure":       {rules: failing, remark: crash, want: crash},
		"restart before a rerun":       {rules: repaired, remark: crash},
		"record that is still skipped": {rules: failing, remark: skipped, want: skipped},
		"GPUs of an earlier run":       {isOfEarlierRun: true, remark: "unused GPU: idle"},
		"record that is done since":    {remark: skipped},
	} {
		isCurrent := func(f *volleyv1.Finding) bool { return tt.rules.isCurrent(f, tt.isOfEarlierRun) }
		if got := legacy.KeepRemarks(tt.remark, isCurrent); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
