// SPDX-License-Identifier: Apache-2.0

package render

import (
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// LimitPrice writes a price as --price takes it, without the amounts that are defaults.
func LimitPrice(p *volleyv1.Price) string {
	var items []string
	add := func(name string, amount float64, isShown bool) {
		if isShown {
			items = append(items, name+"="+strconv.FormatFloat(amount, 'f', -1, 64))
		}
	}
	if p.GetModel() != "" {
		items = append(items, "model="+p.GetModel())
	}
	pricesTokens := p.GetInput()+p.GetCached()+p.GetCacheWrite()+p.GetOutput() > 0
	add("input", p.GetInput(), pricesTokens)
	add("cached", p.GetCached(), p.GetCached() != p.GetInput())
	add("cache-write", p.GetCacheWrite(), p.GetCacheWrite() != p.GetInput())
	add("output", p.GetOutput(), pricesTokens)
	add("request", p.GetRequest(), p.GetRequest() > 0 || !pricesTokens)
	return strings.Join(items, ",")
}

// Millionths writes millionths of a currency in its units, exactly: 2.5 for 2,500,000.
func Millionths(n uint64) string { return strconv.FormatFloat(float64(n)/1e6, 'f', -1, 64) }

// RateAmount writes an amount of what a rate counts.
func RateAmount(r *volleyv1.Rate, n uint64) string {
	if r.GetMoney() {
		return Millionths(n)
	}
	return Count(n)
}
