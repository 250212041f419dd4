// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"fmt"
	"math"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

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

// checkKey returns an error if a key is missing, unexpected or too long.
func (l *limit) checkKey(key string) error {
	switch n := len(key); {
	case n > maxKey:
		return fmt.Errorf("a key of the limit %s has %d characters, at most %d are allowed", l.spec.GetName(), n, maxKey)
	case n == 0 && l.spec.GetKeyed():
		return fmt.Errorf("the limit %s is for each key by itself, and none is named: say for whom it is, as --key example.com", l.spec.GetName())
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
	if !l.spec.GetKeyed() {
		l.applySignal(now, unix, s)
		return
	}
	l.stats.applySignal(unix, s)
	if n := len(s.GetKey()); n > 0 {
		if n <= maxKey {
			l.forKey(s.GetKey()).applySignal(now, unix, s)
		}
		return
	}
	for _, k := range l.keys {
		k.applySignal(now, unix, s)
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
