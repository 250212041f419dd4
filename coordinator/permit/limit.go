// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// SlotTTL is how long the holder of a slot may be silent. It is also how long
	// a new leader keeps slots whose holders have not reported to it.
	SlotTTL = 10 * time.Second
	// clockDriftDivisor bounds how much the speeds of two clocks differ: by one part in this
	// many.
	clockDriftDivisor = 100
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
	serverPause
	credentialPauses credentialPauses

	// slots has the permits that hold slots, by token. heldSlots is the sum of their quantities.
	slots     map[uint64]*slot
	heldSlots uint32
	// usedUp counts the slots that a non-replenishable limit has granted. The durable ledger covers
	// usedUpCeiling of them, and wantedSlots is the demand for which the next one is made.
	usedUp, usedUpCeiling, wantedSlots uint64
	// lacksSlots is set when a request waits for slots of this limit, or for more than another has at all.
	lacksSlots bool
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
	l.tally.totals = &journalv1.LimitTotals{}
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
		if n.budget != nil {
			n.budget.setZone(set.GetZone())
		}
		l.rates = append(l.rates, n)
	}
	if !set.GetPausePerCredential() {
		l.credentialPauses = credentialPauses{}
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
			unit := r.dimension
			if l.spec.GetRates()[i].GetMoney() {
				unit = "millionths of the currency"
			}
			return nil, &exceedsLimitError{fmt.Errorf("it costs %d %s, but limit %s allows only %d in %s: it would never start", costs[i], unit, l.spec.GetName(), r.amount, r.length), r.amount}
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
		isPriced := c.GetDimension() == bill.MoneyDimension && len(l.spec.GetPrices()) > 0 // the worker adds it to stated costs
		if c.GetDimension() == modelTokens || isPriced || slices.ContainsFunc(l.rates, func(r *rate) bool { return r.dimension == c.GetDimension() }) {
			continue
		}
		var counts []string
		for _, r := range l.rates {
			if !slices.Contains(counts, r.dimension) {
				counts = append(counts, r.dimension)
			}
		}
		return fmt.Errorf("limit %s counts %s, not %q", l.spec.GetName(), cmp.Or(strings.Join(counts, ", "), "only concurrency"), c.GetDimension())
	}
	return nil
}

func (l *limit) hasConcurrency() bool {
	return l.spec.GetConcurrency() > 0 || l.spec.GetZeroConcurrency()
}

// isClosed reports whether the limit grants no permit of this quantity until it is changed or slots come free.
func (l *limit) isClosed(now clock.Moment, quantity uint32) bool {
	short := l.hasConcurrency() && l.freeSlots(now) < quantity
	l.lacksSlots = l.lacksSlots || short
	return short || l.spec.GetPaused()
}

// slotsWhenIdle returns how many slots would be free if all permits were released.
func (l *limit) slotsWhenIdle() uint32 {
	c := uint64(l.spec.GetConcurrency())
	return uint32(c - min(c, l.usedUp))
}

// freeSlots returns how many slots can be granted now.
func (l *limit) freeSlots(now clock.Moment) uint32 {
	if now >= l.inheritedUntil {
		l.inheritedSlots = 0
	}
	if l.spec.GetNonReplenishable() {
		return l.slotsWhenIdle()
	}
	c := l.spec.GetConcurrency()
	return c - min(c, l.takenSlots())
}

// takenSlots counts the slots that are held, or may be.
func (l *limit) takenSlots() uint32 {
	return uint32(min(uint64(l.heldSlots)+uint64(l.inheritedSlots), math.MaxUint32))
}

func (l *limit) addSlot(token uint64, s *slot) {
	l.slots[token] = s
	l.heldSlots += s.quantity
}

func (l *limit) dropSlot(token uint64) {
	l.heldSlots -= l.slots[token].quantity
	delete(l.slots, token)
}

// refundUnused gives a non-replenishable limit the slots of permits back that a source has not used.
func (l *limit) refundUnused(src Source, unused []*volleyv1.UnusedPermit) {
	if !l.spec.GetNonReplenishable() {
		return
	}
	for _, p := range unused {
		for _, token := range p.GetTokens() {
			// Another limit may have the same token.
			if s := l.slots[token]; s != nil && s.source == src && s.want == p.GetId() && s.want != 0 {
				l.usedUp, l.unsettled = l.usedUp-uint64(s.quantity), true
				l.dropSlot(token)
			}
		}
	}
}

