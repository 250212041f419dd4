// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/tokenmeter"
)

const (
	// costHeader says what a request costs: "tokens=1800, bytes=5".
	costHeader = "Volley-Cost"
	// tokensDimension is the sum of the next three. No name that users choose has a dot.
	tokensDimension       = "tokens"
	inputTokensDimension  = "tokens.input"
	cachedTokensDimension = "tokens.cached"
	outputTokensDimension = "tokens.output"
	// moneyDimension counts millionths of the currency, on a limit with prices.
	moneyDimension    = "cost"
	nanosPerMillionth = 1000
	// defaultAnswerTokens is the assumed size of an answer until one has been measured.
	defaultAnswerTokens = 1000
	// maxEndpointBytes bounds Bill.not_understood_endpoint.
	maxEndpointBytes = 64
)

// requestCost is the estimated cost of a request before it is sent.
type requestCost struct {
	costs    []*volleyv1.Cost
	stated   []*volleyv1.Cost // those of costs that costHeader names
	named    bool             // costHeader has stated it
	guessed  bool             // the request does not bound its output tokens
	hasBody  bool
	isLookup bool // it uses no tokens, whatever its answer says
	request  tokenmeter.Request
	estimate tokenmeter.Usage
	settings *volleyv1.Limit // nil: not known
	sizeKey  string          // in answerSizes
	// paidEndpoint is the end of the path of a POST that may buy something; empty: it is no such POST.
	paidEndpoint string
	// keepsMaximum is set once answers were measured, and are within what the request allows.
	keepsMaximum bool
	risk         *volleyv1.CostRisk // nil: it has no body, or has stated its cost
}

// outcome is what the response to a successful request says of its cost.
type outcome struct {
	usage       tokenmeter.Usage
	model       string
	isEstimated bool // the server has not stated all of usage
	isWhole     bool // otherwise usage may be too low
	isDocument  bool // it was JSON, and no stream of events
	lacksCredit bool // an event has said that the account has none
}

func parseCostHeader(text string) (costs []*volleyv1.Cost, err error) {
	if text == "" {
		return nil, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		name, amount, _ := strings.Cut(strings.TrimSpace(item), "=")
		cost, err := NewCost(name, amount)
		if err != nil {
			return nil, &requestError{fmt.Errorf("header %s: %w; want tokens=1800", costHeader, err)}
		}
		costs = append(costs, cost)
	}
	return costs, nil
}

// estimateTokens sets the estimate, and makes it the cost unless the request has stated one.
func (c *requestCost) estimateTokens(r tokenmeter.Request, sizes *answerSizes) {
	c.request = r
	c.estimate = tokenmeter.Usage{Input: r.Input, Output: r.MaxOutput * r.Choices}
	c.sizeKey += " " + r.Model
	average, isKnown := sizes.average(c.sizeKey)
	c.keepsMaximum = isKnown && (r.HasNoOutput || average <= c.estimate.Output+inputMarginFactor*r.Input)
	if r.MaxOutput == 0 && !r.HasNoOutput {
		if !isKnown && r.MayAskModel {
			average = defaultAnswerTokens
		}
		c.estimate.Output = average
		c.guessed = average > 0 && !c.named
	}
	switch {
	case c.named:
	case c.guessed:
		c.addCost(tokensDimension, c.fitToLimit(tokensDimension, c.estimate.Total()))
	default: // only the certain part is a reason to refuse a request
		c.addCost(tokensDimension, max(c.fitToLimit(tokensDimension, c.estimate.Total()), r.PlainInput+r.MaxOutput))
	}
}

// addDerivedCosts adds the estimates of money and of the kinds of tokens.
func (c *requestCost) addDerivedCosts() {
	if c.named {
		c.stated = c.costs
	}
	for _, cost := range c.deriveCosts(c.estimate, c.request.Model) {
		amount := cost.GetAmount()
		if mayBeRefused := cost.GetDimension() == moneyDimension && !c.guessed; !mayBeRefused {
			amount = c.fitToLimit(cost.GetDimension(), amount)
		}
		c.addCost(cost.GetDimension(), amount)
	}
	if c.hasBody && !c.isLookup && !c.named {
		c.risk = assessRisk(c)
	}
}

// addCost keeps a cost that the request has stated.
func (c *requestCost) addCost(dimension string, amount uint64) {
	if amount > 0 && findCost(c.costs, dimension) == nil {
		c.costs = append(c.costs, &volleyv1.Cost{Dimension: dimension, Amount: amount})
	}
}

