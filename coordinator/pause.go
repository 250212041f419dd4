// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// pauseDetector notices that this process did not run for a while: it was
// stopped or starved, or its machine was suspended. A leader that wakes up does
// not know whether another was elected meanwhile. The journal finds out a
// moment later, and reads in that moment may be stale.
type pauseDetector struct {
	mu         sync.Mutex
	last       time.Time // time of the last check, with a monotonic reading
	staleUntil time.Time // reads must be confirmed until then
}

const (
	// pauseCheckInterval is how often the detector checks, and maxCheckGap the
	// longest gap that is no pause. That is less than an election takes, so a
	// shorter gap cannot have brought another leader.
	pauseCheckInterval = 50 * time.Millisecond
	maxCheckGap        = 250 * time.Millisecond
	// pauseAftermath is how long reads are confirmed after a pause: longer than
	// the journal needs to learn whether it still leads.
	pauseAftermath = 5 * time.Second
)

// pausedLately reports whether this process's view may be stale. It does a
// check itself, because after a pause any goroutine may run first.
func (p *pauseDetector) pausedLately() bool {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	// The monotonic clock stops while a machine is suspended, and the wall clock
	// can be set. Use the larger gap: a false alarm costs little.
	gap := max(now.Sub(p.last), now.Round(0).Sub(p.last.Round(0)))
	if gap > maxCheckGap && !p.last.IsZero() {
		p.staleUntil = now.Add(pauseAftermath)
	}
	p.last = now
	return now.Before(p.staleUntil)
}

func (p *pauseDetector) watch(ctx context.Context) {
	for {
		p.pausedLately()
		if clock.Sleep(ctx, pauseCheckInterval) != nil {
			return
		}
	}
}
