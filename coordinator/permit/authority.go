// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/clock"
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
	// User returns the user to whom a source's permits for a job (0: no job) are
	// charged. It must not call the authority. If it is nil, there is only one
	// user.
	User func(src Source, job uint64) string

	// users numbers the users that have asked; names has their names by that number.
	users   map[string]uint64
	names   []string
	clockID string
	limits  map[string]*limit
	answers map[Source]*volleyv1.PermitResponse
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
	a := &Authority{clockID: clockID, users: map[string]uint64{}, limits: map[string]*limit{}, answers: map[Source]*volleyv1.PermitResponse{}}
	for _, l := range limits {
		n := newLimit(l.Limit)
		if l.Ledger != nil {
			n.restore(clockID, now, l.Ledger)
		}
		n.tally.restore(l.Tally)
		a.limits[l.Limit.GetName()] = n
	}
	return a
}

// Set creates a limit or changes its settings.
func (a *Authority) Set(set *volleyv1.Limit) {
	if l := a.limits[set.GetName()]; l != nil {
		l.configure(set)
		a.recheckRequests(l)
		return
	}
	a.limits[set.GetName()] = newLimit(set)
}

// Resume ends a pause that the remote service has asked for, and makes a ledger
// due that records it.
func (a *Authority) Resume(name string) {
	if l := a.limits[name]; l != nil {
		l.eachWithKeys((*limit).resume)
		l.unsettled = true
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
		a.enqueue(w.source, w.user, &volleyv1.PermitWant{Id: w.id, Limits: w.requestedUses, Count: w.remaining, Job: w.job, Priority: w.priority, Named: w.named, Guessed: w.guessed})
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
		if l := a.limits[s.GetLimit()]; l != nil {
			l.routeSignal(now, unix, s)
			if len(s.GetMore())+len(s.GetLess()) > 0 {
				l.tally.rollOver(unix)
				l.tallySignal(a.names[a.userNumber(src, s.GetJob())], s)
			}
		}
	}
	known := 0
	for name, l := range a.limits {
		list := heldSlotsOf(m.GetHeld(), name)
		known += len(list)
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
	var user uint64
	for i, w := range m.GetWants() {
		if i == 0 || w.GetJob() != m.GetWants()[i-1].GetJob() {
			user = a.userNumber(src, w.GetJob())
		}
		asked := a.enqueue(src, user, w)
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

// userNumber returns the number of the user to whom the permits are charged.
func (a *Authority) userNumber(src Source, job uint64) uint64 {
	name := ""
	if a.User != nil {
		name = a.User(src, job)
	}
	n, known := a.users[name]
	if !known {
		n = uint64(len(a.users))
		a.users[name], a.names = n, append(a.names, name)
	}
	return n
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
func (a *Authority) enqueue(src Source, user uint64, m *volleyv1.PermitWant) *request {
	w := &request{source: src, id: m.GetId(), remaining: max(m.GetCount(), 1), job: m.GetJob(), user: user, userName: a.names[user], priority: m.GetPriority(), requestedUses: m.GetLimits(), named: m.GetNamed(), guessed: m.GetGuessed()}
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
		if l == nil {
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
		w.uses = append(w.uses, limitUse{limit: l, costs: costs, spacing: time.Duration(min(max(u.GetSpacingMs(), 0), maxSpacing)) * time.Millisecond})
	}
	w.uses[0].limit.queue.add(w)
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
