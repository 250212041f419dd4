// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/ballast"
)

const (
	// burstSubmits is how many submits between two ticks make a burst.
	burstSubmits = 32
	// burstLinger is how long after a burst another is expected.
	burstLinger = 10 * time.Second
	// maxBurstJobs is from how many jobs on the state is as large as the ballast, which then saves little.
	maxBurstJobs = 20_000
)

// submitBurst holds the ballast while jobs arrive fast at a coordinator that has few. Its heap would otherwise be
// collected ten times for the first thousand. Only the engine's goroutine uses it.
type submitBurst struct {
	submits int // since the last tick
	seenAt  time.Time
	ballast *ballast.Ballast
}

// noteSubmit and releaseIfOver, which is called at each tick, take the number of jobs in the state.
func (b *submitBurst) noteSubmit(now time.Time, jobs int) {
	if b.submits++; b.submits == burstSubmits && jobs < maxBurstJobs {
		b.seenAt, b.ballast = now, ballast.Shared()
	}
}

func (b *submitBurst) releaseIfOver(now time.Time, jobs int) {
	if b.submits = 0; jobs >= maxBurstJobs || now.Sub(b.seenAt) >= burstLinger {
		b.ballast = nil
	}
}
