// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxPrices      = 100
	maxMoneyAmount = bill.MaxMoney * 1e6
)

var modelPatternRE = lazyregexp.New(`^[\w.:/@+~#-]{0,200}\*?$`)

// copyPrices validates prices and adds them to a limit that has its rates.
func copyPrices(l *volleyv1.Limit, prices []*volleyv1.Price) error {
	if len(prices) > maxPrices {
		return request.Invalid("limit.prices has %d entries, at most %d are allowed: let a pattern such as big-* stand for several models", len(prices), maxPrices)
	}
	for n, p := range prices {
		if !modelPatternRE.MatchString(p.GetModel()) {
			return request.Invalid("limit.prices[%d].model %q: want the name of a model, or the beginning of names followed by '*'", n, request.Clip(p.GetModel()))
		}
		if slices.ContainsFunc(prices[:n], func(o *volleyv1.Price) bool { return o.GetModel() == p.GetModel() }) {
			return request.Invalid("limit.prices[%d].model %q has a price already: keep one", n, p.GetModel())
		}
		for _, amount := range []float64{p.GetInput(), p.GetCached(), p.GetCacheWrite(), p.GetOutput(), p.GetRequest()} {
			if isInRange := amount >= 0 && amount <= bill.MaxMoney; !isInRange {
				return request.Invalid("limit.prices[%d] has the amount %g, which is not in [0, %.0f]", n, amount, bill.MaxMoney)
			}
		}
		l.Prices = append(l.Prices, &volleyv1.Price{
			Model: p.GetModel(), Input: p.GetInput(), Cached: p.GetCached(), CacheWrite: p.GetCacheWrite(), Output: p.GetOutput(), Request: p.GetRequest(),
		})
	}
	return checkMoneyRates(l)
}

// checkMoneyRates refuses a budget that would count nothing, or in two units.
func checkMoneyRates(l *volleyv1.Limit) error {
	hasPrices := len(l.GetPrices()) > 0
	for n, r := range l.GetRates() {
		isCost := r.GetDimension() == bill.MoneyDimension
		switch {
		case r.GetMoney() && (!isCost || r.GetCalendar() == 0):
			return request.Invalid("limit.rates[%d].money needs the dimension %q and a calendar window", n, bill.MoneyDimension)
		case r.GetMoney() && !hasPrices:
			return request.Invalid("limit %s has a budget of money and no prices, so nothing would count: give it a --price, or --budget none", l.GetName())
		case !r.GetMoney() && isCost && hasPrices:
			return request.Invalid("limit %s has prices, so its dimension %q is money: write that rate as a budget, as in --budget 50/calendar-month", l.GetName(), bill.MoneyDimension)
		}
	}
	return nil
}

func maxAmountOf(r *volleyv1.Rate) uint64 {
	if r.GetMoney() {
		return maxMoneyAmount
	}
	return maxAmount
}
