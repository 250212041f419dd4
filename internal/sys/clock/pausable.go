// SPDX-License-Identifier: Apache-2.0

package clock

import (
	"sync"
	"time"
)

// RecheckPause is how often to look at a Pausable whose deadline is near, since it may stand still there.
const RecheckPause = 10 * time.Millisecond

// Pausable is Go's monotonic clock without the time during which it was paused. The zero value runs, and nil is
// never paused. It is safe for concurrent use.
type Pausable struct {
	mu       sync.Mutex
	pausedAt time.Time     // zero: it runs
	skipped  time.Duration // by the pauses that have ended
}

// Now returns a time that can be compared only with others of this clock.
func (c *Pausable) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pausedAt.IsZero() {
		return time.Now().Add(-c.skipped)
	}
	return c.pausedAt.Add(-c.skipped)
}

// SetPaused stops or restarts the clock.
func (c *Pausable) SetPaused(paused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if runs := c.pausedAt.IsZero(); paused && runs {
		c.pausedAt = time.Now()
	} else if !paused && !runs {
		c.skipped, c.pausedAt = c.skipped+time.Since(c.pausedAt), time.Time{}
	}
}

// AfterFunc is time.AfterFunc by this clock.
func (c *Pausable) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	var mu sync.Mutex
	var timer *time.Timer
	deadline, stopped := c.Now().Add(d), false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(d, func() {
		mu.Lock()
		defer mu.Unlock()
		switch left := deadline.Sub(c.Now()); {
		case stopped:
		case left > 0:
			timer.Reset(max(left, RecheckPause))
		default:
			go f() // it may call stop
		}
	})
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		return timer.Stop()
	}
}
