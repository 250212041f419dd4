// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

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
	}
	for _, name := range names {
		l := a.limits[name]
		if l.queue.n > 0 {
			sooner(a.serveQueue(now, l))
		}
		if l.waitingRequests == 0 {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(l.keys)) {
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
func (a *Authority) serveQueue(now clock.Moment, l *limit) (again clock.Moment) {
	defer l.queue.unpark()
	for {
		w, path := l.queue.next()
		if w == nil {
			return again
		}
		g := a.grantBlock(now, w)
		if g.n > 0 {
			l.queue.markServed(path, g.took)
			continue
		}
		if g.next > 0 && (again == 0 || g.next < again) {
			again = g.next
		}
		if g.own {
			// The others would only take what this one waits for: a large request
			// would never find room.
			return again
		}
		l.queue.park(path)
	}
}

// grantResult is the result of grantBlock.
type grantResult struct {
	n uint32
	// took is how much of the time of the request's first limit was used, in nanoseconds.
	took int64
	// If nothing was granted, next is when to try again, and own says that the obstacle is the
	// limit in whose queue the request waits.
	next clock.Moment
	own  bool
}

// grantBlock grants the request one block of permits, if it can.
func (a *Authority) grantBlock(now clock.Moment, w *request) grantResult {
	at := now.Add(deliveryLead)
	for i, u := range w.uses {
		l := u.limit
		if l.spec.GetPaused() || l.spec.GetConcurrency() > 0 && l.freeSlots(now) == 0 {
			return grantResult{own: i == 0} // a change, a release or the end of a slot wakes us
		}
		at = max(at, l.pausedUntil, l.grantsFrom, l.spacedUntil)
	}
	at, why := earliestStart(now, w, at)
	if at > now.Add(lookahead) {
		return grantResult{next: at - clock.Moment(refillBelow), own: why == w.uses[0].limit || why == nil}
	}
	b := w.planBlock(at)
	if b.GetCount() == 0 {
		// The next reservation is being written, or is about to be.
		return grantResult{next: now.Add(refillBelow), own: true}
	}
	took := w.recordGrant(now, b)
	r := a.responseFor(w.source)
	r.Blocks = append(r.Blocks, b)
	return grantResult{n: b.GetCount(), took: took}
}
