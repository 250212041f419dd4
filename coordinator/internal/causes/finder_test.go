// SPDX-License-Identifier: Apache-2.0

package causes

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/failure"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The tests of package api find causes in a running cluster.
func TestWhatIsCounted(t *testing.T) {
	t.Parallel()
	two := &volleyv1.Counts{Failed: 2}
	records := &volleyv1.RecordCounts{Total: 50, Failed: 7}
	for name, tt := range map[string]struct {
		job          *volleyv1.Job
		record, want string
	}{
		"single job":      {job: &volleyv1.Job{Size: 1, Counts: &volleyv1.Counts{Failed: 1}}},
		"ranks":           {job: &volleyv1.Job{Size: 5, Counts: two, MultiNode: true}},
		"array":           {job: &volleyv1.Job{Size: 5, Counts: two}, want: "2 of 5 tasks"},
		"whole shards":    {job: &volleyv1.Job{Size: 5, Counts: two, Records: records}, want: "2 of 5 tasks"},
		"records":         {job: &volleyv1.Job{Size: 5, Counts: two, Records: records}, record: "d.csv:4", want: "7 of 50 records"},
		"skipped records": {job: &volleyv1.Job{Size: 5, Records: records}, want: "7 of 50 records"},
	} {
		c := &volleyv1.Cause{ExampleRecord: tt.record}
		addCounts(c, tt.job)
		if got := failure.CauseLine(c); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
