// SPDX-License-Identifier: Apache-2.0

package ratespec

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Requests is the dimension of which every permit costs 1.
const Requests = "requests"

// Changes holds the parsed --rate and --dimension flags: all rates of each dimension named. "none"
// names a dimension without rates, which removes its old ones.
type Changes struct {
	dimensions []string
	list       []*volleyv1.Rate
}

// Add parses a rate of a dimension, or "none".
func (r *Changes) Add(dimension, text string) error { return r.addParsedBy(dimension, text, Parse) }

// AddBudget parses a budget of money, such as 2.50/calendar-day, or "none".
func (r *Changes) AddBudget(text string) error {
	return r.addParsedBy(bill.MoneyDimension, text, parseBudget)
}

func (r *Changes) addParsedBy(dimension, text string, parse func(string) (*volleyv1.Rate, error)) error {
	if text != "none" {
		rate, err := parse(text)
		if err != nil {
			return err
		}
		rate.Dimension = dimension
		r.list = append(r.list, rate)
	}
	if !slices.Contains(r.dimensions, dimension) {
		r.dimensions = append(r.dimensions, dimension)
	}
	return nil
}

// Apply replaces the limit's rates of the named dimensions, and keeps the others and the burst.
func (r *Changes) Apply(l *volleyv1.Limit) {
	burst := Burst(l)
	l.Rates = append(slices.DeleteFunc(slices.Clone(l.GetRates()), func(o *volleyv1.Rate) bool { return slices.Contains(r.dimensions, o.GetDimension()) }), r.list...)
	slices.SortStableFunc(l.Rates, func(a, b *volleyv1.Rate) int { return strings.Compare(dimensionOrder(a), dimensionOrder(b)) })
	SetBurst(l, burst)
}

// dimensionOrder is a sort key that puts requests first.
func dimensionOrder(r *volleyv1.Rate) string {
	if r.GetDimension() == Requests {
		return ""
	}
	return r.GetDimension()
}

// Burst returns the number of requests that a limit permits at once after a pause.
func Burst(l *volleyv1.Limit) (burst uint64) {
	for _, r := range l.GetRates() {
		if r.GetDimension() == Requests {
			burst = max(burst, r.GetBurst())
		}
	}
	return burst
}

// SetBurst sets the burst of all request rates, capped at each rate's amount. Calendar budgets
// have no burst. It returns the largest burst set.
func SetBurst(l *volleyv1.Limit, burst uint64) uint64 {
	for _, r := range l.GetRates() {
		if r.GetDimension() == Requests && r.GetCalendar() == 0 {
			r.Burst = min(burst, r.GetAmount())
		}
	}
	return Burst(l)
}

const (
	minWindow = 100 * time.Millisecond
	maxWindow = 366 * 24 * time.Hour
	maxAmount = 1_000_000_000_000
)

// windows are names for windows of one unit, as in 5/s or 1000/day.
var windows = map[string]time.Duration{
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

// calendars are windows that begin with a day or a month in the limit's time zone.
var calendars = map[string]volleyv1.Calendar{
	"calendar-day": volleyv1.Calendar_CALENDAR_DAY, "calendar-month": volleyv1.Calendar_CALENDAR_MONTH,
}

// Parse parses AMOUNT/WINDOW. The caller sets the dimension.
func Parse(s string) (*volleyv1.Rate, error) {
	const want = "want AMOUNT/WINDOW, such as 600/1m, 5/s or 10000/day"
	left, right, ok := strings.Cut(s, "/")
	if !ok {
		return nil, errors.New(want)
	}
	amount, err := strconv.ParseUint(left, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange) || err == nil && amount > maxAmount:
		return nil, fmt.Errorf("%s is more than %d, the maximum: omit the rate for no limit", left, maxAmount)
	case err != nil:
		return nil, fmt.Errorf("%q is not a whole number; %s", left, want)
	case amount == 0:
		return nil, errors.New("0 would permit nothing: to stop all use for a while, run `volley limit pause`")
	}
	word := strings.ToLower(right)
	if c := calendars[word]; c != 0 {
		return &volleyv1.Rate{Amount: amount, Calendar: c}, nil
	}
	window, ok := windows[word]
	if !ok {
		switch {
		case word == "mo" || word == "month":
			return nil, fmt.Errorf("a %s has no fixed length: write the days, such as %s/30d, or %s/calendar-month for a calendar month", right, left, left)
		case word == "year":
			return nil, fmt.Errorf("a %s has no fixed length: write the days, such as %s/365d", right, left)
		case strings.HasPrefix(word, "calendar"):
			return nil, fmt.Errorf("window %q: the calendar windows are %s/calendar-day and %s/calendar-month", right, left, left)
		}
		if window, err = jobfile.ParseDuration(right); err != nil {
			return nil, fmt.Errorf("window %q: %w", right, err)
		}
	}
	if window < minWindow || window > maxWindow {
		return nil, fmt.Errorf("window %q: want 100ms to 366d", right)
	}
	return &volleyv1.Rate{Amount: amount, WindowMs: window.Milliseconds()}, nil
}
