// SPDX-License-Identifier: Apache-2.0

package spotpolicy

import (
	"math"
	"time"
)

const (
	// An offer that nobody has tried counts as one machine that lived this long.
	assumedLife = 8 * time.Hour
	// What was seen counts half after this time, so that a bad offer gets another chance.
	halfLife = 48 * time.Hour
	// Being refused for this long counts like one reclaim: what is scarce is soon taken back.
	refusedPerReclaim = 6 * time.Hour
)

// History estimates how long Spot machines live. The zero value knows nothing. It is not safe for
// concurrent use.
type History struct {
	offers map[string]experience
	latest time.Time
}

type experience struct {
	hoursLived, reclaims float64
	available            bool
	at                   time.Time
}

// Observe notes that a machine of an offer has started or still runs, or else that it was refused or reclaimed.
func (h *History) Observe(offer string, available bool, at time.Time) {
	if h.offers == nil {
		h.offers = map[string]experience{}
	}
	seen, known := h.offers[offer]
	if known {
		// Nothing is known about a long time between two observations.
		hours := min(max(at.Sub(seen.at), 0), time.Hour).Hours()
		seen = seen.fadedUntil(at)
		switch {
		case seen.available && available:
			seen.hoursLived += hours
		case seen.available:
			seen.reclaims++
		default:
			seen.reclaims += hours / refusedPerReclaim.Hours()
		}
	}
	seen.available, seen.at = available, at
	h.offers[offer], h.latest = seen, at
}

// ExpectedLife returns the mean life of a machine of the offer.
func (h *History) ExpectedLife(offer string) time.Duration {
	seen := h.offers[offer].fadedUntil(h.latest)
	return time.Duration((seen.hoursLived + assumedLife.Hours()) / (seen.reclaims + 1) * float64(time.Hour))
}

func (e experience) fadedUntil(now time.Time) experience {
	weight := math.Exp2(-max(now.Sub(e.at), 0).Hours() / halfLife.Hours())
	e.hoursLived *= weight
	e.reclaims *= weight
	return e
}