func findCost(costs []*volleyv1.Cost, dimension string) *volleyv1.Cost {
	for _, cost := range costs {
		if cost.GetDimension() == dimension {
			return cost
		}
	}
	return nil
}

// fitToLimit returns what to ask for an uncertain amount: never more than the limit can grant.
func (c *requestCost) fitToLimit(dimension string, amount uint64) uint64 {
	if c.guessed {
		amount = roundUpCoarsely(amount)
	}
	return min(amount, c.mostAllowed(dimension))
}

// mostAllowed returns math.MaxUint64 if the limit has no rate of the dimension.
func (c *requestCost) mostAllowed(dimension string) uint64 {
	most := uint64(math.MaxUint64)
	for _, r := range c.settings.GetRates() {
		if r.GetDimension() == dimension {
			most = min(most, r.GetAmount())
		}
	}
	return most
}

// roundUpCoarsely rounds up to three binary digits: permits for equal costs can be asked for together.
func roundUpCoarsely(n uint64) uint64 {
	if shift := bits.Len64(n) - 3; shift > 0 {
		return (n + 1<<shift - 1) >> shift << shift
	}
	return n
}

// capGuess lowers a guess that was refused although it fits the settings, which may be outdated or unknown.
func (c *requestCost) capGuess(most uint64) {
	c.costs = slices.Clone(c.costs)
	for i, cost := range c.costs {
		c.costs[i] = &volleyv1.Cost{Dimension: cost.GetDimension(), Amount: min(cost.GetAmount(), most)}
	}
}

func (c *requestCost) expectsUsage() bool { return c.named || c.estimate.Total() > 0 }

func (c *requestCost) hasPrices() bool { return len(c.settings.GetPrices()) > 0 }

// deriveCosts returns what a usage costs in money and in the kinds of tokens, as far as the limit counts them.
func (c *requestCost) deriveCosts(u tokenmeter.Usage, model string) []*volleyv1.Cost {
	return c.listCosts(u, tokenmeter.CostNanos(c.priceOf(model), u))[1:]
}

// listCosts returns the tokens of a usage, and then its kinds and its cost in nanos as far as the limit counts them.
func (c *requestCost) listCosts(u tokenmeter.Usage, nanos uint64) []*volleyv1.Cost {
	costs := []*volleyv1.Cost{{Dimension: tokensDimension, Amount: u.Total()}}
	addIfRated := func(dimension string, amount uint64) {
		if c.mostAllowed(dimension) < math.MaxUint64 {
			costs = append(costs, &volleyv1.Cost{Dimension: dimension, Amount: amount})
		}
	}
	addIfRated(inputTokensDimension, u.Input+u.CacheWrite)
	addIfRated(cachedTokensDimension, u.Cached)
	addIfRated(outputTokensDimension, u.Output)
	if c.hasPrices() {
		costs = append(costs, &volleyv1.Cost{Dimension: moneyDimension, Amount: (nanos + nanosPerMillionth - 1) / nanosPerMillionth})
	}
	return costs
}

// priceOf returns nil if the request is free, or no price matches.
func (c *requestCost) priceOf(model string) *volleyv1.Price {
	price := tokenmeter.FindPrice(c.settings.GetPrices(), model)
	// An API that sells requests and not tokens may well have a path such as /files.
	isPaidFetch := !c.hasBody && price.GetInput()+price.GetOutput() == 0
	if c.isLookup && !isPaidFetch {
		return nil
	}
	return price
}

// fillInOutput assumes that a model whose text could not be seen has written as much as it was allowed to.
func (c *requestCost) fillInOutput(o *outcome) {
	switch {
	case !o.isEstimated, o.usage.Output > 0:
	case c.request.IsBackground, o.isWhole && c.request.MaxOutput > 0:
		o.usage.Output = c.estimate.Output
	}
}

