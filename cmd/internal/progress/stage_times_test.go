// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStageTimesNameWhatToRaise(t *testing.T) {
	t.Parallel()
	for part, times := range map[string]*volleyv1.StageTimes{
		"time: reading 75%, preparing 0%, model 25%, writing 0%": {ReadingUs: 3e6, ModelUs: 1e6},
		"preparing: raise `threads` and `cpu`":                   {ReadingUs: 2e6, PreparingUs: 3e6, ModelUs: 5e6},
		"smaller columns, or raise `cpu`":                        {WritingUs: 3e6, ModelUs: 5e6},
		"if there are more GPUs or cores":                        {PreparingUs: 1e5, ModelUs: 5e6},
	} {
		job := &volleyv1.Job{StageTimes: times, Records: &volleyv1.RecordCounts{Done: 1000}}
		if got := strings.Join(StageTimeLines(job), "\n"); !strings.Contains(got, part) {
			t.Errorf("%v: %q, want it to have %q", times, got, part)
		}
	}
}

func TestTinyJobsShowNoTimes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		records, modelUS uint64
		isShown          bool
	}{
		"without times":    {1000, 0, false},
		"over at once":     {1000, 5e5, false},
		"a trial":          {12, 4e6, false},
		"few slow records": {12, 600e6, true},
		"many records":     {1000, 2e6, true},
	} {
		job := &volleyv1.Job{StageTimes: &volleyv1.StageTimes{ModelUs: tt.modelUS}, Records: &volleyv1.RecordCounts{Done: tt.records, Reused: 1e6}}
		if got := StageTimeLines(job); (got != nil) != tt.isShown {
			t.Errorf("%s: %q", name, got)
		}
	}
}
