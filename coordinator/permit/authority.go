// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// lookahead is how far ahead of their time permits are granted. It is also
	// how long the cluster keeps using permits after a request to pause.
	lookahead = 200 * time.Millisecond
	// refillBelow starts the next round of grants when less than this much time is covered by
	// permits.
	refillBelow = 100 * time.Millisecond
	// fairShareQuantum is how much of a limit's time one request gets before the next is served.
	fairShareQuantum = 10 * time.Millisecond
	// deliveryLead is the time allowed for a permit to reach the worker.
	deliveryLead = time.Millisecond
)

// Source identifies a requester of permits: a worker, or a program with its own
// stream. Numbers are never reused.
type Source uint64

// Authority grants the permits of all limits. It lives for one leadership of a
// coordinator. It reads no clock and is not safe for concurrent use.
type Authority struct {
	// Requester returns whom a source's permits for a job (0: no job) are
	// charged to. It must not call the authority. If it is nil, there is only one
	// user.
	Requester func(src Source, job uint64) Requester
	// Budgets are set by the caller, who carries out their stops after each Grant.
	Budgets RunBudgets

	risks    callRisks
	accounts accountTable
	clockID  string
	limits   map[string]*limit
	answers  map[Source]*volleyv1.PermitResponse
	// reserving is the reservation being written to the journal; nil if none is.
	reserving *journalv1.LimitReserve
	// nearlyUsedUp has the rates that NearlyUsedUp has reported.
	nearlyUsedUp map[nearRate]bool
}

// Stored is a limit as it is in the state.
type Stored struct {
	Limit *volleyv1.Limit
	// Ledger is nil if the limit was never used.
	Ledger *journalv1.LimitLedger
	// Tally is nil if no usage was recorded.
	Tally *journalv1.LimitTally
}

// New returns an authority for the limits in the state. clockID identifies the
// machine and boot that now refers to.
func New(clockID string, now clock.Moment, limits []Stored) *Authority {
	a := &Authority{clockID: clockID, accounts: newAccountTable(), limits: map[string]*limit{}, answers: map[Source]*volleyv1.PermitResponse{}}
	for _, l := range limits {
		a.RestoreLimit(now, l)
	}
	return a
}

// RestoreLimit adds a limit with its past use, unless the authority has it already.
func (a *Authority) RestoreLimit(now clock.Moment, l Stored) {
	if a.limits[l.Limit.GetName()] != nil {
		return
	}
	n := newLimit(l.Limit)
	if l.Ledger != nil {
		n.restore(a.clockID, now, l.Ledger)
	}
	n.tally.restore(l.Tally)
	a.limits[l.Limit.GetName()] = n
}

// Set creates a limit or changes its settings.
func (a *Authority) Set(set *volleyv1.Limit) {
	if l := a.limits[set.GetName()]; l != nil {
		changesLedger := set.GetZone() != l.spec.GetZone() || set.GetPausePerCredential() != l.spec.GetPausePerCredential()
		l.unsettled = l.unsettled || changesLedger
		l.configure(set)
		a.recheckRequests(l)
		return
	}
	a.limits[set.GetName()] = newLimit(set)
}

// SetSharing replaces tiers and weights, also for the requests that wait. The authority keeps s.
func (a *Authority) SetSharing(s Sharing) {
	was := a.accounts.sharing.Tiers
	a.accounts.setSharing(s)
	a.eachLimit(func(l *limit) {
		var moved []*request
		l.queue.remove(func(w *request) bool {
			if was[w.jobQueue] == s.Tiers[w.jobQueue] {
				return false
			}
			moved = append(moved, w)
			return true
		})
		for _, w := range moved {
			l.queue.add(w, s.Tiers[w.jobQueue])
		}
	})
}

// Resume ends a pause that the remote service has asked for, and makes a ledger
// due that records it.
func (a *Authority) Resume(name string) {
	if l := a.limits[name]; l != nil {
		l.eachWithKeys((*limit).resume)
		l.unsettled = true
	}
}

// maxPausedKeys bounds LimitInfo.paused_keys and rate_pauses.
const maxPausedKeys = 1000

