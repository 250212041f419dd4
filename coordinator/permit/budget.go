// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// budget is the amount that may be used in a calendar day or month, in UTC. It reads the
// time of day only when a period begins and keeps the end on the monotonic clock, so a step
// of the wall clock cannot bring the next budget early.
type budget struct {
	calendar volleyv1.Calendar
	begin    int64 // Unix milliseconds; 0: not known yet
	end      clock.Moment
	spent    uint64
}

// calendarMargin allows for the remote service's clock differing from ours: no permit is
// granted this close to the end of a period, on either side.
const calendarMargin = 2 * time.Second

// rollOver begins the current period if the last one has ended, and reports whether it did.
func (b *budget) rollOver(now clock.Moment, unix int64) bool {
	if b.end > now {
		return false
	}
	t := time.UnixMilli(unix).UTC()
	begin := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
	end := begin.AddDate(0, 0, 1)
	if b.calendar == volleyv1.Calendar_CALENDAR_MONTH {
		begin = time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC)
		end = begin.AddDate(0, 1, 0)
	}
	if begin.UnixMilli() > b.begin {
		b.begin, b.spent = begin.UnixMilli(), 0
	}
	b.end = now.Add(end.Sub(t) + calendarMargin)
	return true
}

func (b *budget) remaining(amount uint64) uint64 { return amount - min(amount, b.spent) }

func (b *budget) earliest(t clock.Moment, cost, amount uint64) clock.Moment {
	if cost <= b.remaining(amount) && t < b.end.Add(-2*calendarMargin) {
		return t
	}
	return max(t, b.end)
}
