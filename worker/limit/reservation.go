// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/clock"
)

// Reservation is a permit whose time may be to come.
type Reservation struct {
	client *Client
	kind   *requestKind
	block  permitBlock
	// end of its time by our clock; 0: Wait has to say it.
	end      clock.Moment
	used     atomic.Bool
	released atomic.Bool
}

// Wait blocks until the permit can be used, or ctx ends. It fails with ErrLate when
// that is not possible any more.
func (p *Reservation) Wait(ctx context.Context) error {
	if p.end != 0 || p.used.Load() {
		return nil
	}
	c := p.client
	w := &waiter{kind: p.kind, news: make(chan struct{}, 1), has: true, block: p.block, keeps: true}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return ErrClosed
	}
	p.kind.given++
	c.waiters[w] = struct{}{}
	c.mu.Unlock()
	if err := c.awaitPermit(ctx, w, 0); err != nil {
		return err
	}
	p.end = w.end
	return nil
}

// Use is called right before what the permit is for, once. It returns ErrLate when its
// time has passed, and tells the coordinator so: who cannot stop then has used it late.
func (p *Reservation) Use() error {
	if p.used.Swap(true) {
		return ErrLate
	}
	c := p.client
	if c.now() <= p.end {
		select {
		case <-p.Lost(): // nil without a slot
			return ErrLate
		default:
			return nil
		}
	}
	c.mu.Lock()
	defer c.unlockAndNudge()
	for _, l := range p.kind.limits {
		c.queueSignal(&pendingSignal{limit: l.GetName(), key: l.GetKey(), late: 1})
	}
	return ErrLate
}

// Remaining is for how long the permit can be used still.
func (p *Reservation) Remaining() time.Duration { return max(0, p.end.Sub(p.client.now())) }

// IsExpiring reports whether less than a tenth of its time is left.
func (p *Reservation) IsExpiring() bool { return p.Remaining() < p.block.good/10 }

// WantsLatency reports whether the limit goes by how long answers take: Signal is to say it.
func (p *Reservation) WantsLatency() bool { return p.block.timed }

// Tokens are those of its slots, in the order of Request.Limits; nil: it has none.
func (p *Reservation) Tokens() []uint64 {
	if p.block.slot == nil {
		return nil
	}
	return p.block.slot.tokens
}

// Lost is closed when a slot could not be renewed, a tenth of its time before others
// may have it. Nil: it has no slot.
func (p *Reservation) Lost() <-chan struct{} {
	if p.block.slot == nil {
		return nil
	}
	return p.block.slot.lost
}

// Release gives the permit back. It does not block.
func (p *Reservation) Release() {
	if p.released.Swap(true) || p.block.slot == nil {
		return
	}
	p.client.mu.Lock()
	defer p.client.unlockAndNudge()
	p.client.dropSlot(p.block.slot)
}

// HeldSlot is the slot that comes with the permit; without Tokens there is none.
func (p *Reservation) HeldSlot() HeldSlot {
	s := p.block.slot
	if s == nil {
		return HeldSlot{}
	}
	p.client.mu.Lock()
	defer p.client.mu.Unlock()
	return HeldSlot{Limits: s.limits, Job: s.job, Tokens: s.tokens, TTL: s.ttl, Renewed: s.renewed}
}
