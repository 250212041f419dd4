// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStageTimesNameWhatToRaise(t *testing.T) {
	t.Parallel()
	for ending, times := range map[string]*volleyv1.StageTimes{
		"time: reading 75%, preparing 0%, model 25%, writing 0%": {ReadingUs: 300, ModelUs: 100},
		"preparing: raise `threads` and `cpu`":                   {ReadingUs: 2e6, PreparingUs: 3e6, ModelUs: 5e6},
		"smaller columns, or raise `cpu`":                        {WritingUs: 3e6, ModelUs: 5e6},
		"if there are more GPUs or cores":                        {PreparingUs: 1e5, ModelUs: 5e6},
	} {
		if got := strings.Join(StageTimeLines(times), "\n"); !strings.HasSuffix(got, ending) {
			t.Errorf("%v: %q, want it to end with %q", times, got, ending)
		}
	}
	if got := StageTimeLines(nil); got != nil {
		t.Errorf("without times: %q", got)
	}
}
