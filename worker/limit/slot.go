// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// slot is what a permit holds under limits with a concurrency. It stays in Client.slots, and so in every
// message, until it is released or lost.
type slot struct {
	limits []*volleyv1.LimitUse
	tokens []uint64 // as in PermitBlock
	job    uint64
	want   uint64 // ID of the want that it was granted for; 0: it was adopted
	ttl    time.Duration
	// renewed is a lower bound for when the coordinator last restarted the slot's TTL.
	renewed clock.Moment
	listed  clock.Moment // the first message that names it; 0: none yet
	gone    bool
	used    bool          // its Reservation was used before it was released
	lost    chan struct{} // closed when it is lost, not when it is released
}

func (s *slot) isLost() bool { return s != nil && s.gone }

// expiresAt is when the slot is lost unless it is renewed: a tenth of its TTL before the coordinator
// gives it to others, so that its user has time to stop.
func (s *slot) expiresAt() clock.Moment { return s.renewed.Add(s.ttl - s.ttl/10) }

// HeldSlot is what the next worker process needs to take a slot over.
type HeldSlot struct {
	Limits []*volleyv1.LimitUse
	Job    uint64
	Tokens []uint64 // as in Permit
	TTL    time.Duration
	// Renewed is a lower bound for the slot's last renewal.
	Renewed clock.Moment
}
