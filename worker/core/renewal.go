// SPDX-License-Identifier: Apache-2.0

package core

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// Renewal is what to tell the supervisor. If the agent dies or stalls, the supervisor suspends its tasks
// before the coordinator can give them to other workers.
type Renewal struct {
	// Send says to tell the supervisor that the worker is alive now, and that its tasks may be given to
	// other workers after EarliestLoss; 0: there is no coordinator that could do so.
	Send         bool
	EarliestLoss time.Duration
	// Next is the time until RenewSupervisor has to be called again.
	Next time.Duration
}

// supervisorLease is the agent's side of the supervisor's lease.
type supervisorLease struct {
	// lastRenew is when renew was last called; 0: never.
	lastRenew clock.Moment
	// wokeAt is when this process found that it had been suspended for so long that the
	// coordinator may have given its tasks to others; 0: the coordinator has answered since.
	wokeAt clock.Moment
}

// renew decides what the supervisor is told.
//
// In a session, tasks may run until the coordinator could give them to other workers. After a session has
// ended they run without limit, since a dead coordinator cannot be told from an unreachable one. Before
// the first session of this process, and after a long suspension, nothing is sent until the coordinator
// has answered: it may have given the tasks away already.
func (v *supervisorLease) renew(s *startDeadline, connected bool, now clock.Moment) Renewal {
	if s.ttl == 0 {
		return Renewal{Next: time.Second}
	}
	if v.lastRenew != 0 && now.Sub(v.lastRenew) >= safePart(s.earliestLoss) {
		v.wokeAt = now
	}
	v.lastRenew = now
	if s.heardAt >= v.wokeAt {
		v.wokeAt = 0
	}
	every := max(safePart(s.earliestLoss)/4, 5*time.Millisecond)
	switch {
	case v.wokeAt != 0:
		if connected {
			s.askForHeartbeat()
		}
		return Renewal{Next: every / 8}
	case !connected:
		return Renewal{Send: true, Next: every}
	default:
		return Renewal{Send: now.Sub(s.heardAt) < s.ttl, EarliestLoss: s.earliestLoss, Next: every}
	}
}
