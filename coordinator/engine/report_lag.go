// SPDX-License-Identifier: Apache-2.0

package engine

import "time"

const (
	// lagRises and lagFalls are the times over which reportLag follows longer and shorter waits. It falls
	// slowly because fewer reports are what shortens the waits.
	lagRises = 250 * time.Millisecond
	lagFalls = 4 * time.Second
)

// reportLag is a moving average of how long the reports of workers take from their arrival until they are durable.
// Moments are by the Boot clock.
type reportLag struct {
	average   time.Duration
	sampledAt time.Duration
}

// noteWait takes the wait of the oldest report of a batch. It counts for no longer than it lasted, so that one slow
// sync after a quiet hour changes little.
func (l *reportLag) noteWait(wait, now time.Duration) {
	weight := float64(min(now-l.sampledAt, lagFalls)) / float64(lagFalls)
	if wait > l.average {
		weight = float64(min(now-l.sampledAt, wait, lagRises)) / float64(lagRises)
	}
	l.average += time.Duration(weight * float64(wait-l.average))
	l.sampledAt = now
}
