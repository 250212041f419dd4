// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/timelimit"
)

const (
	// limitPollTime is how soon a step notices that its time limit has changed.
	limitPollTime = time.Second
	// askPatience bounds the wait for the worker's answer.
	askPatience = time.Second
	// latestFirstWarning delays a warning that is due from the start, so that the script can set its handler. Slurm looks
	// at time limits twice a minute.
	latestFirstWarning = 30 * time.Second
)

// timeLimit tells how long a task may still run. It is safe for concurrent use.
type timeLimit struct {
	// left returns false if there is no limit.
	left func() (time.Duration, bool)
}

// newTimeLimit asks the worker each time, since the limit may change. While that does not answer, the last limit holds.
func newTimeLimit(t *taskSetup) *timeLimit {
	var end atomic.Pointer[time.Time] // nil: no limit
	if t.job.Timeout > 0 {
		end.Store(new(time.Now().Add(t.job.Timeout)))
	}
	socket := os.Getenv("VOLLEY_SOCKET")
	return &timeLimit{left: func() (time.Duration, bool) {
		ctx, cancel := context.WithTimeout(context.Background(), askPatience)
		defer cancel()
		switch status, err := timelimit.Ask(ctx, socket); {
		case err != nil:
		case status.Limit == 0:
			end.Store(nil)
		default:
			end.Store(new(time.Now().Add(status.Left)))
		}
		if at := end.Load(); at != nil {
			return time.Until(*at), true
		}
		return 0, false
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