// Pauses returns the current pauses: first those of whole limits, then those of keys and credentials, then those of jobs
// that wait for a rate. unix is the wall-clock time in milliseconds.
func (a *Authority) Pauses(now clock.Moment, unix int64) []*volleyv1.Pause {
	var whole, ofKeys, ofJobs []*volleyv1.Pause
	for _, name := range slices.Sorted(maps.Keys(a.limits)) {
		if p := a.limits[name].wholePause(now, unix); p != nil {
			whole = append(whole, p)
		}
		ofKeys = append(ofKeys, a.limits[name].pausedKeys(now, unix)...)
		a.limits[name].eachWithKeys(func(l *limit) { ofJobs = append(ofJobs, describeRateWaits(now, unix, listRateWaits(now, l))...) })
	}
	return slices.Concat(whole, ofKeys, ofJobs)
}

// RestorePause continues the pause of a key that an earlier leader knew. Ledgers do not have those.
func (a *Authority) RestorePause(now clock.Moment, unix int64, p *volleyv1.Pause) {
	if l := a.limits[p.GetLimit()]; l != nil && p.GetKey() != "" && l.checkKey(p.GetKey()) == nil {
		l.forKey(p.GetKey()).applySignal(now, &volleyv1.LimitSignal{HoldMs: p.GetUntil() - unix, Reason: p.GetReason(), Job: p.GetJob()})
	}
}

// recheckRequests checks all requests that wait for a limit again, after its settings changed:
// permits may cost something else, or more than the limit ever allows.
func (a *Authority) recheckRequests(l *limit) {
	var waits []*request
	take := func(q *limit) {
		q.queue.remove(func(w *request) bool {
			uses := slices.ContainsFunc(w.uses, func(u limitUse) bool { return u.limit.ledgerOwner() == l })
			if uses {
				waits = append(waits, w)
			}
			return uses
		})
	}
	a.eachLimit(take)
	l.eachWithKeys(take) // l may no longer be in a.limits
	slices.SortFunc(waits, func(v, w *request) int { return cmp.Or(cmp.Compare(v.source, w.source), cmp.Compare(v.id, w.id)) })
	for _, w := range waits {
		requeued := a.enqueue(w.source, w.account, w.jobQueue, &volleyv1.PermitWant{
			Id: w.id, Limits: w.requestedUses, Count: w.remaining, Job: w.job, Priority: w.priority,
			Scope: w.scope, Named: w.named, Guessed: w.guessed, StartsTask: w.startsTask, Risk: w.risk,
		})
		if requeued != nil {
			requeued.budgetOwners = w.budgetOwners // Requester may have forgotten the job since
		}
	}
}

// eachLimit calls f for every limit, including per-key ones.
func (a *Authority) eachLimit(f func(*limit)) {
	for _, l := range a.limits {
		l.eachWithKeys(f)
	}
}

// Delete removes a limit and refuses the requests that wait for it.
func (a *Authority) Delete(name string) {
	if l := a.limits[name]; l != nil {
		delete(a.limits, name)
		a.recheckRequests(l)
	}
}

// Request handles one message from a source. unix is the wall-clock time in
// milliseconds, used for statistics only.
func (a *Authority) Request(now clock.Moment, unix int64, src Source, m *volleyv1.PermitRequest) {
	if len(m.GetCancelled()) > 0 {
		a.cancel(src, m.GetCancelled())
	}
	for _, s := range m.GetSignals() {
		if l := a.limits[s.GetLimit()]; l != nil && !isOfOtherJob(s.GetLimit(), s.GetJob()) {
			l.routeSignal(now, unix, s)
			if len(s.GetMore())+len(s.GetLess()) > 0 {
				l.tally.rollOver(unix)
				requester := a.requester(src, s.GetJob())
				l.tallySignal(src, requester.User, s)
				a.Budgets.correctEstimates(now, requester.BudgetOwners, l.spec, s)
			}
		}
	}
	a.Budgets.noteUnsettled(now, src, clock.Moment(m.GetHeard()), a.budgetOwnersOf(src, m.GetUnsettledJobs()))
	a.risks.noteReport(now, src, m, func(job uint64) BudgetOwners { return a.requester(src, job).BudgetOwners })
	known := 0
	for name, l := range a.limits {
		list := heldSlotsOf(m.GetHeld(), name)
		known += len(list)
		l.refundUnused(src, m.GetUnused())
		if lost := l.renewSlots(now, src, list, clock.Moment(m.GetHeard())); len(lost) > 0 {
			r := a.responseFor(src)
			r.Lost = append(r.Lost, lost...)
		}
	}
	if known < len(m.GetHeld()) { // of limits that were deleted
		for _, h := range m.GetHeld() {
			if a.limits[h.GetLimit()] == nil {
				r := a.responseFor(src)
				r.Lost = append(r.Lost, h.GetToken())
			}
		}
	}
	var from Requester
	var charged *account
	for i, w := range m.GetWants() {
		if i == 0 || w.GetJob() != m.GetWants()[i-1].GetJob() {
			from = a.requester(src, w.GetJob())
			charged = a.accounts.accountOf(from)
		}
		asked := a.enqueue(src, charged, from.Queue, w)
		for k, u := range w.GetLimits() {
			if l := a.limits[u.GetName()]; l != nil {
				c := l.stats.client(now, src, w.GetJob())
				if asked != nil {
					asked.uses[k].client = c
				}
			}
		}
	}
}

