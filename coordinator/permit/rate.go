// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// requests is the dimension of which every permit costs 1.
const requests = state.Requests

// modelTokens are what language models count.
const modelTokens = "tokens"

// rate is the timeline of one rate: when the granted permits will be used, and
// from that, the earliest time of the next one.
//
// A permit must satisfy two rules. Spacing: each permit takes its share of the
// window and the next comes after it, though up to `burst` may be early (the
// generic cell rate algorithm, ITU-T I.371). Window: the uses in the last
// `window`, with the new permit, do not exceed `amount`. Spacing alone would
// allow a burst on top of a full window; the window alone would allow
// everything at its start.
type rate struct {
	dimension string
	length    time.Duration // the configured window
	amount    uint64        // per window, as planned; see spareFrom
	burst     uint64
	guard     guard
	window    int64 // nanoseconds, the guard included
	// pace is the fraction of the rate that is granted, in thousandths.
	pace uint64
	// budget is set for a calendar window.
	budget *budget

	// nextEvenSlot is the time of the next permit if permits are spread evenly.
	nextEvenSlot clock.Moment
	// pausedUntil is the earliest even slot after a pause, see pause.
	pausedUntil clock.Moment
	// countedSince is the time from which all permits are counted in used or in the budget; 0
	// before the first.
	countedSince clock.Moment
	used         history
	// booked are uses after nextEvenSlot, of permits that had to wait for another
	// limit. Evenly spread permits avoid them.
	booked []use
	// claim is the wait of the request for which room is kept, see yieldsUntil.
	claim rateWait

	// allowance is the amount that the durable ledger still covers, pendingAllowance that of the
	// ledger being written.
	allowance, pendingAllowance uint64
	// waiting is the amount asked for when the last ledger was made, maxCost the highest cost of
	// one permit in it.
	waiting, maxCost uint64
}

// use is an amount at a time.
type use struct {
	at     clock.Moment
	amount uint64
}

// A rate of at least spareFrom with a window shorter than spareUnder is planned
// with one permit less. That covers a process whose machine stalls right after
// it has checked its permit. Longer windows have a guard that is long enough.
const (
	spareFrom  = 400
	spareUnder = 10 * time.Second
)

func newRate(r *volleyv1.Rate, paces bool) *rate {
	length := time.Duration(r.GetWindowMs()) * time.Millisecond
	if r.GetCalendar() != volleyv1.Calendar_CALENDAR_UNSPECIFIED {
		length = 24 * time.Hour // only sets the resolution of the history
	}
	g := guardOf(length)
	n := &rate{dimension: dimension(r), length: length, amount: r.GetAmount(), burst: r.GetBurst(), guard: g, window: int64(length + g.total), pace: fullPace}
	if r.GetCalendar() != volleyv1.Calendar_CALENDAR_UNSPECIFIED {
		n.budget, paces = &budget{calendar: r.GetCalendar()}, false
	}
	if n.amount >= spareFrom && length < spareUnder {
		n.amount--
	}
	if n.burst == 0 {
		n.burst = 1
		if !paces {
			n.burst = n.amount
		}
	}
	n.burst = min(n.burst, n.amount)
	n.used.bucketWidth = max(n.window/historyBuckets, 1)
	return n
}

// id identifies the rate in a ledger, together with its dimension: the window
// in milliseconds, or the negated calendar.
func (r *rate) id() int64 {
	if r.budget != nil {
		return -int64(r.budget.calendar)
	}
	return r.length.Milliseconds()
}

// fullPace is the pace, in thousandths, at which the whole rate is granted.
const fullPace = 1000

// timeFor returns the part of the window that an amount takes, in nanoseconds, rounded up.
func (r *rate) timeFor(amount uint64) int64 {
	window := uint64(r.window)
	if r.pace < fullPace {
		window = (window/r.pace + 1) * fullPace
	}
	hi, lo := bits.Mul64(amount, window)
	if hi >= r.amount {
		return math.MaxInt64 / 4
	}
	q, rem := bits.Div64(hi, lo, r.amount)
	if rem > 0 {
		q++
	}
	return int64(min(q, math.MaxInt64/4))
}

// burstTolerance returns how long before its even slot a permit may be used, in nanoseconds.
func (r *rate) burstTolerance() int64 { return r.timeFor(r.burst - 1) }

// needsWindowCheck is false for evenly spread permits of cost 1, which cannot exceed the
// window.
func (r *rate) needsWindowCheck() bool { return r.burst > 1 || r.dimension != requests }

