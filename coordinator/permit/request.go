// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// request is a PermitWant that has not been granted in full.
type request struct {
	source        Source
	id            uint64
	uses          []limitUse
	requestedUses []*volleyv1.LimitUse
	queuedAt      int // the position in uses of the limit in whose queue it waits
	remaining     uint32
	job           uint64
	account       *account
	jobQueue      string // Requester.Queue
	tier          int32  // of jobQueue
	priority      int32
	named         bool // see PermitWant
	guessed       bool
	startsTask    bool
	budgetOwners  BudgetOwners
	affordable    uint32 // how many of remaining the budgets allow at its present turn
	scope         *volleyv1.PauseScope
	risk          *volleyv1.CostRisk // nil: its costs are certain
}

// requiredAmount returns how much of a rate must be left for one permit. For a guessed cost
// any rest of a budget will do, or the rest would never be used.
func (w *request) requiredAmount(u limitUse, rate int) uint64 {
	c := u.costs[rate]
	if r := u.limit.rates[rate]; w.guessed && r.budget != nil && c > 0 {
		return min(c, max(r.budget.remaining(r.amount), 1))
	}
	return c
}

// limitUse is one limit of a request, with what a permit costs of each of its rates.
type limitUse struct {
	limit *limit
	costs []uint64
	// quantity is how many slots a permit holds, if the limit has a concurrency.
	quantity uint32
	// spacing is the minimum time until the next use that the request asks for.
	spacing time.Duration
	// client caches the requester's statistics; may be nil.
	client *clientStats
}

// minSpacing returns how long after this use the next one must wait.
func (u *limitUse) minSpacing() time.Duration {
	if u.limit.spec.GetShadow() {
		return u.spacing
	}
	return max(u.spacing, u.limit.delay)
}

// exceedsCapacity reports whether the request has to wait until a limit is raised.
func (w *request) exceedsCapacity() bool {
	return slices.ContainsFunc(w.uses, func(u limitUse) bool { return u.limit.hasConcurrency() && u.quantity > u.limit.slotsWhenIdle() })
}

// outranks reports whether the request is served before another however long that has waited.
func (w *request) outranks(other *request) bool {
	if w.tier != other.tier {
		return w.tier > other.tier
	}
	return w.account == other.account && w.priority > other.priority
}

// dropClaims gives up the room that is kept for the request.
func (w *request) dropClaims() {
	for _, u := range w.uses {
		for _, r := range u.limit.rates {
			if r.claim.request == w {
				r.claim = rateWait{}
			}
		}
	}
}

// addToDemand adds n to waitingRequests of each limit that the request names, when it enters or leaves a queue.
func (w *request) addToDemand(n int) {
	w.dropClaims()
	for _, u := range w.uses {
		u.limit.waitingRequests += n
		if p := u.limit.parent; p != nil {
			p.waitingRequests += n
		}
	}
}

// earliestStart returns the first moment from at on that suits all rates of a request, and
// the position in w.uses of the limit that delayed it last: why, if no rate did.
func earliestStart(w *request, at clock.Moment, why int) (clock.Moment, int) {
	for moved := true; moved; {
		moved = false
		for k, u := range w.uses {
			if u.limit.spec.GetShadow() {
				continue
			}
			for i, r := range u.limit.rates {
				if t := r.earliest(at, w.requiredAmount(u, i)); t > at {
					at, why, moved = t, k, true
				}
			}
		}
	}
	return at, why
}

// minValidity is the shortest time for which a permit should be valid.
const minValidity = 20 * time.Millisecond

// planBlock returns as many permits as can be granted from `at` on; none if the ledgers do
// not cover them.
func (w *request) planBlock(at clock.Moment) *volleyv1.PermitBlock {
	n, every, good, wrong := w.remaining, int64(0), maxGuard, maxGuard
	n = min(n, w.affordable)
	if len(w.uses) > 1 {
		n = 1
	}
	end := clock.Moment(math.MaxInt64)
	for _, u := range w.uses {
		l, fence := u.limit, u.limit.ledgerOwner()
		for i, r := range l.rates {
			if u.costs[i] == 0 {
				continue
			}
			good, wrong = min(good, r.guard.validity), min(wrong, r.guard.clockError)
			if l.spec.GetShadow() {
				continue
			}
			m, e := r.planRun(at, n, w.requiredAmount(u, i))
			n, every = min(n, m), max(every, e)
			if r.allowance < w.requiredAmount(u, i) {
				fence.starved = true
			}
		}
		if l.hasConcurrency() {
			n = min(n, 1)
			if fence.nextToken >= fence.tokenCeiling || l.spec.GetNonReplenishable() && l.usedUp+uint64(u.quantity) > l.usedUpCeiling {
				n, fence.starved = 0, true
			}
		}
		if u.minSpacing() > 0 {
			n = min(n, 1)
		}
		end = min(end, fence.grantsUntil)
	}
	// The last permits under a ledger get a shorter validity instead of waiting
	// for the next ledger, which a busy disk may delay.
	least := min(good, minValidity)
	for _, u := range w.uses {
		if fence := u.limit.ledgerOwner(); at.Add(least) > fence.grantsUntil {
			n, fence.starved = 0, true
		}
	}
	if every > 0 && n > 1 {
		n = min(n, uint32(max(1, min(int64(end-at)-int64(least), int64(fairShareQuantum))/every)))
	}
	if n > 0 {
		good = min(good, end.Sub(at.Add(time.Duration(every*int64(n-1)))))
	}
	timed := slices.ContainsFunc(w.uses, func(u limitUse) bool { return u.limit.targetInFlight() > 0 })
	return &volleyv1.PermitBlock{Id: w.id, At: int64(at), Every: every, Count: n, Good: int64(good), Error: int64(wrong), Timed: timed}
}

// recordGrant records a granted block and adds slots to it. It returns the
// nanoseconds that the block takes of the limit in whose queue the request waits.
func (w *request) recordGrant(now clock.Moment, b *volleyv1.PermitBlock) (took int64) {
	at, n := clock.Moment(b.GetAt()), b.GetCount()
	slots := slices.ContainsFunc(w.uses, func(u limitUse) bool { return u.limit.hasConcurrency() })
	for k, u := range w.uses {
		l := u.limit
		for i, r := range l.rates {
			c := u.costs[i]
			switch {
			case l.spec.GetShadow():
				l.ledgerOwner().tally.totals.WouldWait += uint64(n - r.recordShadow(at, n, c))
			case c > 0 && len(w.uses) > 1 && int64(at-max(r.evenSlot(), now)) > r.timeFor(c):
				r.book(at, c)
			default:
				r.record(at, n, b.GetEvery(), c)
			}
			if k == w.queuedAt {
				took = max(took, r.timeFor(c*uint64(n)))
			}
		}
		l.lastPermitAt = max(l.lastPermitAt, at+clock.Moment(b.GetEvery()*int64(n-1)))
		if d := u.minSpacing(); d > 0 {
			l.spacedUntil = at.Add(d)
		}
		if slots {
			b.SlotTtl = int64(SlotTTL)
			b.Tokens = append(b.Tokens, l.takeSlots(now, at, w, u.quantity))
		}
		f := l.ledgerOwner()
		f.unsettled = true
		f.tally.totals.Granted += uint64(n)
		c := u.client
		if c == nil || now.Sub(c.asked) > clientRetention { // it may have been forgotten
			c = f.stats.client(now, w.source, w.job)
		}
		c.asked = now
		c.granted += uint64(n)
		f.tallyGrant(c, &u, w.account.user, w.job, n)
	}
	w.dropClaims()
	w.remaining -= n
	return took
}