// requester returns whom the permits are charged to.
func (a *Authority) requester(src Source, job uint64) Requester {
	if a.Requester == nil {
		return Requester{}
	}
	return a.Requester(src, job)
}

func (a *Authority) budgetOwnersOf(src Source, jobs []uint64) (all []uint64) {
	for _, job := range jobs {
		owners := a.requester(src, job).BudgetOwners
		all = append(all, owners[:]...)
	}
	return all
}

// Leave drops a source's requests when its stream ends. It keeps its slots
// until they expire.
func (a *Authority) Leave(src Source) {
	a.eachLimit(func(l *limit) {
		if l.queue.n > 0 {
			l.queue.remove(func(w *request) bool { return w.source == src })
		}
	})
	delete(a.answers, src)
	a.Budgets.forgetSource(src)
	a.risks.forgetSource(src, math.MaxInt64)
}

func (a *Authority) cancel(src Source, ids []uint64) {
	gone := make(map[uint64]bool, len(ids))
	for _, id := range ids {
		gone[id] = true
	}
	a.eachLimit(func(l *limit) {
		if l.queue.n > 0 {
			l.queue.remove(func(w *request) bool { return w.source == src && gone[w.id] })
		}
	})
}

// enqueue adds a request for permits to its queue. It returns nil if the request is refused.
func (a *Authority) enqueue(src Source, charged *account, jobQueue string, m *volleyv1.PermitWant) *request {
	w := &request{source: src, id: m.GetId(), remaining: max(m.GetCount(), 1), job: m.GetJob(), account: charged, jobQueue: jobQueue, priority: m.GetPriority(), requestedUses: m.GetLimits(), named: m.GetNamed(), guessed: m.GetGuessed()}
	w.scope = m.GetScope()
	w.startsTask = m.GetStartsTask()
	w.risk = m.GetRisk()
	w.budgetOwners = a.requester(src, w.job).BudgetOwners
	refuse := func(reason string) {
		r := a.responseFor(src)
		r.Refused = append(r.Refused, &volleyv1.PermitRefusal{Id: m.GetId(), Reason: reason})
	}
	if len(m.GetLimits()) == 0 {
		refuse("no limit is named")
		return nil
	}
	for _, u := range m.GetLimits() {
		l := a.limits[u.GetName()]
		if l == nil || !mayAskUnder(u.GetName(), m) {
			refuse("there is no limit " + u.GetName())
			return nil
		}
		if err := l.checkKey(u.GetKey()); err != nil {
			refuse(err.Error())
			return nil
		}
		if err := l.checkNames(u); err != nil && m.GetNamed() {
			refuse(err.Error())
			r := a.responseFor(src)
			r.Refused[len(r.Refused)-1].Mistake = true
			return nil
		}
		if l.spec.GetKeyed() {
			l = l.forKey(u.GetKey())
		}
		costs, err := l.costs(u)
		if err != nil {
			refuse(err.Error())
			if e, ok := errors.AsType[*exceedsLimitError](err); ok && m.GetGuessed() {
				r := a.responseFor(src)
				r.Refused[len(r.Refused)-1].Most = e.most
			}
			return nil
		}
		w.uses = append(w.uses, limitUse{limit: l, costs: costs, quantity: max(u.GetQuantity(), 1), spacing: time.Duration(min(max(u.GetSpacingMs(), 0), maxSpacing)) * time.Millisecond})
	}
	w.uses[0].limit.queue.add(w, a.accounts.sharing.Tiers[jobQueue])
	return w
}

func (a *Authority) responseFor(src Source) *volleyv1.PermitResponse {
	r := a.answers[src]
	if r == nil {
		r = &volleyv1.PermitResponse{}
		a.answers[src] = r
	}
	return r
}

// DropCredits removes the credits from a request whose times refer to another
// leader's clock. All permits of earlier leaders count as used.
func DropCredits(m *volleyv1.PermitRequest) {
	for _, s := range m.GetSignals() {
		s.Less = nil
	}
}

