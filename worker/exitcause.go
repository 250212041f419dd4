// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrCoordinatorLost is wrapped by the error of Run after Config.LostExit.
var ErrCoordinatorLost = errors.New("no coordinator has answered")

// activityInterval is how often a worker that may exit by itself looks at its activity. Polling keeps clocks
// off the path of tasks.
const activityInterval = 100 * time.Millisecond

// activity is what decides whether a worker is still needed.
type activity struct {
	connected, drained bool
	busy               bool   // it has tasks or unacknowledged results
	acknowledged       uint64 // number of the last report; it shows tasks that ran between two looks
}

// exitCause is why a worker exits by itself: an ordinary reason, or an error.
type exitCause struct {
	reason string
	err    error
}

// awaitExitCause blocks until the worker is to exit or ctx ends. It counts ticks, so that the time for which a
// batch system has suspended the process is not taken for silence of the coordinator.
func awaitExitCause(ctx context.Context, cfg *Config, read func() activity) exitCause {
	ticker := time.NewTicker(activityInterval)
	defer ticker.Stop()
	var idle, lost time.Duration
	for last := read(); ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return exitCause{}
		}
		now := read()
		switch {
		case !now.connected:
			idle, lost = 0, lost+activityInterval
		case now.busy || now.acknowledged != last.acknowledged:
			idle, lost = 0, 0
		default:
			idle, lost = idle+activityInterval, 0
		}
		switch {
		case cfg.LostExit > 0 && lost >= cfg.LostExit && (!now.busy || lost >= cfg.BusyLostExit):
			return exitCause{err: fmt.Errorf("%w for %s", ErrCoordinatorLost, max(cfg.LostExit, lost.Truncate(time.Minute)))}
		case now.drained && idle > 0:
			return exitCause{reason: "its node is drained"}
		case cfg.IdleExit > 0 && idle >= cfg.IdleExit:
			return exitCause{reason: fmt.Sprintf("it had no task for %s", cfg.IdleExit)}
		}
		last = now
	}
}
