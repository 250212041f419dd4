// SPDX-License-Identifier: Apache-2.0

package batchstep

import "time"

const (
	// limitPollTime is how soon a step notices that its time limit has changed.
	limitPollTime = time.Second
	// latestFirstWarning delays a warning that is due from the start, so that the script can set its handler. Slurm looks
	// at time limits twice a minute.
	latestFirstWarning = 30 * time.Second
)

// timeLimit tells how long a task may still run. It is safe for concurrent use.
type timeLimit struct {
	// left returns false if there is no limit.
	left func() (time.Duration, bool)
}

func newTimeLimit(t *taskSetup) *timeLimit {
	began := time.Now()
	return &timeLimit{left: func() (time.Duration, bool) {
		return t.job.Timeout - time.Since(began), t.job.Timeout > 0
	}}
}

// hasPassed allows for the time between the start of the worker's clock and that of the step.
func (l *timeLimit) hasPassed() bool {
	left, hasLimit := l.left()
	return hasLimit && left < time.Second
}

// awaitWarning blocks until no more than `before` is left.
func (l *timeLimit) awaitWarning(before time.Duration) {
	if left, hasLimit := l.left(); hasLimit && left <= before {
		time.Sleep(min(latestFirstWarning, left/2))
	}
	for {
		left, hasLimit := l.left()
		switch {
		case !hasLimit:
			time.Sleep(limitPollTime)
		case left <= before:
			return
		default:
			time.Sleep(min(left-before, limitPollTime))
		}
	}
}
