// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

const (
	// ledgerTerm is how long one ledger is valid. A new leader grants nothing for this long.
	ledgerTerm = time.Second
	// renewalTerm is the term of a ledger that only renews slots. A new leader does not wait for
	// it, but keeps slots of holders it has not heard from for this much longer.
	renewalTerm = SlotTTL
	// ledgerUses is how many buckets of a rate's history a ledger has.
	ledgerUses = 64
	// tokensAhead is how many slots may be granted under one ledger.
	tokensAhead = 1 << 20
)

// Reserve returns the ledgers that must be durable before more permits can be
// granted, or nil. The caller journals them and then calls Reserved or
// ReserveFailed. Only one reservation is in flight at a time.
//
// A ledger records what was used, and what may be used until it expires. One or
// two a second cost the journal next to nothing, and a deposed leader cannot go
// on granting, because it cannot commit its next ledger.
//
// While slots are only held, perhaps for hours, the ledger allows no new use
// and has a longer term.
func (a *Authority) Reserve(now clock.Moment) *journalv1.LimitReserve {
	if a.reserving != nil {
		return nil
	}
	due := false
	for _, l := range a.limits {
		l.dueLedgerEnd = 0
		gives, soon := l.willGrantSoon(now), l.grantsUntil.Sub(now) < ledgerTerm/2
		switch {
		case gives && (l.starved || soon):
			l.dueLedgerEnd = now.Add(ledgerTerm)
		case gives:
		case len(l.slots) > 0 && soon && l.renewsUntil.Sub(now) < renewalTerm/5:
			l.dueLedgerEnd = now.Add(renewalTerm)
			l.grantsUntil = 0 // this ledger covers no later grants
		case len(l.slots) == 0 && l.unsettled && now >= l.grantsUntil:
			l.dueLedgerEnd = now // a final ledger, so that the next leader need not wait
		}
		due = due || l.dueLedgerEnd > 0
	}
	if !due {
		return nil
	}
	a.measureDemand()
	a.reserving = &journalv1.LimitReserve{}
	for _, name := range slices.Sorted(maps.Keys(a.limits)) {
		if l := a.limits[name]; l.dueLedgerEnd > 0 {
			l.ledgerInFlight = true
			a.reserving.Ledgers = append(a.reserving.Ledgers, l.writeLedger(a.clockID, now, l.dueLedgerEnd))
			if l.dueLedgerEnd == now || now.Sub(l.tally.written) >= tallyWriteInterval {
				if t := l.tally.takeChanges(name, now); t != nil {
					a.reserving.Tallies = append(a.reserving.Tallies, t)
				}
			}
		}
	}
	return a.reserving
}

// willGrantSoon says whether the limit is likely to grant permits soon: not while all slots
// are held for long, and not while the next permit is far off.
func (l *limit) willGrantSoon(now clock.Moment) bool {
	if l.waitingRequests == 0 || l.spec.GetPaused() || l.pausedUntil.Sub(now) > ledgerTerm {
		return false
	}
	if slices.ContainsFunc(l.rates, func(r *rate) bool { return r.budget != nil && r.earliest(now, 1).Sub(now) > ledgerTerm }) && !l.spec.GetShadow() {
		return false
	}
	return l.spec.GetConcurrency() == 0 || l.freeSlots(now) > 0 || l.nextToken != l.tokenAtLedger
}

// measureDemand sums up the waiting requests in the rates of each limit whose ledger is due.
func (a *Authority) measureDemand() {
	for _, l := range a.limits {
		if l.dueLedgerEnd == 0 {
			continue
		}
		for _, r := range l.rates {
			r.waiting, r.maxCost = 0, 1
		}
	}
	a.eachLimit(func(l *limit) {
		l.queue.each(func(w *request) {
			for _, u := range w.uses {
				if u.limit.dueLedgerEnd == 0 {
					continue
				}
				for i, r := range u.limit.rates {
					r.waiting += u.costs[i] * uint64(w.remaining)
					r.maxCost = max(r.maxCost, u.costs[i])
				}
			}
		})
	})
}