// earliest is the first moment, not before t, at which a permit of the cost can be
// used.
func (r *rate) earliest(t clock.Moment, cost uint64) clock.Moment {
	switch {
	case r.budget != nil:
		// A permit without an estimated cost may be charged later, so some budget
		// must be left.
		return r.budget.earliest(t, max(cost, 1), r.amount)
	case cost == 0:
		return r.used.earliestRoom(t, r.window, r.amount, 1)
	}
	t = max(t, r.evenSlot()-clock.Moment(r.burstTolerance()))
	for {
		at := t
		if r.needsWindowCheck() {
			at = r.used.earliestRoom(at, r.window, r.amount-min(r.amount, r.bookedAmount()), cost)
		}
		at = r.skipBooked(at, cost)
		if at == t {
			return at
		}
		t = at
	}
}

// roomAt is earliest without regard to spacing and pauses: when enough of the amount is left. Even a permit without
// a cost needs some, since it may be charged later.
func (r *rate) roomAt(now clock.Moment, cost uint64) clock.Moment {
	cost = max(cost, 1)
	switch {
	case r.budget == nil:
		return r.used.earliestRoom(now, r.window, r.amount, cost)
	case cost > r.budget.remaining(r.amount):
		return r.budget.end
	}
	return now
}

// claimRoom keeps room for a request that lacks it, unless another was first. Cheap requests would otherwise take all
// that a sliding window frees. A calendar window frees everything at once.
func (r *rate) claimRoom(now clock.Moment, wait rateWait) {
	isFirst := r.claim.until <= now || r.claim.request == wait.request || wait.request.outranks(r.claim.request)
	if isFirst && wait.lacksRoom && r.budget == nil {
		r.claim = wait
	}
}

// yieldsUntil returns until when a request must wait so that it does not delay the rate's claim, or 0.
func (r *rate) yieldsUntil(w *request, cost uint64) clock.Moment {
	owner := r.claim.request
	if owner == nil || w.outranks(owner) {
		return 0
	}
	isSameJob := w.job == owner.job && w.account == owner.account // the owner may wait behind it
	if !isSameJob && r.used.usedInWindow(r.claim.until, r.window)+r.claim.cost+max(cost, 1) > r.amount {
		return r.claim.until
	}
	return 0
}

// availableAt returns the highest cost that the rate allows at t, which is at least longWait ahead.
func (r *rate) availableAt(t clock.Moment) uint64 {
	switch {
	case r.budget != nil && r.budget.end > t:
		return r.budget.remaining(r.amount)
	case r.budget != nil || r.length <= longWait:
		return r.amount
	case r.earliest(t, 1) > t:
		return 0
	}
	return r.amount - min(r.amount, r.used.usedInWindow(t, r.window))
}

// evenSlot returns the time of the next evenly spread permit, allowing for a pause.
func (r *rate) evenSlot() clock.Moment { return max(r.nextEvenSlot, r.pausedUntil) }

// bookedAmount returns the sum of all bookings. They count against earlier
// grants, which lie in the window that ends with a booking.
func (r *rate) bookedAmount() uint64 {
	var n uint64
	for _, b := range r.booked {
		n += b.amount
	}
	return n
}

// skipBooked moves a use past the bookings that it would overlap.
func (r *rate) skipBooked(at clock.Moment, cost uint64) clock.Moment {
	if r.burst > 1 {
		return at // they may meet, and the window counts them
	}
	for _, b := range r.booked {
		if at+clock.Moment(r.timeFor(cost)) > b.at && at < b.at+clock.Moment(r.timeFor(b.amount)) {
			at = b.at + clock.Moment(r.timeFor(b.amount))
		}
	}
	return at
}

// planRun returns how many of n permits can be used from `at` on, and their spacing in
// nanoseconds (0: all at once). `at` must be valid for the first.
func (r *rate) planRun(at clock.Moment, n uint32, cost uint64) (uint32, int64) {
	if cost == 0 {
		return n, 0
	}
	every := r.timeFor(cost)
	if room := r.allowance / cost; room < uint64(n) {
		n = uint32(room)
	}
	if r.budget != nil {
		return uint32(min(uint64(n), r.budget.remaining(r.amount)/cost)), 0
	}
	if r.claim.until > at {
		n = min(n, 1) // each is checked against the claim
	}
	if r.needsWindowCheck() {
		in := r.used.usedInWindow(at, r.window) + r.bookedAmount()
		if in >= r.amount {
			return 0, every
		}
		if room := (r.amount - in) / cost; room < uint64(n) {
			n = uint32(room)
		}
	}
	if r.burst == 1 && len(r.booked) > 0 {
		for _, b := range r.booked {
			if b.at > at {
				n = min(n, uint32(min(int64(b.at-at)/max(every, 1), math.MaxUint32)))
			}
		}
		return n, every
	}
	if r.burst > 1 {
		// This many fit into the burst tolerance.
		if free := int64(at) + r.burstTolerance() - int64(max(r.evenSlot(), at)); free >= every && every > 0 {
			return uint32(min(int64(n), free/every+1)), 0
		}
	}
	return n, every
}

