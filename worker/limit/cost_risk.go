// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"hash/fnv"
	"math/bits"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/tokenmeter"
)

const (
	// longAnswerTokens is the size that an answer may plausibly have, however short those before it were.
	longAnswerTokens = 32_768
	// inputMarginFactor allows for text with a token for each character, of which the estimate takes four.
	inputMarginFactor = 3
)

// assessRisk returns how much more than its estimate a request with a body may cost.
func assessRisk(c *requestCost) *volleyv1.CostRisk {
	r := c.request
	isBounded := (r.MaxOutput > 0 || r.HasNoOutput) && c.keepsMaximum // a server may add input, or reasoning that the maximum does not count
	margin := tokenmeter.Usage{Input: roundUpCoarsely(inputMarginFactor * r.Input)}
	if !isBounded {
		margin.Output = longAnswerTokens * max(r.Choices, 1)
	}
	class := fnv.New64a()
	_, _ = fmt.Fprint(class, r.Model, isBounded, r.MayAskModel) // a hash takes all
	risk := &volleyv1.CostRisk{CallClass: class.Sum64(), Margin: c.listCosts(margin, highestTokenCost(c, margin))}
	if !c.guessed {
		return risk
	}
	input := tokenmeter.Usage{Input: roundDownCoarsely(r.Input)}
	certain := c.listCosts(input, tokenmeter.CostNanos(c.priceOf(r.Model), input))
	for _, cost := range c.costs {
		if n := findCost(certain, cost.GetDimension()).GetAmount(); cost.GetAmount() > n {
			risk.Guess = append(risk.Guess, &volleyv1.Cost{Dimension: cost.GetDimension(), Amount: cost.GetAmount() - n})
		}
	}
	return risk
}

// roundDownCoarsely is the counterpart of roundUpCoarsely.
func roundDownCoarsely(n uint64) uint64 {
	shift := max(bits.Len64(n)-3, 0)
	return n >> shift << shift
}

// highestTokenCost returns what tokens cost without the price of their request, in nanos. If the request's model has
// no price, the answer may name another model, which has.
func highestTokenCost(c *requestCost, u tokenmeter.Usage) (nanos uint64) {
	prices := c.settings.GetPrices()
	if own := c.priceOf(c.request.Model); own != nil {
		prices = []*volleyv1.Price{own}
	}
	for _, p := range prices {
		nanos = max(nanos, tokenmeter.CostNanos(p, u)-tokenmeter.CostNanos(p, tokenmeter.Usage{}))
	}
	return nanos
}

// measureCall returns what a request with a risk has cost.
func measureCall(c *requestCost, o outcome) *volleyv1.MeasuredCall {
	call := &volleyv1.MeasuredCall{CallClass: c.risk.GetCallClass(), Costs: c.listCosts(o.usage, tokenmeter.CostNanos(c.priceOf(o.model), o.usage))}
	for _, cost := range call.GetCosts() {
		if taken := findCost(c.costs, cost.GetDimension()).GetAmount(); cost.GetAmount() > taken {
			call.Excess = append(call.Excess, &volleyv1.Cost{Dimension: cost.GetDimension(), Amount: cost.GetAmount() - taken})
		}
	}
	return call
}

// addMargins adds n times the margin of a risk to a sum, or takes it off if n is negative. It changes sum.
func addMargins(sum []*volleyv1.Cost, risk *volleyv1.CostRisk, n int) []*volleyv1.Cost {
	for _, margin := range risk.GetMargin() {
		i := slices.IndexFunc(sum, func(c *volleyv1.Cost) bool { return c.GetDimension() == margin.GetDimension() })
		if i < 0 {
			i = len(sum)
			sum = append(sum, &volleyv1.Cost{Dimension: margin.GetDimension()})
		}
		sum[i].Amount += margin.GetAmount() * uint64(n) // wraps around to a subtraction
	}
	return sum
}