// FinalReserve is Reserve for a coordinator that is stopping. Nothing is
// granted after it.
func (a *Authority) FinalReserve(now clock.Moment) *journalv1.LimitReserve {
	m := &journalv1.LimitReserve{}
	for _, name := range slices.Sorted(maps.Keys(a.limits)) {
		if l := a.limits[name]; l.unsettled {
			l.grantsUntil, l.renewsUntil = 0, 0
			m.Ledgers = append(m.Ledgers, l.writeLedger(a.clockID, now, now))
			if t := l.tally.takeChanges(name, now); t != nil {
				m.Tallies = append(m.Tallies, t)
			}
		}
	}
	if len(m.GetLedgers()) == 0 {
		return nil
	}
	return m
}

// Reserved reports that the result of Reserve is durable.
func (a *Authority) Reserved() {
	for _, m := range a.reserving.GetLedgers() {
		l := a.limits[m.GetLimit()]
		if l == nil || !l.ledgerInFlight {
			continue // it was changed meanwhile
		}
		l.ledgerInFlight = false
		l.renewsUntil, l.tokenCeiling = clock.Moment(m.GetUntil()), m.GetNextToken()
		if !m.GetRenewsOnly() {
			l.grantsUntil = l.renewsUntil
		}
		l.unsettled = m.GetUntil() != m.GetCut()
		for _, r := range l.rates {
			r.allowance = r.pendingAllowance
		}
	}
	a.reserving = nil
}

// ReserveFailed reports that the result of Reserve will never be durable.
func (a *Authority) ReserveFailed() {
	for _, m := range a.reserving.GetLedgers() {
		if l := a.limits[m.GetLimit()]; l != nil {
			l.ledgerInFlight = false
		}
	}
	for _, t := range a.reserving.GetTallies() {
		if l := a.limits[t.GetLimit()]; l != nil {
			l.tally.markUnwritten(t)
		}
	}
	a.reserving = nil
}

// Busy reports whether Grant and Reserve may have work to do without any new
// request.
func (a *Authority) Busy() bool {
	for _, l := range a.limits {
		if l.unsettled || l.waitingRequests > 0 || len(l.slots) > 0 {
			return true
		}
	}
	return false
}

// CoversHeldSlots reports whether durable ledgers still cover all held slots.
// If not, this coordinator may have been deposed and must not confirm slots to
// their holders.
func (a *Authority) CoversHeldSlots(now clock.Moment) bool {
	for _, l := range a.limits {
		if len(l.slots) > 0 && now >= l.renewsUntil {
			return false
		}
	}
	return true
}

// writeLedger makes the ledger of what was used, and of what may be used until end.
func (l *limit) writeLedger(clockID string, now, end clock.Moment) *journalv1.LimitLedger {
	m := &journalv1.LimitLedger{Limit: l.spec.GetName(), Clock: clockID, Cut: int64(now), Until: int64(end), NextToken: l.nextToken}
	if l.pausedUntil > now {
		m.Hold = int64(l.pausedUntil)
	}
	// Once this ledger is durable, which may be long before this leader learns of
	// it, a successor counts from its end and not from that of the previous one.
	l.renewsUntil = min(l.renewsUntil, end)
	l.tokenAtLedger = l.nextToken
	if end > now.Add(ledgerTerm) {
		m.RenewsOnly, end = true, now
	}
	if end > now {
		m.NextToken += tokensAhead
		m.Held = l.spec.GetConcurrency()
	} else {
		m.Held = uint32(len(l.slots)) + l.inheritedSlots
	}
	for _, r := range l.rates {
		m.Rates = append(m.Rates, r.writeLedger(now, end))
	}
	return m
}

