// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// SpotAdvice says how a job could lose less work on Spot machines, or is empty.
func SpotAdvice(a *volleyv1.SpotAdvice) string {
	if a.GetTakenPerHour() <= 0 {
		return ""
	}
	ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
	between := inOneUnit(time.Duration(min(float64(time.Hour)/a.GetTakenPerHour(), 1<<62)))
	machines := fmt.Sprintf("Spot machines of this kind are reclaimed after %s on average", between)
	if a.GetEveryMs() > 0 {
		return fmt.Sprintf("checkpoint: {every: %s} would be best: a checkpoint takes %s, and %s", inOneUnit(ms(a.GetEveryMs())), Duration(ms(a.GetCheckpointMs())), machines)
	}
	return fmt.Sprintf("add checkpoint:, or use tasks of at most %s: they take %s, and %s, so that %.0f %% of the work is repeated",
		inOneUnit(ms(a.GetLengthMs())), inOneUnit(ms(a.GetTaskMs())), machines, 100*a.GetRepeated())
}

// inOneUnit formats a duration in a single unit, as in a job file.
func inOneUnit(d time.Duration) string {
	switch {
	case d < time.Second:
		return "1s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int64(d.Round(time.Second)/time.Second))
	case d < 3*time.Hour:
		return fmt.Sprintf("%dm", int64(d.Round(time.Minute)/time.Minute))
	default:
		return fmt.Sprintf("%dh", int64(d.Round(time.Hour)/time.Hour))
	}
}
