// SPDX-License-Identifier: Apache-2.0

package ratespec

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
)

func TestParseRate(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"600/1m": "600/1m", "5/s": "5/1s", "1000/day": "1000/1d", "5000/h": "5000/1h", "10000/24h": "10000/1d", "1/Min": "1/1m",
		"10/90s": "10/90s", "10/1h30m": "10/90m", "1/100ms": "1/100ms", "1/366d": "1/366d", "1000000000000/2d": "1000000000000/2d", "7/week": "7/7d",
		"1000/calendar-day": "1000/calendar-day", "5/Calendar-Month": "5/calendar-month",
	} {
		r, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		r.Dimension = Requests
		if got := render.Rate(r); got != want {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
		if again, err := Parse(render.Rate(r)); err != nil || again.GetWindowMs() != r.GetWindowMs() || again.GetCalendar() != r.GetCalendar() || again.GetAmount() != r.GetAmount() {
			t.Errorf("%s is written %s, which is %v, %v", text, render.Rate(r), again, err)
		}
	}
	for text, want := range map[string]string{
		"": "want AMOUNT/WINDOW", "600": "want AMOUNT/WINDOW", "1m": "want AMOUNT/WINDOW", "/1m": `"" is not a whole number`, "1.5/s": `"1.5" is not a whole number`,
		"-5/s": `"-5" is not`, "0/1m": "permit nothing", "1000000000001/s": "more than 1000000000000", "99999999999999999999999/s": "more than",
		"5/": "want a duration", "5/0s": "100ms to 366d", "5/99ms": "100ms to 366d", "5/367d": "100ms to 366d", "5/month": "5/30d, or 5/calendar-month", "5/year": "5/365d", "5/calendar-week": "5/calendar-day and 5/calendar-month", "0/calendar-day": "permit nothing", "5/1w": `unknown unit "w"`, "5/s/s": "want a duration",
	} {
		if r, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %q", text, r, err, want)
		}
	}
}
