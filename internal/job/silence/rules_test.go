// SPDX-License-Identifier: Apache-2.0

package silence

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestUnusualSilence(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name                         string
		signs                        uint64
		pause, meanTask, limit, want int64 // seconds
	}{
		{"quick steps", 9, 1, 0, 0, 30},
		{"slow epochs", 9, 600, 0, 0, 1800},
		{"a start", 0, 0, 0, 0, 300},
		{"a banner sets no pace", 2, 1, 0, 0, 300},
		{"quiet like the other tasks", 0, 0, 3600, 0, 10800},
		{"its own pace wins", 9, 1, 3600, 0, 30},
		{"a warning precedes the end", 9, 600, 0, 100, 50},
	} {
		clock := &volleyv1.TaskSilence{Signs: c.signs, LongestPauseMs: c.pause * 1000}
		if got := UnusualFromMS(clock, c.meanTask*1000, c.limit*1000); got != c.want*1000 {
			t.Errorf("%s: from %d ms, want %d s", c.name, got, c.want)
		}
	}
}

func TestWarning(t *testing.T) {
	t.Parallel()
	f := findingtest.WantKind(t, finding.TaskSilent, finding.OfSilence(&volleyv1.Silence{Task: "7:2", SilentMs: 9000}))
	if f.GetSubject() != "7:2" || finding.OfSilence(nil) != nil {
		t.Errorf("got %v", f)
	}
}
