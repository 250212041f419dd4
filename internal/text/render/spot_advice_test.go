// SPDX-License-Identifier: Apache-2.0

package render

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestSpotAdvice(t *testing.T) {
	t.Parallel()
	for want, a := range map[string]*volleyv1.SpotAdvice{
		"": nil,
		"checkpoint: {every: 12m} would be best: a checkpoint takes 30s, and Spot machines of this kind are reclaimed after 150m on average": {
			TakenPerHour: 0.4, Taken: 12, TaskMs: 4 * 3600_000, CheckpointMs: 30_000, EveryMs: 735_000,
		},
		"add checkpoint:, or use tasks of at most 15m: they take 60m, and Spot machines of this kind are reclaimed after 150m on average, so that 23 % of the work is repeated": {
			TakenPerHour: 0.4, Taken: 12, TaskMs: 3600_000, Repeated: 0.23, LengthMs: 871_000,
		},
	} {
		if got := SpotAdvice(a); got != want {
			t.Errorf("%v:\n%s\nwant\n%s", a, got, want)
		}
	}
}

func TestInFile(t *testing.T) {
	t.Parallel()
	for want, d := range map[string]time.Duration{
		"1s": time.Millisecond, "90s": 90 * time.Second, "12m": 735 * time.Second, "3h": 170*time.Minute + 10*time.Minute, "52h": 52 * time.Hour,
	} {
		if got := inOneUnit(d); got != want {
			t.Errorf("%v is %q, want %q", d, got, want)
		}
		if _, err := time.ParseDuration(want); err != nil {
			t.Error(err)
		}
	}
}