// Grant grants the permits that are available now. unix is the wall-clock time
// in milliseconds, for calendar budgets. It returns the response for each
// source, and when to call it again if no request comes first (0: not needed).
func (a *Authority) Grant(now clock.Moment, unix int64) (answers map[Source]*volleyv1.PermitResponse, again clock.Moment) {
	sooner := func(t clock.Moment) {
		if t > 0 && (again == 0 || t < again) {
			again = t
		}
	}
	names := slices.Sorted(maps.Keys(a.limits))
	for _, name := range names {
		l := a.limits[name]
		sooner(l.expireSlots(now))
		l.update(now, unix)
		l.dropIdleKeys(now)
		l.lacksSlots = false
	}
	for _, name := range names {
		l := a.limits[name]
		if l.queue.n > 0 {
			sooner(a.serveQueue(now, l))
		}
		if l.waitingRequests == 0 {
			continue
		}
		for _, key := range l.listAskedKeys() {
			if k := l.keys[key]; k.queue.n > 0 {
				k.update(now, unix)
				sooner(a.serveQueue(now, k))
			}
		}
	}
	answers, a.answers = a.answers, map[Source]*volleyv1.PermitResponse{}
	return answers, again
}

// serveQueue grants the requests in a limit's queue in fair order, up to lookahead. It
// returns when to try again, or 0.
//
// A request for several limits moves to the queue of the one that is scarce, or it would pass all who
// wait there. If several are, it stays, but passes no higher tier.
func (a *Authority) serveQueue(now clock.Moment, l *limit) (again clock.Moment) {
	defer l.queue.unpark()
	wasScarce := l.queue.blocked
	l.queue.blocked = false
	l.queue.stalled = true
	if now >= l.credentialPauses.recheckAt {
		l.queue.requeueAside(a.accounts.sharing.Tiers)
	}
	var path sharePath
	for {
		w := l.queue.next(&path)
		if w == nil {
			return again
		}
		w.affordable = a.Budgets.admitPermits(now, w, a.risks.typicalCosts(w))
		if w.affordable == 0 {
			l.queue.park(&path)
			continue
		}
		if a.skipLongWait(now, w, &path) {
			continue
		}
		l.queue.stalled = false
		w.affordable = min(w.affordable, a.countSafe(now, w))
		if w.affordable == 0 { // the next answer wakes us
			l.queue.park(&path)
			continue
		}
		if w.exceedsCapacity() { // no release helps it, so it must not hold up others
			for _, u := range w.uses {
				u.limit.lacksSlots = true
			}
			l.queue.park(&path)
			continue
		}
		if i := a.scarcerLimit(w, wasScarce); i >= 0 {
			a.moveRequest(w, &path, i)
			continue
		}
		g := a.grantBlock(now, w)
		if g.n > 0 {
			l.queue.markServed(&path, g.took)
			continue
		}
		if g.next > 0 && (again == 0 || g.next < again) {
			again = g.next
		}
		switch {
		case g.obstacle == w.queuedAt:
			// The others would only take what this one waits for: a large request
			// would never find room.
			l.queue.blocked = !g.waitsForLedger || wasScarce
			return again
		case wasScarce && w.queuedAt == 0:
			l.queue.park(&path)
		default:
			w.uses[g.obstacle].limit.queue.blocked = true
			a.moveRequest(w, &path, g.obstacle)
		}
	}
}

// countSafe returns how many of a request's permits may join the calls in flight under all its budgets.
func (a *Authority) countSafe(now clock.Moment, w *request) uint32 {
	most := w.remaining
	if a.risks.isIdleFor(w) {
		return most
	}
	for _, b := range a.listBudgets(w) {
		most = min(most, a.risks.countSafe(now, w, b))
	}
	return most
}

// listBudgets returns the budgets of a request that a call can pass by costing more than its estimate.
func (a *Authority) listBudgets(w *request) []budgetState {
	return appendLimitBudgets(a.Budgets.listStates(w), w)
}

// skipLongWait gets the request at the head of its queue out of the way if it waits for a paused credential or long for
// a rate, and reports whether it did.
func (a *Authority) skipLongWait(now clock.Moment, w *request, path *sharePath) bool {
	l := w.uses[w.queuedAt].limit
	if l.credentialPauses.holdRequest(now, w.scope) {
		l.queue.setNextAside(path)
		return true
	}
	wait := findRateWait(now, w)
	switch {
	case wait.request == nil:
		return false
	case wait.use != w.queuedAt:
		a.moveRequest(w, path, wait.use)
	default:
		l.rates[wait.rate].claimRoom(now, wait)
		l.queue.park(path)
	}
	return true
}

