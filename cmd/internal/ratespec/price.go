// SPDX-License-Identifier: Apache-2.0

package ratespec

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/bill"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// PriceChanges holds the parsed --price flags.
type PriceChanges struct {
	removesAll bool
	models     []string // whose old prices go
	list       []*volleyv1.Price
}

// Add parses a price such as "model=big*,input=2.5,output=10", or "model=big*,none", or "none".
func (c *PriceChanges) Add(text string) error {
	if text == "none" {
		c.removesAll = true
		return nil
	}
	text, removes := strings.CutSuffix(text, ",none")
	price, given, err := parsePrice(text)
	switch {
	case err != nil:
		return err
	case slices.Contains(c.models, price.GetModel()):
		return errors.New("an earlier --price is for the same models: join the two with a comma, or name each one's model=")
	case removes != (len(given) == 0):
		return errors.New("want either amounts or none after the model, as in model=NAME,input=2.5,output=10 or model=NAME,none")
	}
	c.models = append(c.models, price.GetModel())
	if removes {
		return nil
	}
	c.list = append(c.list, price)
	return completePrice(price, given)
}

// Apply replaces the limit's prices of the named models, and keeps the others.
func (c *PriceChanges) Apply(l *volleyv1.Limit) {
	isReplaced := func(p *volleyv1.Price) bool { return c.removesAll || slices.Contains(c.models, p.GetModel()) }
	l.Prices = append(slices.DeleteFunc(slices.Clone(l.GetPrices()), isReplaced), c.list...)
}

// parsePrice also returns the names of the amounts that were given.
func parsePrice(text string) (*volleyv1.Price, map[string]bool, error) {
	p := &volleyv1.Price{}
	amounts := map[string]*float64{"input": &p.Input, "cached": &p.Cached, "cache-write": &p.CacheWrite, "output": &p.Output, "request": &p.Request}
	given := map[string]bool{}
	for item := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(item), "=")
		switch {
		case given[name]:
			return nil, nil, fmt.Errorf("%s is there twice: give each model a --price of its own", name)
		case name == "model":
			p.Model = value
		case amounts[name] == nil:
			return nil, nil, fmt.Errorf("%q: want model=, input=, cached=, cache-write=, output= or request=, as in input=2.5,output=10", item)
		default:
			amount, err := parseMoney(value)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", name, err)
			}
			*amounts[name] = amount
		}
		given[name] = true
	}
	delete(given, "model")
	return p, given, nil
}

// completePrice makes sure that no kind of token is free by oversight.
func completePrice(p *volleyv1.Price, given map[string]bool) error {
	if len(given) == 1 && given["request"] {
		return nil
	}
	if !given["input"] || !given["output"] {
		return errors.New("a price of tokens needs both input= and output=, each per million; write output=0 for embeddings")
	}
	if !given["cached"] {
		p.Cached = p.GetInput()
	}
	if !given["cache-write"] {
		p.CacheWrite = p.GetInput()
	}
	return nil
}

func parseMoney(text string) (float64, error) {
	amount, err := strconv.ParseFloat(text, 64)
	if isInRange := amount >= 0 && amount <= bill.MaxMoney; err != nil || !isInRange {
		return 0, fmt.Errorf("%q is not an amount from 0 to %.0f: write a number without a currency, such as 2.50", text, bill.MaxMoney)
	}
	return amount, nil
}

// parseBudget parses AMOUNT/WINDOW, where the amount is money.
func parseBudget(text string) (*volleyv1.Rate, error) {
	left, window, _ := strings.Cut(text, "/")
	amount, err := parseMoney(left)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(strings.ToLower(window), "calendar") {
		return nil, fmt.Errorf("want %s/calendar-day or %[1]s/calendar-month", left)
	}
	rate, err := Parse("1/" + window)
	if err != nil {
		return nil, err
	}
	rate.Amount = uint64(math.Round(amount * 1e6))
	if rate.GetAmount() == 0 {
		return nil, fmt.Errorf("%s would permit nothing: to stop all use for a while, run `volley limit pause`", left)
	}
	rate.Money = true
	return rate, nil
}
