// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"time"

	"github.com/volley-batch/volley/coordinator/internal/siteturns"
	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// longPause is a second more than the pause for which workers postpone tasks.
	longPause = 11 * time.Second
	// prefetchSpacing is the spacing below which workers may hold permits that no request waits for.
	prefetchSpacing = 60 * time.Millisecond
)

// PaceOf returns how a key of a limit gets permits. It is zero unless the limit has keys.
func (a *Authority) PaceOf(now clock.Moment, name, key string) siteturns.Pace {
	l := a.limits[name]
	if l == nil || !l.spec.GetKeyed() {
		return siteturns.Pace{}
	}
	k := l.keys[key]
	if k == nil {
		return siteturns.Pace{Spacing: evenSpacing(l), HasLongPause: l.spec.GetPaused()}
	}
	pace := siteturns.Pace{
		Wait: max(k.grantsFrom, k.pausedUntil, k.spacedUntil, now).Sub(now), Spacing: max(evenSpacing(k), k.spacedUntil.Sub(k.lastPermitAt)),
		IsInUse: true, HasLongPause: l.spec.GetPaused() || k.pausedUntil.Sub(now) >= longPause,
	}
	if l.spec.GetShadow() {
		return pace
	}
	pace.Wait = k.nextPermitAt(now).Sub(now)
	if pace.Spacing < prefetchSpacing {
		pace.Wait = max(pace.Wait-lookahead, 0)
	} else {
		k.queue.each(func(w *request) { pace.Requests += int(w.remaining) })
	}
	return pace
}

// evenSpacing is the time between two requests that the rates of a limit call for.
func evenSpacing(l *limit) (spacing time.Duration) {
	for i, r := range l.rates {
		isSpread := r.dimension == requests && r.budget == nil && spreadsPermits(l.spec, i)
		if isSpread && !l.spec.GetShadow() {
			spacing = max(spacing, time.Duration(r.timeFor(1)))
		}
	}
	return spacing
}