// scarcerLimit returns the position in w.uses of a limit in whose queue the request should wait instead; -1: there
// is none. If its present limit is scarce too, only a higher tier is a reason.
func (a *Authority) scarcerLimit(w *request, presentIsScarce bool) int {
	for i := range w.uses {
		if q := &w.uses[i].limit.queue; i != w.queuedAt && q.blocked && q.n > 0 &&
			(!presentIsScarce || q.hasTierAbove(a.accounts.sharing.Tiers[w.jobQueue])) {
			return i
		}
	}
	return -1
}

// moveRequest moves the request at the head of its queue to that of w.uses[to].
func (a *Authority) moveRequest(w *request, path *sharePath, to int) {
	w.uses[w.queuedAt].limit.queue.removeNext(path)
	w.queuedAt = to
	w.uses[to].limit.queue.add(w, a.accounts.sharing.Tiers[w.jobQueue])
}

// grantResult is the result of grantBlock.
type grantResult struct {
	n uint32
	// took is how much of the time of the limit in whose queue the request waits was used, in nanoseconds.
	took int64
	// If nothing was granted, next is when to try again, and obstacle is the position in request.uses of the
	// limit that it waits for. waitsForLedger: that limit has permits, which no ledger covers yet.
	next           clock.Moment
	obstacle       int
	waitsForLedger bool
}

// grantBlock grants the request one block of permits, if it can.
func (a *Authority) grantBlock(now clock.Moment, w *request) grantResult {
	if u := w.uses[w.queuedAt]; u.limit.isClosed(now, u.quantity) {
		return grantResult{obstacle: w.queuedAt} // a change, a release or the end of a slot wakes us
	}
	at, obstacle := now.Add(deliveryLead), w.queuedAt
	for i, u := range w.uses {
		l := u.limit
		if i != w.queuedAt && l.isClosed(now, u.quantity) {
			return grantResult{obstacle: i}
		}
		if from := max(l.pausedUntil, l.grantsFrom, l.spacedUntil); from > at {
			at, obstacle = from, i
		}
	}
	if at, obstacle = earliestStart(w, at, obstacle); at > now.Add(lookahead) {
		return grantResult{next: at - clock.Moment(refillBelow), obstacle: obstacle}
	}
	b := w.planBlock(at)
	if b.GetCount() == 0 {
		// The next reservation is being written, or is about to be.
		return grantResult{next: now.Add(refillBelow), obstacle: w.queuedAt, waitsForLedger: true}
	}
	a.Budgets.chargeBlock(now, w, b)
	if w.risk != nil && len(a.listBudgets(w)) > 0 {
		b.Budgeted = true
		a.risks.noteGrant(now, w, b.GetCount())
	}
	took := w.recordGrant(now, b)
	r := a.responseFor(w.source)
	r.Blocks = append(r.Blocks, b)
	return grantResult{n: b.GetCount(), took: took}
}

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

