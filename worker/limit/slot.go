// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// slot is what a permit holds of limits with a concurrency. It is in Client.slots, and
// so in every message, until it is given up or lost.
type slot struct {
	limits []*volleyv1.LimitUse
	tokens []uint64 // as in PermitBlock
	job    uint64
	want   uint64 // that it was given for; 0: not in this process
	ttl    time.Duration
	// The coordinator has counted the time of the slot from this on, or from later.
	renewed clock.Moment
	listed  clock.Moment // the first message that names it; 0: none yet
	gone    bool
	lost    chan struct{} // closed when it is lost, not when it is given up
}

func (s *slot) isLost() bool { return s != nil && s.gone }

// expiresAt is when the slot is lost unless it is renewed: a tenth of its TTL before the coordinator
// gives it to others, so that its user has time to stop.
func (s *slot) expiresAt() clock.Moment { return s.renewed.Add(s.ttl - s.ttl/10) }

// dropSlot gives a slot up: the next message does not name it. If none has, that would
// tell nothing, since its block could still be on its way: then the want is cancelled.
func (c *Client) dropSlot(s *slot) {
	if s == nil || s.gone {
		return
	}
	s.gone = true
	c.slots = slices.DeleteFunc(c.slots, func(o *slot) bool { return o == s })
	c.slotsChanged = true
	if s.listed == 0 && s.want != 0 {
		c.cancelled = append(c.cancelled, s.want)
	}
	c.wakeSender()
}

func (c *Client) loseSlot(s *slot) {
	c.dropSlot(s)
	close(s.lost)
	for w := range c.waiters {
		if w.has && w.block.slot == s {
			w.wake()
		}
	}
}

// expireSlots loses the slots that were not renewed in time.
func (c *Client) expireSlots(now clock.Moment) {
	for _, s := range slices.Clone(c.slots) {
		if now >= s.expiresAt() {
			c.loseSlot(s)
		}
	}
}

// renewSlots renews the slots that the request of c.answered has listed, except those with a lost
// token.
func (c *Client) renewSlots(lost []uint64) {
	for _, s := range slices.Clone(c.slots) {
		if s.listed == 0 || s.listed > c.answered {
			continue
		}
		if slices.ContainsFunc(s.tokens, func(t uint64) bool { return t != 0 && slices.Contains(lost, t) }) {
			c.loseSlot(s)
			continue
		}
		s.renewed = max(s.renewed, c.answered)
	}
}

// listHeldSlots lists all slots for a message that is sent now.
func (c *Client) listHeldSlots(now clock.Moment) (list []*volleyv1.HeldSlot) {
	for _, s := range c.slots {
		if s.listed == 0 {
			s.listed = now
		}
		for i, t := range s.tokens {
			if t != 0 && i < len(s.limits) {
				list = append(list, &volleyv1.HeldSlot{Limit: s.limits[i].GetName(), Token: t, Job: s.job})
			}
		}
	}
	return list
}

// HeldSlot is what the next process of a worker has to know of a slot to go on with it.
type HeldSlot struct {
	Limits []*volleyv1.LimitUse
	Job    uint64
	Tokens []uint64 // as in Permit
	TTL    time.Duration
	// Renewed is when the slot was renewed last, or earlier.
	Renewed clock.Moment
}

// OldestRenewal is when all slots that are held had been renewed; 0: none is held.
func (c *Client) OldestRenewal() clock.Moment {
	c.mu.Lock()
	defer c.mu.Unlock()
	var at clock.Moment
	for i, s := range c.slots {
		if i == 0 || s.renewed < at {
			at = s.renewed
		}
	}
	return at
}

// Adopt goes on with a slot of an earlier process of the worker, on the same boot of the
// machine. The permit is used already. It is lost at once when its time has passed.
func (c *Client) Adopt(h HeldSlot) *Reservation {
	s := &slot{limits: h.Limits, tokens: h.Tokens, job: h.Job, ttl: h.TTL, renewed: h.Renewed, lost: make(chan struct{})}
	p := &Reservation{client: c, block: permitBlock{slot: s}}
	p.used.Store(true)
	c.mu.Lock()
	defer c.unlockAndNudge()
	c.slots = append(c.slots, s)
	c.slotsChanged = true
	c.wakeSender()
	c.expireSlots(c.now())
	return p
}
