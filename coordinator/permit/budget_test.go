// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func dailyTokens(amount uint64, zone string) *volleyv1.Limit {
	return &volleyv1.Limit{Name: "llm", Zone: zone, Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: amount, Calendar: volleyv1.Calendar_CALENDAR_DAY}}}
}

func TestPeriodsOfZones(t *testing.T) {
	t.Parallel()
	const (
		day   = volleyv1.Calendar_CALENDAR_DAY
		month = volleyv1.Calendar_CALENDAR_MONTH
	)
	for _, tt := range []struct {
		window          volleyv1.Calendar
		zone, at, begin string // in UTC
		hours           int64
	}{
		{day, "America/Los_Angeles", "2026-03-09 06:00:00", "2026-03-08 08:00:00", 23},
		{day, "America/Los_Angeles", "2026-11-01 07:00:00", "2026-11-01 07:00:00", 25},
		{day, "America/Havana", "2026-03-08 12:00:00", "2026-03-08 05:00:00", 23}, // it has no midnight
		{month, "Asia/Kolkata", "2026-01-31 19:00:00", "2026-01-31 18:30:00", 28 * 24},
		{month, "Not/Known", "2026-12-31 19:00:00", "2026-12-01 00:00:00", 31 * 24},
	} {
		at, _ := time.Parse(time.DateTime, tt.at)
		begin, end := findPeriod(tt.window, tt.zone, at.UnixMilli())
		if got := time.UnixMilli(begin).UTC().Format(time.DateTime); got != tt.begin || end-begin != tt.hours*3_600_000 {
			t.Errorf("%+v: it begins at %s and has %d ms", tt, got, end-begin)
		}
	}
}

func TestChangeOfZoneRefillsNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		from, to string
		left     time.Duration // it is noon in UTC
	}{
		{"", "America/Los_Angeles", 19 * time.Hour},
		{"", "Asia/Tokyo", 3 * time.Hour},
		{"Asia/Tokyo", "", 12 * time.Hour},
		{"Asia/Tokyo", "Asia/Tokyo", 3 * time.Hour},
	} {
		for _, restarts := range []bool{false, true} {
			o := newOne(t, dailyTokens(100, tt.from))
			o.want(1, 1, 1, tokens(100))
			o.pass(3 * time.Second)
			o.a.Set(dailyTokens(100, tt.to))
			o.step()
			for want, d := range []time.Duration{tt.left - time.Minute, 2 * time.Minute} {
				if restarts {
					o.lead("clock", dailyTokens(100, tt.to))
				}
				o.skip(d)
				if got := o.given(o.want(1, 1, 1, tokens(1))); got != want {
					t.Errorf("%+v, restarts %t: %d permits, want %d", tt, restarts, got, want)
				}
			}
		}
	}
}