// expectedUse returns how much to reserve until end. For a calendar budget it
// is no more than is likely to be used, because the next leader must count all
// of it as used.
func (r *rate) expectedUse(now, end clock.Moment) uint64 {
	if end <= now {
		return 0
	}
	if r.budget != nil {
		return min(2*(r.waiting+r.used.usedInWindow(now, int64(time.Second)))+64*r.maxCost, r.budget.remaining(r.amount))
	}
	spread := uint64(float64(end-now)/float64(r.window)*float64(r.amount)) + r.burst + r.maxCost
	lately := r.used.usedInWindow(now, min(int64(time.Second), r.window))
	return min(spread, 2*(r.waiting+lately)+64*r.maxCost, r.amount)
}

func (r *rate) writeLedger(now, end clock.Moment) *journalv1.RateLedger {
	r.settleBookings(now)
	r.used.dropExpired(now, r.window)
	may := r.expectedUse(now, end)
	r.pendingAllowance = may
	if r.budget != nil {
		return &journalv1.RateLedger{Dimension: r.dimension, WindowMs: r.id(), Period: r.budget.begin, Spent: r.budget.spent + may}
	}
	next := r.nextEvenSlot
	if may > 0 {
		// The worst case: the whole allowance is used at the very end.
		next = max(next, min(max(next, end)+clock.Moment(r.timeFor(may)), end+clock.Moment(r.burstTolerance()+r.timeFor(r.maxCost))))
	}
	m := &journalv1.RateLedger{Dimension: r.dimension, WindowMs: r.id(), Next: int64(next)}
	uses := slices.Concat(r.used.uses, r.booked)
	per := (len(uses) + ledgerUses - 1) / ledgerUses
	var last int64
	put := func(at clock.Moment, n uint64) {
		if n > 0 {
			m.At, m.Amount = append(m.At, int64(at)-last), append(m.Amount, n)
			last = int64(at)
		}
	}
	for len(uses) > 0 {
		k := min(per, len(uses))
		var n uint64
		at := uses[0].at
		for _, u := range uses[:k] {
			n += u.amount
			at = max(at, u.at)
		}
		put(max(at, clock.Moment(last)), n)
		uses = uses[k:]
	}
	put(max(end, clock.Moment(last)), may)
	return m
}

// restore loads the ledger of a previous leader. Times of another clock are
// assumed to be as late as possible.
func (l *limit) restore(clockID string, now clock.Moment, m *journalv1.LimitLedger) {
	var shift int64
	length := m.GetUntil() - m.GetCut()
	if m.GetClock() != clockID || m.GetCut() > int64(now) {
		shift = int64(now) + length + length/clockDriftDivisor - m.GetUntil()
	}
	end := clock.Moment(m.GetUntil() + shift)
	if l.grantsFrom = end; m.GetRenewsOnly() {
		l.grantsFrom = clock.Moment(m.GetCut() + shift)
	}
	l.nextToken, l.tokenCeiling = m.GetNextToken(), m.GetNextToken()
	l.inheritedSlots = m.GetHeld()
	l.inheritedUntil = max(end, now) + clock.Moment(slotLife)
	if m.GetHold() != 0 {
		l.pause(clock.Moment(m.GetHold() + shift))
	}
	for _, r := range l.rates {
		i := slices.IndexFunc(m.GetRates(), func(o *journalv1.RateLedger) bool {
			return o.GetDimension() == r.dimension && o.GetWindowMs() == r.id()
		})
		if i < 0 {
			r.nextEvenSlot = l.grantsFrom + clock.Moment(r.burstTolerance())
			continue
		}
		o := m.GetRates()[i]
		if r.budget != nil {
			r.budget.begin, r.budget.spent = o.GetPeriod(), o.GetSpent()
			continue
		}
		r.nextEvenSlot = clock.Moment(o.GetNext() + shift)
		at := shift
		for k, d := range o.GetAt() {
			at += d
			if k < len(o.GetAmount()) {
				r.used.add(use{clock.Moment(at), min(o.GetAmount()[k], math.MaxInt64)})
			}
		}
	}
}
