// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"slices"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// historyBuckets is the number of buckets per window. A use counts as made at the time of
// the last one in its bucket, which errs on the safe side.
const historyBuckets = 1024

// history is the amounts used, in order of time.
type history struct {
	uses []use
	// bucketStart is the time of the first use in the last bucket.
	bucketStart clock.Moment
	total       uint64
	// bucketWidth is in nanoseconds.
	bucketWidth int64
}

func (h *history) add(u use) {
	h.total += u.amount
	if n := len(h.uses); n > 0 {
		last := &h.uses[n-1]
		u.at = max(u.at, last.at)
		if int64(u.at-h.bucketStart) < h.bucketWidth {
			last.at, last.amount = u.at, last.amount+u.amount
			return
		}
	}
	h.bucketStart = u.at
	h.uses = append(h.uses, u)
}

// dropExpired drops the uses that lie in no window ending at t or later.
func (h *history) dropExpired(t clock.Moment, window int64) {
	n := 0
	for n < len(h.uses) && int64(t-h.uses[n].at) >= window {
		h.total -= h.uses[n].amount
		n++
	}
	if n > 0 {
		h.uses = h.uses[:copy(h.uses, h.uses[n:])]
	}
}

// usedInWindow returns the amount used in the window that ends at t.
func (h *history) usedInWindow(t clock.Moment, window int64) uint64 {
	n := h.total
	for _, u := range h.uses {
		if int64(t-u.at) < window {
			break
		}
		n -= u.amount
	}
	return n
}

// earliestRoom returns the first moment from t on whose window has room for cost within
// amount. The caller has refused costs above amount.
func (h *history) earliestRoom(t clock.Moment, window int64, amount, cost uint64) clock.Moment {
	n := h.total
	for _, u := range h.uses {
		if int64(t-u.at) >= window {
			n -= u.amount
			continue
		}
		if n+cost <= amount {
			break
		}
		n -= u.amount
		t = max(t, u.at+clock.Moment(window))
	}
	return t
}

// credit subtracts up to amount from the use at t, then from earlier ones, and returns how
// much it subtracted. Every future window that contains one of those also contains the use
// at t, so none is undercounted. Subtracting from a later use would not be safe.
func (h *history) credit(t clock.Moment, amount uint64) uint64 {
	i, _ := slices.BinarySearchFunc(h.uses, t, func(u use, t clock.Moment) int { return int(min(max(u.at-t, -1), 1)) })
	rest := amount
	for i = min(i, len(h.uses)-1); i >= 0 && rest > 0; i-- {
		n := min(h.uses[i].amount, rest)
		h.uses[i].amount -= n
		h.total -= n
		rest -= n
	}
	return amount - rest
}
