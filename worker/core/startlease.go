// SPDX-License-Identifier: Apache-2.0

package core

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// defaultTTL is taken when a Welcome names no lease time.
const defaultTTL = 30 * time.Second

// startDeadline is a worker's right to start tasks. It expires unless the coordinator keeps answering.
//
// The coordinator declares a worker lost, and starts its tasks elsewhere, no earlier than
// Welcome.earliest_loss_ms after it last heard from it. So a worker starts tasks only within a part of
// that time after a moment at which the coordinator certainly heard from it: when it sent a message that
// has been answered since. Whether a network, a stopped process or a suspended machine cuts it off, it has
// stopped starting tasks by the time another worker begins. Running tasks continue.
//
// Under load, the answers to reports renew the lease all the time. A worker whose last answer is too old
// sends a heartbeat when it has something to start, which costs a round trip.
//
// The end of the connection cannot serve as the signal: the two sides see it at different times, and a
// connection that is cut in one direction does not end at all.
type startDeadline struct {
	// heardAt is the latest moment since which the coordinator has certainly heard from this
	// worker; 0: none.
	heardAt clock.Moment
	// heartbeatSent is when the heartbeat was sent that has no answer yet; 0: none.
	heartbeatSent clock.Moment
	// heartbeatWanted: an answer is needed, and no heartbeat is in flight.
	heartbeatWanted bool
	// answeredLate: the last answer to a heartbeat came too late to start anything.
	answeredLate bool
	// ttl is how long a lease lasts. earliestLoss is how long after it has last heard from this
	// worker the coordinator may give its tasks to others. Both are from Welcome. Tasks start
	// within window, a part of earliestLoss.
	ttl, earliestLoss, window time.Duration
}

// safePart returns the part of a time limit that is used. The rest is a margin for a process that is
// briefly suspended after it has read the clock.
func safePart(d time.Duration) time.Duration { return d / 4 * 3 }

// beginSession renews the lease after a Welcome. sent is when its Hello was sent.
func (s *startDeadline) beginSession(sent clock.Moment, ttl, loss time.Duration) {
	if ttl <= 0 {
		ttl = defaultTTL
	}
	if loss <= 0 || loss > ttl {
		loss = ttl
	}
	*s = startDeadline{heardAt: max(s.heardAt, sent), ttl: ttl, earliestLoss: loss, window: safePart(loss)}
}

// askForHeartbeat requests a heartbeat unless one is in flight.
func (s *startDeadline) askForHeartbeat() { s.heartbeatWanted = s.heartbeatSent == 0 }

// noteHeartbeat notes that a heartbeat is about to be sent. Of several without an answer the
// first counts, since answers are not numbered.
func (s *startDeadline) noteHeartbeat(now clock.Moment) {
	if s.heartbeatWanted = false; s.heartbeatSent == 0 {
		s.heartbeatSent = now
	}
}

// heartbeatAnswered renews the lease by the answer to a heartbeat.
func (s *startDeadline) heartbeatAnswered(now clock.Moment) {
	if s.heartbeatSent == 0 {
		return
	}
	s.renew(s.heartbeatSent)
	late := now.Sub(s.heartbeatSent) > safePart(s.earliestLoss)
	switch {
	case !late:
		s.window = safePart(s.earliestLoss)
	case s.answeredLate:
		// If the coordinator's answers always took longer than the window, the worker would never start
		// anything. One late answer does not prove that: this process may have been suspended while the
		// answer waited, and declared lost meanwhile.
		s.window = min(2*s.window, safePart(s.ttl))
	}
	s.heartbeatSent, s.answeredLate = 0, late
}

// renew notes that the coordinator has heard from this worker at m or later.
func (s *startDeadline) renew(m clock.Moment) { s.heardAt = max(s.heardAt, m) }

// valid reports whether a task may be started now.
func (s *startDeadline) valid(now clock.Moment) bool {
	return s.heardAt != 0 && now.Sub(s.heardAt) < s.window
}