// expireSlots frees the slots whose holders have been silent for too long, and
// returns when the next one expires (0: never).
func (l *limit) expireSlots(now clock.Moment) (next clock.Moment) {
	for token, s := range l.slots {
		if now >= s.until {
			l.dropSlot(token)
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
func (l *limit) renewSlots(now clock.Moment, src Source, list map[uint64]*volleyv1.HeldSlot, heard clock.Moment) (lost []uint64) {
	for token, h := range list {
		s, quantity := l.slots[token], max(h.GetQuantity(), 1)
		switch {
		case s != nil && s.source == src:
			s.until = now + clock.Moment(slotLife)
		case s == nil && token < l.tokenCeiling && l.inheritedSlots >= quantity && now < l.inheritedUntil:
			// Granted and counted by a previous leader.
			l.inheritedSlots -= quantity
			l.addSlot(token, &slot{source: src, job: h.GetJob(), quantity: quantity, until: now + clock.Moment(slotLife)})
		default:
			lost = append(lost, token)
		}
	}
	for token, s := range l.slots {
		if _, has := list[token]; !has && s.source == src && s.given <= heard {
			l.dropSlot(token)
		}
	}
	slices.Sort(lost)
	return lost
}

// applySignal applies what a worker reports about the remote service: refusals, pauses,
// response times and corrected costs.
func (l *limit) applySignal(now clock.Moment, s *volleyv1.LimitSignal) {
	l.applyRefusals(now, s)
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

// applyRefusals pauses what the server has refused. One exhausted credential is no sign that the rates are too high
// for the others, so it slows down only a limit that is to find its rate by refusals.
func (l *limit) applyRefusals(now clock.Moment, s *volleyv1.LimitSignal) {
	if l.spec.GetPausePerCredential() {
		if isNew, ok := l.credentialPauses.pauseScope(now, s); ok {
			if isNew && l.spec.GetAdaptive() {
				l.decreasePace(now)
			}
			return
		}
	}
	if s.GetRefusals() > 0 && now >= l.pausedUntil {
		l.decreasePace(now)
	}
	if l.extendPause(now, s) {
		l.pause(l.pausedUntil)
	}
}

// pause grants nothing before t, and no burst at t, when everybody is waiting.
func (l *limit) pause(t clock.Moment) {
	l.pausedUntil = t
	for _, r := range l.rates {
		r.pause(t)
	}
}

// nextPermitAt returns when the cheapest permit can be granted.
func (l *limit) nextPermitAt(now clock.Moment) clock.Moment {
	next := max(now, l.grantsFrom, l.pausedUntil, l.spacedUntil)
	for _, r := range l.rates {
		cost := uint64(0)
		if r.dimension == requests {
			cost = 1
		}
		next = max(next, r.earliest(next, cost))
	}
	return next
}

// wholePause returns the pause of the limit as a whole, or nil. unix is the wall-clock time in milliseconds.
func (l *limit) wholePause(now clock.Moment, unix int64) *volleyv1.Pause {
	switch {
	case l.spec.GetPaused():
		return &volleyv1.Pause{Limit: l.spec.GetName()}
	case l.pausedUntil > now:
		return l.describePause(now, unix, l.spec.GetName(), "")
	}
	return nil
}

// pausedKeys returns the pauses of single keys and credentials, the longest first.
func (l *limit) pausedKeys(now clock.Moment, unix int64) (list []*volleyv1.Pause) {
	list = l.credentialPauses.describePauses(now, unix, l.spec.GetName())
	for key, k := range l.keys {
		if k.pausedUntil > now {
			list = append(list, k.describePause(now, unix, l.spec.GetName(), key))
		}
	}
	slices.SortFunc(list, func(a, b *volleyv1.Pause) int {
		return cmp.Or(cmp.Compare(b.GetUntil(), a.GetUntil()), strings.Compare(a.GetKey(), b.GetKey()))
	})
	return list
}

// resume ends a pause and the slow-down after refusals. An adaptive limit keeps
// its pace and goes on adapting.
func (l *limit) resume() {
	l.serverPause = serverPause{}
	l.credentialPauses = credentialPauses{}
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
	if l.queue.n == 0 {
		l.queue.stalled = false
	}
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

// takeSlots takes the slots of a permit and returns their token; 0 if the limit has no
// concurrency.
func (l *limit) takeSlots(now, at clock.Moment, w *request, quantity uint32) uint64 {
	if !l.hasConcurrency() {
		return 0
	}
	token := l.nextToken
	l.nextToken++
	l.addSlot(token, &slot{source: w.source, job: w.job, want: w.id, quantity: quantity, given: now, until: at + clock.Moment(slotLife)})
	if l.spec.GetNonReplenishable() {
		l.usedUp += uint64(quantity)
	}
	return token
}

// slot is a permit of a limit with a concurrency.
type slot struct {
	source Source
	job    uint64
	// want is the id of its request; 0: a previous leader has granted it.
	want     uint64
	quantity uint32
	given    clock.Moment
	// until is when the slot expires unless it is renewed.
	until clock.Moment
}

func heldSlotsOf(list []*volleyv1.HeldSlot, limit string) map[uint64]*volleyv1.HeldSlot {
	var m map[uint64]*volleyv1.HeldSlot
	for _, h := range list {
		if h.GetLimit() == limit {
			if m == nil {
				m = map[uint64]*volleyv1.HeldSlot{}
			}
			m[h.GetToken()] = h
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
	at := clock.Moment(c.GetAt())
	if at > now && (!c.GetGuessed() || at > l.lastPermitAt) {
		return // only a whole permit can come back before its time
	}
	for _, r := range l.rates {
		if r.dimension == c.GetDimension() && (c.GetGuessed() || r.dimension != requests && (l.spec.GetCredit() || r.budget != nil)) {
			r.credit(now, at, c.GetAmount(), at == l.lastPermitAt)
		}
	}
}

const (
	maxKey = 253 // a domain name
	// maxSpacing is an hour, in milliseconds.
	maxSpacing = 3_600_000
	// keySweepInterval is how often idle keys are dropped.
	keySweepInterval = 10 * time.Second
)

// forKey returns the limit for one key of a keyed limit. It is created on first use and
// dropped when idle. Keys are not journaled: their permits are covered by the parent's
// ledger, and after a change of leader each key starts one spacing after that ledger's end.
func (l *limit) forKey(name string) *limit {
	if k := l.keys[name]; k != nil {
		return k
	}
	k := newLimit(l.spec)
	k.parent, k.grantsFrom = l, l.grantsFrom
	k.inheritFrom(l)
	if l.grantsFrom > 0 {
		for _, r := range k.rates {
			r.nextEvenSlot = l.grantsFrom + clock.Moment(r.timeFor(1))
		}
	}
	if l.keys == nil {
		l.keys = map[string]*limit{}
	}
	l.keys[name] = k
	return k
}

// listAskedKeys returns the keys that requests wait for, sorted. They are few among those of a crawl.
func (l *limit) listAskedKeys() (names []string) {
	for name, k := range l.keys {
		if k.waitingRequests > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// checkKey returns an error if a key is missing, unexpected or too long.
func (l *limit) checkKey(key string) error {
	switch n := len(key); {
	case n > maxKey:
		return fmt.Errorf("a key of the limit %s has %d characters, at most %d are allowed", l.spec.GetName(), n, maxKey)
	case n == 0 && l.spec.GetKeyed():
		return fmt.Errorf("the limit %s is per key, and no key is given: name one, as in --key example.com", l.spec.GetName())
	case n > 0 && !l.spec.GetKeyed():
		return fmt.Errorf("the limit %s has no keys, and %q is named: leave it out, or make a limit with --per-key", l.spec.GetName(), key)
	}
	return nil
}

// inheritFrom gives a key its parent's pace. A key has no burst and no ledger of its own.
func (l *limit) inheritFrom(parent *limit) {
	l.setPace(parent.pace)
	for _, r := range l.rates {
		r.burst, r.allowance = 1, math.MaxUint64
	}
}

// routeSignal applies a signal to the key that it names, or to all keys if it names none.
// Statistics are kept for the whole limit.
func (l *limit) routeSignal(now clock.Moment, unix int64, s *volleyv1.LimitSignal) {
	if s.GetRefusals() > 0 || s.GetLate() > 0 {
		l.tally.countSignal(unix, s)
		l.unsettled = true // journal it even if nothing more is granted
	}
	if !l.spec.GetKeyed() {
		l.applySignal(now, s)
		return
	}
	if n := len(s.GetKey()); n > 0 {
		if n <= maxKey {
			l.forKey(s.GetKey()).applySignal(now, s)
		}
		return
	}
	for _, k := range l.keys {
		k.applySignal(now, s)
	}
}

// dropIdleKeys drops keys whose next permit could be granted at once. Creating such a key
// again changes nothing.
func (l *limit) dropIdleKeys(now clock.Moment) {
	if now.Sub(l.swept) < keySweepInterval {
		return
	}
	l.swept = now
	for name, k := range l.keys {
		idle := k.waitingRequests == 0 && now >= max(k.pausedUntil, k.spacedUntil) && k.pace == l.pace
		for _, r := range k.rates {
			r.used.dropExpired(now, r.window)
			idle = idle && now >= r.evenSlot() && len(r.booked) == 0
		}
		if idle {
			delete(l.keys, name)
		}
	}
}

// ledgerOwner returns the limit whose ledger covers l's permits: the parent for a key,
// otherwise l.
func (l *limit) ledgerOwner() *limit {
	if l.parent != nil {
		return l.parent
	}
	return l
}

// After refusals only a fraction of the rates is granted: they are set too high, or somebody
// else uses the service too. Additive increase and multiplicative decrease (AIMD) lets
// independent users converge on equal shares (Chiu and Jain, 1989).
const (
	// paceDecrease is the factor applied to the pace after a refusal, in thousandths.
	paceDecrease = 700
	// paceIncrease is added to the pace each second, in thousandths.
	paceIncrease = 10
	// minPace is the floor of the pace, and where an adaptive limit starts.
	minPace = fullPace / 10
	// refusalWindow is how close two refusals must be to slow down a limit. An adaptive limit
	// slows down at the first.
	refusalWindow = time.Minute
)

// decreasePace handles a refusal. The caller filters out those of requests that were in
// flight at the previous one.
func (l *limit) decreasePace(now clock.Moment) {
	if l.spec.GetAdaptive() || l.refusedAt > 0 && now.Sub(l.refusedAt) < refusalWindow {
		l.setPace(max(l.pace*paceDecrease/fullPace, minPace))
	}
	l.refusedAt, l.paceChangedAt = now, now
}

// increasePace raises the pace for each second without a pause.
func (l *limit) increasePace(now clock.Moment) {
	if l.pace == fullPace || now < l.pausedUntil || l.paceChangedAt == 0 {
		l.paceChangedAt = now
		return
	}
	if steps := now.Sub(l.paceChangedAt) / time.Second; steps > 0 {
		l.paceChangedAt = l.paceChangedAt.Add(steps * time.Second)
		l.setPace(min(l.pace+uint64(min(steps, fullPace))*paceIncrease, fullPace))
	}
}

func (l *limit) setPace(pace uint64) {
	l.pace = pace
	for _, r := range l.rates {
		r.pace = pace
	}
}

// maxDelay is the largest spacing that slow responses can impose on requests.
const maxDelay = time.Minute

// targetInFlight returns how many requests an adaptive limit aims to have in flight; 0 if it
// has no target.
func (l *limit) targetInFlight() float64 {
	switch {
	case !l.spec.GetAdaptive():
		return 0
	case l.spec.GetTarget() == 0 && l.spec.GetKeyed():
		return 1
	}
	return float64(l.spec.GetTarget())
}

// adaptToLatency adjusts the delay between permits to measured response times: a busy server
// slows down before it refuses. The rule is Scrapy's AutoThrottle
// (docs.scrapy.org/en/latest/topics/autothrottle.html): one request every latency/N keeps N
// in flight; each response moves the delay towards that value; errors, which are often
// quick, never shorten it. Scrapy moves half of the way. With many responses that would
// oscillate, so each moves it by 1/(N+1).
func (l *limit) adaptToLatency(s *volleyv1.LimitSignal) {
	n := l.targetInFlight()
	if n == 0 {
		return
	}
	move := func(a *volleyv1.Answers, shorter bool) {
		if a.GetCount() == 0 {
			return
		}
		aim := min(float64(max(a.GetTookUs(), 0))*float64(time.Microsecond)/float64(a.GetCount())/n, float64(maxDelay))
		was := float64(l.delay)
		switch {
		case was == 0:
			was = aim
		case aim < was && !shorter:
			return
		}
		l.delay = time.Duration(aim + (was-aim)*math.Pow(n/(n+1), float64(a.GetCount())))
	}
	move(s.GetAnswers(), true)
	move(s.GetErrors(), false)
}

// willGrantSoon says whether the limit is likely to grant permits soon: not while all slots
// are held for long, and not while the next permit is far off.
func (l *limit) willGrantSoon(now clock.Moment) bool {
	if l.waitingRequests == 0 || l.spec.GetPaused() || l.pausedUntil.Sub(now) > ledgerTerm {
		return false
	}
	if l.queue.stalled && !l.starved {
		return false
	}
	return !l.hasConcurrency() || l.freeSlots(now) > 0 && (l.starved || !l.lacksSlots) || l.nextToken != l.tokenAtLedger
}

// writeLedger makes the ledger of what was used, and of what may be used until end.
func (l *limit) writeLedger(clockID string, now, end clock.Moment) *journalv1.LimitLedger {
	m := &journalv1.LimitLedger{Limit: l.spec.GetName(), Clock: clockID, Cut: int64(now), Until: int64(end), NextToken: l.nextToken}
	if l.pausedUntil > now {
		m.Hold = int64(l.pausedUntil)
	}
	m.CredentialPauses = l.credentialPauses.writeLedger(now)
	// Once this ledger is durable, which may be long before this leader learns of
	// it, a successor counts from its end and not from that of the previous one.
	l.renewsUntil = min(l.renewsUntil, end)
	l.tokenAtLedger = l.nextToken
	if end > now.Add(ledgerTerm) {
		m.RenewsOnly, end = true, now
	}
	usedUp := l.usedUp
	if m.Held = l.takenSlots(); end > now {
		m.NextToken += tokensAhead
		m.Held = max(m.GetHeld(), l.spec.GetConcurrency())
		usedUp += min(l.wantedSlots, uint64(l.slotsWhenIdle()))
	}
	if l.spec.GetNonReplenishable() {
		l.usedUpCeiling = min(l.usedUpCeiling, usedUp)
		m.Rates = append(m.Rates, &journalv1.RateLedger{Dimension: usedUpDimension, Spent: usedUp})
	}
	for _, r := range l.rates {
		m.Rates = append(m.Rates, r.writeLedger(now, end))
	}
	return m
}

// usedUpDimension marks the entry of a ledger that has the slots which a non-replenishable limit has granted, or
// may grant under the ledger. No rate can have this name.
const usedUpDimension = "slots used up"

func usedUpOf(m *journalv1.LimitLedger) uint64 {
	for _, r := range m.GetRates() {
		if r.GetDimension() == usedUpDimension {
			return r.GetSpent()
		}
	}
	return 0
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
	l.inheritedSlots, l.usedUp = m.GetHeld(), usedUpOf(m)
	l.inheritedUntil = max(end, now) + clock.Moment(slotLife)
	if l.spec.GetPausePerCredential() {
		l.credentialPauses.restoreFromLedger(m.GetCredentialPauses(), shift)
	}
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
			r.budget.restoreFromLedger(o)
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

// tallyGrant counts n permits of a request.
func (l *limit) tallyGrant(c *clientStats, u *limitUse, user string, job uint64, n uint32) {
	if c.today == nil || c.day != l.tally.day {
		c.day, c.today = l.tally.day, l.tally.usageOf(usageKey{user, job})
	}
	c.today.permits += uint64(n)
	for i, r := range u.limit.rates {
		if cost := u.costs[i]; cost > 0 && r.dimension != requests && !slices.ContainsFunc(u.limit.rates[:i], func(o *rate) bool { return o.dimension == r.dimension }) {
			c.today.add(r.dimension, int64(cost*uint64(n)))
		}
	}
	l.tally.markChanged(c.today)
}

// tallySignal counts the corrections of estimated costs, and takes unused permits off.
func (l *limit) tallySignal(src Source, user string, s *volleyv1.LimitSignal) {
	u := l.tally.usageOf(usageKey{user, s.GetJob()})
	counts := func(dimension string) bool {
		return dimension != requests && slices.ContainsFunc(l.rates, func(r *rate) bool { return r.dimension == dimension })
	}
	for _, c := range s.GetMore() {
		if counts(c.GetDimension()) {
			u.add(c.GetDimension(), int64(min(c.GetAmount(), 1<<62)))
		}
	}
	for _, c := range s.GetLess() {
		if counts(c.GetDimension()) {
			u.add(c.GetDimension(), -int64(min(c.GetAmount(), 1<<62)))
		} else if c.GetDimension() == requests && c.GetGuessed() {
			unused := min(u.permits, c.GetAmount())
			u.permits -= unused
			l.tally.totals.Granted -= min(l.tally.totals.Granted, unused)
			if asker := l.stats.clients[client{src, s.GetJob()}]; asker != nil {
				asker.granted -= min(asker.granted, unused)
			}
		}
	}
	l.tally.markChanged(u)
}
