// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Reservation is a permit whose time may still lie ahead.
type Reservation struct {
	client *Client
	kind   *requestKind
	block  permitBlock
	// end is when it expires, by our clock; 0: not known before Wait.
	end      clock.Moment
	used     atomic.Bool
	released atomic.Bool
	refunded atomic.Bool
	settled  atomic.Bool
	// isCalling is set from a successful Use until Release.
	isCalling atomic.Bool
	// outlivesRelease is set if its cost may be corrected after Release. Its holder then calls markCostFinal.
	outlivesRelease bool
	// onRelease is called when its slot is released; nil: nothing is. The pointer keeps the type comparable.
	onRelease *func()
}

// Wait blocks until the permit can be used, or ctx ends. It fails with ErrLate when
// that is not possible any more.
func (p *Reservation) Wait(ctx context.Context) error {
	if p.end != 0 || p.used.Load() {
		return nil
	}
	c := p.client
	w := &waiter{kind: p.kind, wakeup: make(chan struct{}, 1), hasPermit: true, block: p.block, ownsPermit: true}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return ErrClosed
	}
	p.kind.assigned++
	c.waiters[w] = struct{}{}
	c.mu.Unlock()
	if err := c.awaitPermit(ctx, w, 0); err != nil {
		return err
	}
	p.end = w.end
	return nil
}

// Use is called once, right before the call that the permit is for. If the permit has expired it returns
// ErrLate and tells the coordinator, since a caller that cannot stop any more uses it late.
func (p *Reservation) Use() error {
	if p.used.Swap(true) {
		return ErrLate
	}
	c := p.client
	if now := c.now(); now <= p.end {
		if s := p.block.slot; s != nil && !c.useSlot(s) {
			return ErrLate
		}
		c.calls.beginCall(p.kind.job, now)
		p.isCalling.Store(true)
		if p.kind.startsTask {
			p.billStatedCosts()
		}
		return nil
	}
	c.mu.Lock()
	defer c.unlockAndNotify()
	for _, l := range p.kind.limits {
		c.queueSignal(&pendingSignal{limit: l.GetName(), key: l.GetKey(), late: 1})
	}
	return ErrLate
}

func (p *Reservation) billStatedCosts() {
	for _, l := range p.kind.limits {
		p.client.AddToBill(p.kind.job, l.GetName(), bill.Stated(l.GetCosts()))
	}
	p.markCostFinal()
}

// markCostFinal says that all corrections of its cost have been signalled. Further calls do nothing.
func (p *Reservation) markCostFinal() {
	if p.settled.Swap(true) || !p.block.isBudgeted {
		return
	}
	p.client.mu.Lock()
	defer p.client.unlockAndNotify()
	p.client.settlePermits(p.kind, &p.block)
}

// reportMeasured tells the coordinator what the call of a permit with a risk has cost, if a budget depends on that.
func (p *Reservation) reportMeasured(call *volleyv1.MeasuredCall) {
	if !p.block.isBudgeted {
		return
	}
	p.client.mu.Lock()
	defer p.client.unlockAndNotify()
	p.client.queueSignal(&pendingSignal{limit: p.kind.limits[0].GetName(), key: p.kind.limits[0].GetKey(), job: p.kind.job, measured: []*volleyv1.MeasuredCall{call}})
}

// Remaining returns how long the permit stays valid.
func (p *Reservation) Remaining() time.Duration { return max(0, p.end.Sub(p.client.now())) }

// IsExpiring reports whether less than a tenth of its time is left.
func (p *Reservation) IsExpiring() bool { return p.Remaining() < p.block.validFor/10 }

// WantsLatency reports whether the limit adapts to latency, which the caller should then pass to Signal.
func (p *Reservation) WantsLatency() bool { return p.block.wantsLatency }

// Tokens returns the fencing tokens of its slots, in the order of Request.Limits; nil: it has none.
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
	if p.isCalling.Swap(false) {
		p.client.calls.endCall(p.kind.job, p.client.now())
	}
	if !p.outlivesRelease {
		p.markCostFinal()
	}
	if p.released.Swap(true) || p.block.slot == nil {
		return
	}
	if p.onRelease != nil {
		(*p.onRelease)()
	}
	p.client.mu.Lock()
	defer p.client.unlockAndNotify()
	p.client.releaseSlot(p.block.slot)
}

// Refund is Release for a permit under which nothing was done, even if Use was called. Its costs are taken back, once.
func (p *Reservation) Refund() {
	defer p.Release()
	if p.refunded.Swap(true) || p.kind == nil { // an adopted permit has no kind
		return
	}
	p.used.Store(true) // Use fails from now on
	p.client.mu.Lock()
	defer p.client.unlockAndNotify()
	if s := p.block.slot; s != nil {
		s.used = false
	}
	p.client.refundPermits(p.kind, &p.block)
}

// refundPermit is Reservation.Refund for any Permit. Others can only be released.
func refundPermit(p Permit) {
	if r, ok := p.(*Reservation); ok {
		r.Refund()
	} else {
		p.Release()
	}
}

// HeldSlot describes the permit's slot for Client.Adopt. Its Tokens are nil if there is none.
func (p *Reservation) HeldSlot() HeldSlot {
	s := p.block.slot
	if s == nil {
		return HeldSlot{}
	}
	p.client.mu.Lock()
	defer p.client.mu.Unlock()
	return HeldSlot{Limits: s.limits, Job: s.job, Tokens: s.tokens, TTL: s.ttl, Renewed: s.renewed}
}
