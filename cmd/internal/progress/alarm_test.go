// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestAlarmAdvisesCancellingOnlyIfLittleIsReused(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		reused      uint64
		wantsCancel bool
	}{
		"the first run":              {0, true},
		"after a trial with a few":   {10, true},
		"the bad records once again": {991, false},
	} {
		job := &volleyv1.Job{Id: "2", Size: 4, Records: &volleyv1.RecordCounts{Total: 1000, Reused: tt.reused, Failed: 9, HasRows: true}}
		alarm := Alarm(Report{Job: job, FailedRecords: []*volleyv1.Child{{StatusReason: "cut off"}}})
		got := finding.Sentence(findingtest.WantKind(t, finding.FirstTasksFailed, alarm))
		if !strings.Contains(got, "failed: cut off") || strings.Contains(got, "volley cancel") != tt.wantsCancel {
			t.Errorf("%s: %q", name, got)
		}
	}
}