// record notes n permits from `at` on.
func (r *rate) record(at clock.Moment, n uint32, every int64, cost uint64) {
	if cost == 0 || n == 0 {
		return
	}
	all := cost * uint64(n)
	r.deductAllowance(at, all)
	if r.budget != nil {
		r.budget.spent += all
		r.used.add(use{at, all})
		return
	}
	r.settleBookings(at)
	last := at + clock.Moment(every*int64(n-1))
	r.nextEvenSlot = max(r.evenSlot(), at) + clock.Moment(r.timeFor(all))
	if every > 0 {
		r.nextEvenSlot = max(r.nextEvenSlot, last+clock.Moment(r.timeFor(cost)))
	}
	// Record a long run in pieces, so that it leaves the window gradually.
	for n > 0 {
		part := n
		if every > 0 {
			part = min(n, uint32(r.used.bucketWidth/every)+1)
		}
		at += clock.Moment(every * int64(part-1))
		r.used.add(use{at, cost * uint64(part)})
		at += clock.Moment(every)
		n -= part
	}
}

// recordShadow records those of n permits that would not have waited, and returns their
// number. The others are not counted, or all later ones would seem to wait.
func (r *rate) recordShadow(at clock.Moment, n uint32, cost uint64) uint32 {
	if cost == 0 {
		return n
	}
	if r.earliest(at, cost) > at {
		return 0
	}
	r.allowance = math.MaxUint64 // a shadow limit needs no ledger
	k, every := r.planRun(at, n, cost)
	if every > 0 {
		k = min(k, 1)
	}
	r.record(at, k, 0, cost)
	return k
}

// book records one permit that is used later than the next even slot, because it waits for
// another limit.
func (r *rate) book(at clock.Moment, cost uint64) {
	if r.budget != nil {
		r.record(at, 1, 0, cost)
		return
	}
	r.deductAllowance(at, cost)
	i, _ := slices.BinarySearchFunc(r.booked, at, func(u use, t clock.Moment) int { return int(min(max(u.at-t, -1), 1)) })
	r.booked = slices.Insert(r.booked, i, use{at, cost})
}

// settleBookings moves the bookings up to t into the history.
func (r *rate) settleBookings(t clock.Moment) {
	for len(r.booked) > 0 && r.booked[0].at <= t {
		b := r.booked[0]
		r.booked = r.booked[1:]
		r.used.add(b)
		r.nextEvenSlot = max(r.nextEvenSlot, b.at) + clock.Moment(r.timeFor(b.amount))
	}
}

// pause allows no use before t, and no burst at t. It leaves nextEvenSlot alone, so that the
// pause can be undone.
func (r *rate) pause(t clock.Moment) {
	r.pausedUntil = max(r.pausedUntil, t+clock.Moment(r.burstTolerance()))
}

// charge records what a permit cost beyond what it was granted for. A pause in progress
// counts towards paying it.
func (r *rate) charge(now clock.Moment, amount uint64) {
	held := r.pausedUntil
	if r.pausedUntil > now {
		r.pausedUntil = 0
	}
	r.record(max(now, r.evenSlot()), 1, 0, amount)
	r.pausedUntil = held
}

// deductAllowance subtracts permits granted for `at` from what the ledgers allow.
func (r *rate) deductAllowance(at clock.Moment, amount uint64) {
	if r.countedSince == 0 {
		r.countedSince = at
	}
	r.allowance -= min(r.allowance, amount)
	r.pendingAllowance -= min(r.pendingAllowance, amount)
}

// credit takes back part of what was counted for a permit that was valid from `at` on. The
// allowance does not grow; the next ledger reflects the credit. isLast: no later permit was granted.
func (r *rate) credit(now, at clock.Moment, amount uint64, isLast bool) {
	switch {
	case r.countedSince == 0 || at < r.countedSince:
		return
	case r.budget != nil:
		r.budget.spent -= min(r.budget.spent, amount)
		return
	case int64(now-at) >= r.window:
		return
	}
	r.settleBookings(now)
	amount = r.used.credit(at, amount)
	switch {
	case r.dimension != requests, r.burst > 1 && (isLast || r.burst == r.amount):
		r.nextEvenSlot = max(r.nextEvenSlot-clock.Moment(r.timeFor(amount)), 0)
	case isLast: // spacing alone keeps this rate, so a gap before another permit stays a gap
		r.nextEvenSlot = min(r.nextEvenSlot, at)
	}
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
		return &journalv1.RateLedger{Dimension: r.dimension, WindowMs: r.id(), Period: r.budget.begin, PeriodEnd: r.budget.ledgerEnd(), Spent: r.budget.spent + may}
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
