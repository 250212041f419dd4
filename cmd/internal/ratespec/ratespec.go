// SPDX-License-Identifier: Apache-2.0

package ratespec

import (
	"slices"
	"strings"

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

// Parse parses AMOUNT/WINDOW. The caller sets the dimension.
func Parse(s string) (*volleyv1.Rate, error) { return jobfile.ParseRate(s) }