// billFor returns the bill of one successful request.
func (c *requestCost) billFor(o outcome) *volleyv1.Bill {
	u := o.usage
	price := c.priceOf(o.model)
	bill := &volleyv1.Bill{
		Requests: 1, InputTokens: u.Input, CachedTokens: u.Cached, CacheWriteTokens: u.CacheWrite, OutputTokens: u.Output,
		CostNanos: tokenmeter.CostNanos(price, u),
	}
	if c.named && u.Total() == 0 {
		bill.StatedTokens = findCost(c.costs, tokensDimension).GetAmount()
	}
	if o.lacksCredit && c.request.MayAskModel {
		bill.NoCredit = 1
	}
	if o.isEstimated {
		bill.Estimated = 1
	}
	switch {
	case !c.hasPrices():
	case c.keepsStatedCost(moneyDimension, o):
		bill.CostNanos = min(findCost(c.stated, moneyDimension).GetAmount(), tokenmeter.MaxNanos/nanosPerMillionth) * nanosPerMillionth
	case c.lacksPriceFor(u, price):
		bill.Unpriced = 1
	case c.isNotUnderstood(o, price):
		bill.NotUnderstood = 1
		bill.NotUnderstoodEndpoint = new(c.paidEndpoint)
	}
	return bill
}

// isNotUnderstood reports whether a successful request may have bought tokens that its bill lacks. price may be nil.
func (c *requestCost) isNotUnderstood(o outcome, price *volleyv1.Price) bool {
	isAccountedFor := o.usage.Total() > 0 || c.named || price.GetRequest() > 0
	if c.paidEndpoint == "" || isAccountedFor || c.request.IsAtModelEndpoint { // there, no usage means an error
		return false
	}
	return slices.ContainsFunc(c.settings.GetPrices(), func(p *volleyv1.Price) bool { return p.GetInput()+p.GetOutput() > 0 })
}

// lacksPriceFor reports whether a model has done work that price, which may be nil, does not cover.
func (c *requestCost) lacksPriceFor(u tokenmeter.Usage, price *volleyv1.Price) bool {
	if u.Total() > 0 {
		return price == nil
	}
	isOnlyForTokens := price.GetRequest() == 0 && price.GetInput()+price.GetOutput() > 0
	return c.request.IsForMedia && (price == nil || isOnlyForTokens)
}

// keepsStatedCost reports whether the request has stated its cost in a dimension, and the outcome knows no better.
func (c *requestCost) keepsStatedCost(dimension string, o outcome) bool {
	lacksPrice := dimension == moneyDimension && c.priceOf(o.model) == nil
	return findCost(c.stated, dimension) != nil && (lacksPrice || !c.isMeasuredBy(o))
}

// correctionsFor returns the differences between actual and estimated costs. The first is about the tokens that the
// request has asked for, which the server may have counted. The second is about our own estimates, which it has not.
func (c *requestCost) correctionsFor(o outcome, p Permit) []Signal {
	taken := &volleyv1.LimitUse{Costs: c.costs}
	asked := Signal{Guess: c.guessed}
	own := Signal{Guess: true, Permit: p}
	derived := slices.DeleteFunc(c.deriveCosts(o.usage, o.model), func(cost *volleyv1.Cost) bool { return c.keepsStatedCost(cost.GetDimension(), o) })
	own.addActualCost(taken, p, derived)
	if c.isMeasuredBy(o) {
		excess := c.excessInput(o.usage)
		if excess > 0 {
			own.Less = append(own.Less, &volleyv1.Cost{Dimension: tokensDimension, Amount: excess})
		}
		asked.addActualCost(taken, p, []*volleyv1.Cost{{Dimension: tokensDimension, Amount: o.usage.Total() + excess}})
	}
	lacksInput := c.estimate.Input > 0 && o.usage.Output > 0 && o.usage.Output == o.usage.Total()
	if !o.isWhole || lacksInput {
		asked.Less = nil
		own.Less = nil
	}
	return slices.DeleteFunc([]Signal{asked, own}, func(s Signal) bool { return len(s.More)+len(s.Less) == 0 })
}

// isMeasuredBy reports whether the outcome knows the tokens better than the request did.
func (c *requestCost) isMeasuredBy(o outcome) bool {
	if o.usage.Total() == 0 {
		return c.guessed && o.isDocument // the upstream is not a language model
	}
	return !c.named || !o.isEstimated
}

// excessInput returns by how many tokens the allowance for files and the like was too high.
func (c *requestCost) excessInput(u tokenmeter.Usage) uint64 {
	if c.named || c.guessed {
		return 0
	}
	taken := findCost(c.costs, tokensDimension).GetAmount()
	justified := max(c.request.PlainInput, u.Total()-u.Output) + max(c.estimate.Output, u.Output)
	return taken - min(taken, justified)
}
