// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var errZeroRate = errors.New("0 would permit nothing: to stop all use for a while, run `volley limit pause`")

const (
	minWindow     = 100 * time.Millisecond
	maxWindow     = 366 * 24 * time.Hour
	maxRateAmount = 1_000_000_000_000
)

// rateWindows are names for windows of one unit, as in 5/s or 1000/day.
var rateWindows = map[string]time.Duration{
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

// calendarWindows are windows that begin with a day or a month in the limit's time zone.
var calendarWindows = map[string]volleyv1.Calendar{
	"calendar-day": volleyv1.Calendar_CALENDAR_DAY, "calendar-month": volleyv1.Calendar_CALENDAR_MONTH,
}

// ParseRate parses AMOUNT/WINDOW. The caller sets the dimension.
func ParseRate(s string) (*volleyv1.Rate, error) {
	const want = "want AMOUNT/WINDOW, such as 600/1m, 5/s or 10000/day"
	left, right, ok := strings.Cut(s, "/")
	if !ok {
		return nil, errors.New(want)
	}
	amount, err := strconv.ParseUint(left, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange) || amount > maxRateAmount:
		return nil, fmt.Errorf("%s is more than %d, the maximum: omit the rate for no limit", left, maxRateAmount)
	case err != nil:
		return nil, fmt.Errorf("%q is not a whole number; %s", left, want)
	case amount == 0:
		return nil, errZeroRate
	}
	word := strings.ToLower(right)
	if c := calendarWindows[word]; c != 0 {
		return &volleyv1.Rate{Amount: amount, Calendar: c}, nil
	}
	window, ok := rateWindows[word]
	if !ok {
		switch {
		case word == "mo" || word == "month":
			return nil, fmt.Errorf("a %s has no fixed length: write the days, such as %s/30d, or %s/calendar-month for a calendar month", right, left, left)
		case word == "year":
			return nil, fmt.Errorf("a %s has no fixed length: write the days, such as %s/365d", right, left)
		case strings.HasPrefix(word, "calendar"):
			return nil, fmt.Errorf("window %q: the calendar windows are %s/calendar-day and %s/calendar-month", right, left, left)
		}
		if window, err = ParseDuration(right); err != nil {
			return nil, fmt.Errorf("window %q: %w", right, err)
		}
	}
	if window < minWindow || window > maxWindow {
		return nil, fmt.Errorf("window %q: want 100ms to 366d", right)
	}
	return &volleyv1.Rate{Amount: amount, WindowMs: window.Milliseconds()}, nil
}

func readStartRate(d *decoder, n *node, path string, s jobSpec) {
	text, ok := d.text(n, path)
	if !ok {
		return
	}
	switch rate, err := ParseRate(text); {
	case errors.Is(err, errZeroRate), text == "0":
		d.errorf(n, path, "leave it out for no limit", "%s %s would start no task", path, text)
	case digitsRE.MatchString(text):
		d.errorf(n, path, fmt.Sprintf("write %s/s, %[1]s/min or %[1]s/h", text), "%s %s needs a unit of time", path, text)
	case err != nil:
		d.errorf(n, path, "write it like 5/s, 100/min or 1/2s", "%s %q: %v", path, text, err)
	case rate.GetWindowMs() == 0:
		d.errorf(n, path, fmt.Sprintf("write a length, as in %d/day, or use `volley limit create`", rate.GetAmount()), "%s cannot have a calendar window", path)
	default:
		s.StartRate = &volleyv1.StartRate{Starts: rate.GetAmount(), WindowMs: rate.GetWindowMs()}
	}
}