// measureDemand sums up the waiting requests in the rates of each limit whose ledger is due.
func (a *Authority) measureDemand() {
	for _, l := range a.limits {
		if l.dueLedgerEnd == 0 {
			continue
		}
		l.wantedSlots = 0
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
				if u.limit.spec.GetNonReplenishable() && !w.exceedsCapacity() {
					u.limit.wantedSlots += uint64(u.quantity)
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
		l.renewsUntil, l.tokenCeiling, l.usedUpCeiling = clock.Moment(m.GetUntil()), m.GetNextToken(), usedUpOf(m)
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

// Client is one job of one source that uses a limit.
type Client struct {
	Source           Source
	Job              uint64
	Granted, Waiting uint64
	Held             uint32
}

// Info returns the current use of a limit, or nil if there is no such limit.
// Clients are returned separately, because only the caller knows the names of
// nodes and jobs. unix is the wall-clock time in milliseconds.
func (a *Authority) Info(now clock.Moment, unix int64, name string) (*volleyv1.LimitInfo, []Client) {
	l := a.limits[name]
	if l == nil {
		return nil, nil
	}
	l.update(now, unix)
	totals := proto.CloneOf(l.tally.totals)
	m := &volleyv1.LimitInfo{
		Limit: l.spec, Granted: totals.GetGranted(), Held: l.heldSlots, UsedUp: l.usedUp,
		Refusals: totals.GetRefusals(), RefusedAtMs: totals.GetRefusedAtMs(), LastRefusal: totals.GetLastRefusal(), Late: totals.GetLate(),
		HoldMs: max(0, l.pausedUntil.Sub(now).Milliseconds()), Today: l.tally.list(false), WouldWait: totals.GetWouldWait(), PaceMilli: uint32(l.pace), Keys: uint32(len(l.keys)),
	}
	m.SpacingUs = l.delay.Microseconds()
	m.PausedKeys = l.pausedKeys(now, unix)
	m.PausedKeys = m.PausedKeys[:min(len(m.PausedKeys), maxPausedKeys)]
	for _, p := range m.GetPausedKeys() {
		p.Key = pausescope.KeyOf(p)
	}
	for _, r := range l.rates {
		if r.budget != nil {
			m.Used = append(m.Used, r.budget.spent)
		} else {
			m.Used = append(m.Used, r.used.usedInWindow(now, int64(r.length)))
		}
	}
	m.NextMs = l.nextPermitAt(now).Sub(now).Milliseconds()
	if !l.spec.GetKeyed() {
		addRateStates(m, now, unix, l)
	}

	all := map[client]*Client{}
	of := func(k client) *Client {
		if all[k] == nil {
			all[k] = &Client{Source: k.source, Job: k.job}
		}
		return all[k]
	}
	for _, s := range l.slots {
		of(client{s.source, s.job}).Held += s.quantity
	}
	a.eachLimit(func(q *limit) {
		if l.waitingRequests == 0 {
			return
		}
		q.queue.each(func(w *request) {
			if slices.ContainsFunc(w.uses, func(u limitUse) bool { return u.limit.ledgerOwner() == l }) {
				m.Waiting += uint64(w.remaining)
				of(client{w.source, w.job}).Waiting += uint64(w.remaining)
			}
		})
	})
	for k, s := range l.stats.clients {
		if all[k] != nil || now.Sub(s.asked) < clientRetention {
			of(k).Granted = s.granted
		}
	}
	list := make([]Client, 0, len(all))
	for _, c := range all {
		list = append(list, *c)
	}
	slices.SortFunc(list, func(x, y Client) int {
		return cmp.Or(cmp.Compare(y.Held, x.Held), cmp.Compare(y.Granted, x.Granted), cmp.Compare(y.Waiting, x.Waiting), cmp.Compare(x.Source, y.Source), cmp.Compare(x.Job, y.Job))
	})
	return m, list[:min(len(list), maxClients)]
}

const (
	// A rate is nearly used up from nearPercent on, until it falls below
	// farPercent.
	nearPercent = 80
	farPercent  = 70
	// nearWindow is the shortest window that gets a notice. A shorter one would
	// have moved on before anybody reads the log.
	nearWindow = time.Hour
)

// Notice says that a rate is nearly used up.
type Notice struct {
	Limit string
	// Rate is the configured rate. It must not be modified.
	Rate *volleyv1.Rate
	Used uint64
}

// nearRate identifies a rate for which a notice was given.
type nearRate struct {
	limit     *limit
	dimension string
	id        int64
}

// NearlyUsedUp returns the calendar budgets and long-window rates that have
// become nearly used up since the last call, as of the last Grant. Each is
// reported once, until its use falls below farPercent.
func (a *Authority) NearlyUsedUp() []Notice {
	var list []Notice
	var near map[nearRate]bool
	for name, l := range a.limits {
		if startrate.IsLimitName(name) { // a job is meant to use all of its rate
			continue
		}
		for i, r := range l.rates {
			if r.budget == nil && r.length < nearWindow {
				continue
			}
			used := r.used.total
			if r.budget != nil {
				used = r.budget.spent
			}
			k := nearRate{l, r.dimension, r.id()}
			least := uint64(nearPercent)
			if a.nearlyUsedUp[k] {
				least = farPercent
			}
			if 100*min(used, r.amount) < least*r.amount {
				continue
			}
			if near == nil {
				near = map[nearRate]bool{}
			}
			near[k] = true
			if !a.nearlyUsedUp[k] {
				list = append(list, Notice{name, l.spec.GetRates()[i], used})
			}
		}
	}
	a.nearlyUsedUp = near
	slices.SortStableFunc(list, func(x, y Notice) int { return strings.Compare(x.Limit, y.Limit) })
	return list
}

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
