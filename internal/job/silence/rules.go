// SPDX-License-Identifier: Apache-2.0

package silence

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// MinTimeout is the shortest silenceTimeout, and the time between two of a worker's looks.
	MinTimeout = time.Second
	// startFactor times the timeout is what a task gets for its first sign of progress.
	startFactor = 2

	// A task's pace is known after steadySigns signs of progress. A silence is unusual from unusualFactor times the
	// longest one before, but not before leastUnusual, or leastUnusualAtStart while the pace is not known.
	steadySigns         = 3
	unusualFactor       = 3
	leastUnusual        = 30 * time.Second
	leastUnusualAtStart = 5 * time.Minute
)

// LimitMS returns the silence at which an attempt is ended; 0: never.
func LimitMS(spec *volleyv1.JobSpec, hasProgressed bool) int64 {
	if hasProgressed {
		return spec.GetSilenceTimeoutMs()
	}
	return startFactor * spec.GetSilenceTimeoutMs()
}

// UnusualFromMS returns the silence that is worth a warning. meanTaskMS is how long the job's other tasks have taken,
// and like limitMS may be 0.
func UnusualFromMS(clock *volleyv1.TaskSilence, meanTaskMS, limitMS int64) int64 {
	from := max(unusualFactor*clock.GetLongestPauseMs(), leastUnusual.Milliseconds())
	if clock.GetSigns() < steadySigns {
		from = max(from, leastUnusualAtStart.Milliseconds(), unusualFactor*meanTaskMS)
	}
	if limitMS > 0 {
		return min(from, limitMS/2)
	}
	return from
}

// StacksAttempt returns the attempt as whose standard output a worker stores the kept TaskStacks of an attempt. So they
// are archived, read and deleted like a log. Real attempts have 16 bits.
func StacksAttempt(attempt uint32) uint32 { return attempt | 1<<16 }
