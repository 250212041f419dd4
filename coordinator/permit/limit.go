// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// SlotTTL is how long the holder of a slot may be silent. It is also how long
	// a new leader keeps slots whose holders have not reported to it.
	SlotTTL = 10 * time.Second
	// clockDriftDivisor bounds how much the speeds of two clocks differ: by one part in this
	// many.
	clockDriftDivisor = 100

	// initialBackoff is the pause after a refusal that names no time. It doubles, up to
	// maxBackoff, with each refusal soon after a pause.
	initialBackoff = time.Second
	maxBackoff     = time.Minute
)

// slotLife is SlotTTL by the slowest clock.
const slotLife = SlotTTL + SlotTTL/clockDriftDivisor

// limit is the state of one limit: its rates, slots and waiting requests.
type limit struct {
	spec  *volleyv1.Limit
	rates []*rate
	queue queue

	// grantsFrom is the end of the previous leader's ledger. Nothing is granted before it.
	grantsFrom clock.Moment
	// pausedUntil is the end of the pause that the remote service has asked for.
	pausedUntil clock.Moment
	// backoff is the length of the last pause after a refusal that named no time.
	backoff time.Duration

	slots map[uint64]*slot
	// nextToken numbers the next slot.
	nextToken uint64
	// inheritedSlots counts slots that the previous leader may have granted and whose holders
	// have not reported yet. They stay taken until inheritedUntil.
	inheritedSlots uint32
	inheritedUntil clock.Moment

	// lastPermitAt is the latest time for which a permit was granted.
	lastPermitAt clock.Moment
	// grantsUntil is up to when the durable ledger covers the use of permits.
	grantsUntil clock.Moment
	// renewsUntil is up to when the durable ledger covers the renewal of slots.
	renewsUntil clock.Moment
	// tokenAtLedger is the value of nextToken when the last ledger was made.
	tokenAtLedger uint64
	// tokenCeiling is the first token that the durable ledger does not cover.
	tokenCeiling uint64
	// dueLedgerEnd is the end of the ledger to be written next; 0 if none is due.
	dueLedgerEnd clock.Moment
	// ledgerInFlight is set while a ledger is being written.
	ledgerInFlight bool
	// waitingRequests counts the requests that name this limit, in any queue.
	waitingRequests int
	// unsettled is set while the durable ledger differs from the actual use, so that a final one
	// must be written.
	unsettled bool
	// starved is set when a permit waits only for the next ledger.
	starved bool

	// pace is the fraction of the rates that is granted, in thousandths, as of paceChangedAt.
	// refusedAt is the time of the remote service's last refusal.
	pace                     uint64
	paceChangedAt, refusedAt clock.Moment
	// delay is the spacing of permits that response times call for, see adaptToLatency.
	delay time.Duration

	// keys has the per-key limits of a keyed limit, last swept for idle ones at swept.
	keys  map[string]*limit
	swept clock.Moment
	// parent is set for a key: the limit that it belongs to.
	parent *limit
	// spacedUntil is when the spacing after the last use ends, see minSpacing.
	spacedUntil clock.Moment

	stats stats
	tally tally
}

func newLimit(set *volleyv1.Limit) *limit {
	l := &limit{slots: map[uint64]*slot{}, pace: fullPace, stats: stats{clients: map[client]*clientStats{}}}
	l.configure(set)
	if set.GetAdaptive() {
		l.setPace(minPace)
	}
	return l
}

// configure applies new settings. An existing rate keeps its usage; a new one
// starts without a burst.
func (l *limit) configure(set *volleyv1.Limit) {
	old, shadow := l.rates, l.spec.GetShadow()
	l.spec, l.rates = set, nil
	for i, r := range set.GetRates() {
		n := newRate(r, spreadsPermits(set, i))
		if l.lastPermitAt > 0 {
			n.countedSince = l.lastPermitAt + 1
		}
		if k := slices.IndexFunc(old, func(o *rate) bool { return o.dimension == n.dimension && o.id() == n.id() }); k >= 0 {
			n.nextEvenSlot, n.used, n.booked, n.budget, n.pausedUntil = old[k].nextEvenSlot, old[k].used, old[k].booked, old[k].budget, old[k].pausedUntil
			if !shadow {
				n.countedSince = old[k].countedSince
			}
		} else if k := slices.IndexFunc(old, func(o *rate) bool { return o.dimension == n.dimension }); k >= 0 {
			n.nextEvenSlot = old[k].nextEvenSlot + clock.Moment(n.burstTolerance())
			if l.pausedUntil > 0 {
				n.pause(l.pausedUntil)
			}
		}
		l.rates = append(l.rates, n)
	}
	if old != nil {
		l.setPace(l.pace)
	}
	if l.targetInFlight() == 0 {
		l.delay = 0
	}
	// The current reservation was made for the old rates.
	l.grantsUntil, l.ledgerInFlight = 0, false
	for _, k := range l.keys {
		k.configure(set)
		k.inheritFrom(l)
	}
}

