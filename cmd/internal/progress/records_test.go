// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSummaryOfShardsThatFailedWhole(t *testing.T) {
	t.Parallel()
	r := Report{
		Noun: "shard", FailedRecords: []*volleyv1.Child{{RecordName: new("d.csv:7")}},
		Job: &volleyv1.Job{Id: "1", Size: 6, Counts: &volleyv1.Counts{Succeeded: 1, Failed: 5}, Records: &volleyv1.RecordCounts{Total: 6, Failed: 1}},
		Remarks: []*volleyv1.FailureGroup{
			{Count: 1, Reason: "1 of 3 records skipped: d.csv:7 (repeated)"},
			{Count: 1, Reason: "skipped: d.csv:8 (why); results.json is not JSON"},
		},
	}
	var b strings.Builder
	if err := Summary(&b, r); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{"6 records: 0 done, 1 failed, 5 not done\n": true, "repeated": false, "results.json is not JSON": true} {
		if strings.Contains(b.String(), text) != want {
			t.Errorf("has %q: want %t\n%s", text, want, &b)
		}
	}
}

// TestRecordsOfInterruptedProcess: with `target`, records are done whose tasks have failed with their process.
func TestRecordsOfInterruptedProcess(t *testing.T) {
	t.Parallel()
	for want, j := range map[string]*volleyv1.Job{
		"9 records: 7 done, 2 not done": {StoppedAt: 1, Counts: &volleyv1.Counts{Succeeded: 4, Failed: 5}, Records: &volleyv1.RecordCounts{Done: 7}},
		"9 records: 9 done (7 before)":  {StoppedAt: 1, Counts: &volleyv1.Counts{Succeeded: 9, Skipped: 4}, Records: &volleyv1.RecordCounts{Reused: 7, Done: 2}},
		"":                              {Counts: &volleyv1.Counts{Succeeded: 4, Running: 1}, Records: &volleyv1.RecordCounts{Done: 5}},
	} {
		j.Size, j.Records.Total = 9, 9
		if got := RecordsText(Report{Job: j, Noun: "record"}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestRemarksLeaveOutSkippedRecords: a reused shard still names a record that has run again since.
func TestRemarksLeaveOutSkippedRecords(t *testing.T) {
	t.Parallel()
	const others = "  warning: 3 tasks: a value is left out\n  warning: 2 tasks: " + why.Restarted + "exit code 9\n"
	r := Report{All: true, Remarks: []*volleyv1.FailureGroup{
		{Count: 2, Reason: why.Restarted + "exit code 9"},
		{Count: 1, Reason: "1 of 4 records skipped: d (final).csv:7 (no len()); " + why.Restarted + "exit code 1"},
		{Count: 1, Reason: "skipped: d.csv:7 (in f(x); giving up)"},
		{Count: 1, Reason: "skipped: d.csv:8 (bad shape (3, …); a value is left out"},
		{Count: 1, Reason: "5 of 9 records skipped: d.csv:9 (why) and 4 more; a value is left out"},
		{Count: 1, Reason: "a value is left out"},
	}}
	remarks := func(failed uint64, named ...*volleyv1.Child) string {
		t.Helper()
		r.Job, r.FailedRecords = &volleyv1.Job{Records: &volleyv1.RecordCounts{Failed: failed}}, named
		var b strings.Builder
		if err := Remarks(&b, r); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	if got := remarks(0); got != others {
		t.Errorf("all records are done:\n%s", got)
	}
	if got := remarks(1, &volleyv1.Child{}); got != others {
		t.Errorf("the skipped records are listed:\n%s", got)
	}
	if got := remarks(1); !strings.Contains(got, "d.csv:8") {
		t.Errorf("the skipped records could not be listed:\n%s", got)
	}
}
