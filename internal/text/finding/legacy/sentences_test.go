// SPDX-License-Identifier: Apache-2.0

package legacy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// outline is, for example, "unnamed*2 gpu-unused" for findings about two tasks and about the job.
func outline(list []*volleyv1.Finding) string {
	var names []string
	for _, f := range list {
		names = append(names, strings.TrimSuffix(fmt.Sprint(f.GetKind(), "*", f.GetTasks()), "*0"))
	}
	return strings.Join(names, " ")
}

func TestReadRemarks(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]string{
		"": "",
		"a value is left out; write it to a file":                                                                    "unnamed",
		"odd; unused GPU: idle; strange":                                                                             "unnamed gpu-unused unnamed",
		"input a has changed since it was submitted: the next run repeats this task":                                 "input-changed",
		"1 of 4 records skipped: d.csv:7 (bad; unused GPU: quoted); the warm program was started again: exit code 1": "records-skipped program-restarted",
		"DiskLimitExceeded: 2 GB; failed: a (b)":                                                                     "unnamed records-failed",
		"metric.pattern: its change is not applied: no log; metric.pattern: no number":                               "metric-change-not-applied metric-pattern-failed",
		"the outputs lack files that other ranks than the main one wrote; the outputs lack a.tmp":                    "rank-outputs-missing node-outputs-missing",
	} {
		found := ReadRemarks(reason)
		if got := outline(found); got != want || strings.Join(finding.Sentences(found), "; ") != reason {
			t.Errorf("%q: %v, want %s", reason, found, want)
		}
		if got := KeepRemarks(reason, func(*volleyv1.Finding) bool { return true }); got != reason {
			t.Errorf("%q has become %q", reason, got)
		}
	}
}

func TestValuesOfSentences(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ sentence, name, want string }{
		{"the warm program was started again: it failed record after record, so those are tried in a new process", "repeats_records", "true"},
		{"d counts as an output; if tasks read it, add `reuse: {watch: [\"d\"]}`", "quoted_path", `"d"`},
	} {
		if got := finding.Value(ReadSentence(tt.sentence), tt.name); got != tt.want {
			t.Errorf("%s: %s is %q", tt.sentence, tt.name, got)
		}
	}
}

func TestSpecOfSeveralVersions(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{
		Findings: []*volleyv1.Finding{{Kind: "new", Text: "odd"}},
		Warnings: []string{"line 3: odd; mend it", "files are left out, since the job would have more than 9"},
	}
	if got := outline(ReadSpec(spec)); got != "new files-cut-at-limit" {
		t.Errorf("got %s", got)
	}
}