// spreadsPermits reports whether rate i spaces its permits evenly by default. Only the rate
// with the shortest window of its dimension does: otherwise 600 a minute with 10,000 a day
// would be 7 a minute.
func spreadsPermits(set *volleyv1.Limit, i int) bool {
	r := set.GetRates()[i]
	return !slices.ContainsFunc(set.GetRates(), func(o *volleyv1.Rate) bool {
		return dimension(o) == dimension(r) && o.GetCalendar() == 0 && o.GetWindowMs() < r.GetWindowMs()
	})
}

func dimension(r *volleyv1.Rate) string {
	if r.GetDimension() == "" {
		return requests
	}
	return r.GetDimension()
}

// costs returns what one permit costs of each rate, or an error if it can never
// be granted. Dimensions that the limit does not count are free: a proxy
// reports token costs without knowing whether they are limited.
func (l *limit) costs(u *volleyv1.LimitUse) ([]uint64, error) {
	costs := make([]uint64, len(l.rates))
	for i, r := range l.rates {
		if r.dimension == requests {
			costs[i] = 1
		}
		for _, c := range u.GetCosts() {
			if c.GetDimension() == r.dimension {
				costs[i] += c.GetAmount()
			}
		}
		if costs[i] > r.amount {
			return nil, &exceedsLimitError{fmt.Errorf("it costs %d %s, but limit %s allows only %d in %s: it would never start", costs[i], r.dimension, l.spec.GetName(), r.amount, r.length), r.amount}
		}
	}
	return costs, nil
}

// exceedsLimitError is the error for a cost above most, the amount of a rate.
type exceedsLimitError struct {
	error
	most uint64
}

// checkNames rejects a cost in a dimension that the limit does not count, since
// a misspelt name would cost nothing. Tokens are exempt: they are reported
// whether or not they are limited.
func (l *limit) checkNames(u *volleyv1.LimitUse) error {
	for _, c := range u.GetCosts() {
		if c.GetDimension() == modelTokens || slices.ContainsFunc(l.rates, func(r *rate) bool { return r.dimension == c.GetDimension() }) {
			continue
		}
		var counts []string
		for _, r := range l.rates {
			if !slices.Contains(counts, r.dimension) {
				counts = append(counts, r.dimension)
			}
		}
		return fmt.Errorf("limit %s counts %s, not %q", l.spec.GetName(), cmp.Or(strings.Join(counts, ", "), "nothing but what is held"), c.GetDimension())
	}
	return nil
}

// freeSlots returns how many slots can be granted now.
func (l *limit) freeSlots(now clock.Moment) uint32 {
	if now >= l.inheritedUntil {
		l.inheritedSlots = 0
	}
	taken := uint32(len(l.slots)) + l.inheritedSlots
	if c := l.spec.GetConcurrency(); taken < c {
		return c - taken
	}
	return 0
}

// expireSlots frees the slots whose holders have been silent for too long, and
// returns when the next one expires (0: never).
func (l *limit) expireSlots(now clock.Moment) (next clock.Moment) {
	for token, s := range l.slots {
		if now >= s.until {
			delete(l.slots, token)
			continue
		}
		if next == 0 || s.until < next {
			next = s.until
		}
	}
	if l.inheritedSlots > 0 && (next == 0 || l.inheritedUntil < next) {
		next = l.inheritedUntil
	}
	return next
}

// renewSlots renews the slots that a source reports as held and frees those
// that it has released. It returns the tokens of the slots that the source has
// lost.
func (l *limit) renewSlots(now clock.Moment, src Source, list map[uint64]uint64, heard clock.Moment) (lost []uint64) {
	for token, job := range list {
		s := l.slots[token]
		switch {
		case s != nil && s.source == src:
			s.until = now + clock.Moment(slotLife)
		case s == nil && token < l.tokenCeiling && l.inheritedSlots > 0 && now < l.inheritedUntil:
			// Granted and counted by a previous leader.
			l.inheritedSlots--
			l.slots[token] = &slot{source: src, job: job, until: now + clock.Moment(slotLife)}
		default:
			lost = append(lost, token)
		}
	}
	for token, s := range l.slots {
		if _, has := list[token]; !has && s.source == src && s.given <= heard {
			delete(l.slots, token)
		}
	}
	slices.Sort(lost)
	return lost
}

