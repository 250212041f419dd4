// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSummaryOfShardsThatFailedWhole(t *testing.T) {
	t.Parallel()
	r := Report{
		Noun: "shard", FailedRecords: []*volleyv1.Child{{RecordName: new("d.csv:7")}},
		Job: &volleyv1.Job{Id: "1", Size: 6, Counts: &volleyv1.Counts{Succeeded: 1, Failed: 5}, Records: &volleyv1.RecordCounts{Total: 6, Failed: 1}},
	}
	var b strings.Builder
	if err := Summary(&b, r); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(b.String(), "6 records: 0 done, 1 failed, 5 not done\n") {
		t.Errorf("got\n%s", &b)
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
