// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"slices"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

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