// applySignal applies what a worker reports about the remote service: refusals, pauses,
// response times and corrected costs.
func (l *limit) applySignal(now clock.Moment, unix int64, s *volleyv1.LimitSignal) {
	l.stats.applySignal(unix, s)
	hold := time.Duration(min(max(s.GetHoldMs(), 0), 366*24*3600*1000)) * time.Millisecond
	if s.GetRefusals() > 0 {
		if now >= l.pausedUntil {
			l.decreasePace(now)
		}
		if hold == 0 {
			switch {
			case now < l.pausedUntil: // these requests were in flight when the pause began
			case l.backoff > 0 && now.Sub(l.pausedUntil) < 4*l.backoff:
				l.backoff = min(2*l.backoff, maxBackoff)
			default:
				l.backoff = initialBackoff
			}
			hold = l.backoff
		}
	}
	if t := now.Add(hold); hold > 0 && t > l.pausedUntil {
		l.pause(t)
	}
	l.adaptToLatency(s)
	if len(s.GetMore())+len(s.GetLess()) > 0 {
		l.ledgerOwner().unsettled = true // write a ledger even if nothing more is granted
	}
	for _, c := range s.GetLess() {
		l.credit(now, c)
	}
	for _, c := range s.GetMore() {
		for _, r := range l.rates {
			if r.dimension == c.GetDimension() && r.dimension != requests {
				r.charge(now, c.GetAmount())
			}
		}
	}
}

// pause grants nothing before t, and no burst at t, when everybody is waiting.
func (l *limit) pause(t clock.Moment) {
	l.pausedUntil = t
	for _, r := range l.rates {
		r.pause(t)
	}
}

// resume ends a pause and the slow-down after refusals. An adaptive limit keeps
// its pace and goes on adapting.
func (l *limit) resume() {
	l.pausedUntil, l.backoff = 0, 0
	for _, r := range l.rates {
		r.pausedUntil = 0
	}
	if !l.spec.GetAdaptive() {
		l.refusedAt = 0
		l.setPace(fullPace)
	}
}

func (l *limit) eachWithKeys(f func(*limit)) {
	f(l)
	for _, k := range l.keys {
		f(k)
	}
}

// update brings the limit up to the present time.
func (l *limit) update(now clock.Moment, unix int64) {
	l.starved = false
	l.tally.rollOver(unix)
	l.increasePace(now)
	if l.nextToken == 0 {
		// Tokens must keep growing when a limit is deleted and created again.
		l.nextToken = max(uint64(unix), 1) << 10
	}
	for _, r := range l.rates {
		r.settleBookings(now)
		r.used.dropExpired(now, r.window)
		if r.budget != nil && r.budget.rollOver(now, unix) {
			r.countedSince = 0
		}
	}
}

// takeSlot takes a slot and returns its token; 0 if the limit has no
// concurrency.
func (l *limit) takeSlot(now, at clock.Moment, w *request) uint64 {
	if l.spec.GetConcurrency() == 0 {
		return 0
	}
	token := l.nextToken
	l.nextToken++
	l.slots[token] = &slot{source: w.source, job: w.job, given: now, until: at + clock.Moment(slotLife)}
	return token
}

// slot is a permit of a limit with a concurrency.
type slot struct {
	source Source
	job    uint64
	given  clock.Moment
	// until is when the slot expires unless it is renewed.
	until clock.Moment
}

func heldSlotsOf(list []*volleyv1.HeldSlot, limit string) map[uint64]uint64 {
	var m map[uint64]uint64
	for _, h := range list {
		if h.GetLimit() == limit {
			if m == nil {
				m = map[uint64]uint64{}
			}
			m[h.GetToken()] = h.GetJob()
		}
	}
	return m
}

// credit returns the unused part of a permit's cost to the rates. It frees future capacity
// only. Budgets always take credits, because bills are for actual use. Other rates do so
// only if the limit asks for it or the cost was a guess: an API that counts a request's
// maximum, as OpenAI's does with max_tokens, would refuse the extra requests.
func (l *limit) credit(now clock.Moment, c *volleyv1.Credit) {
	if l.spec.GetShadow() {
		return // not all of its permits were counted
	}
	for _, r := range l.rates {
		if r.dimension == c.GetDimension() && r.dimension != requests && (l.spec.GetCredit() || c.GetGuessed() || r.budget != nil) {
			r.credit(now, clock.Moment(c.GetAt()), c.GetAmount())
		}
	}
}
