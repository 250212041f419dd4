// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// largeAnswerShare is the part of a budget that one answer is assumed to stay below, until a larger one is measured.
	largeAnswerShare = 0.01
	// tailFactor is how many times the largest excess so far the next one may be.
	tailFactor = 4
	// excessDecay is what each answer leaves of the largest excess, so that one outlier does not slow a run for good.
	excessDecay = 0.99
	// typicalWeight is the weight of an answer in the moving average of costs.
	typicalWeight = 1.0 / 8
	// firstCalls is how many calls of a class may be in flight before any is measured. Each measured one adds at least as many.
	firstCalls = 2
	// Each measured answer allows as many more calls as would cost stepShare of the budget, up to maxCallsPerAnswer. It
	// does not allow all, because short answers come first.
	stepShare         = 0.1
	maxCallsPerAnswer = 16
	// minFreeCalls is how many calls must have cost nothing before their class is taken for free.
	minFreeCalls = 10
	// classRetention is how long measurements outlast the last call of their class.
	classRetention = 10 * time.Minute
)

// classKey names calls whose answers are alike, see CostRisk.call_class.
type classKey struct {
	job   uint64
	limit string
	class uint64
}

// callClass has the calls of one class that are in flight, and what the others have cost.
type callClass struct {
	owners BudgetOwners
	// open has what each source last reported, and the grants that it had not heard of by then.
	open []openCalls
	// measured counts the answers behind typical and largestExcess, which are by dimension.
	measured               uint64
	typical, largestExcess map[string]float64
	usedAt                 clock.Moment
}

// openCalls are permits of one source whose real costs are not known yet.
type openCalls struct {
	source Source
	// grantedAt is 0 if the source has reported them.
	grantedAt clock.Moment
	count     float64
	// margin is that of marginOf permits together.
	margin   []*volleyv1.Cost
	marginOf float64
}

func newCallClass(owners BudgetOwners) *callClass {
	return &callClass{owners: owners, typical: map[string]float64{}, largestExcess: map[string]float64{}}
}

func amountOf(costs []*volleyv1.Cost, dimension string) (sum float64) {
	for _, c := range costs {
		if c.GetDimension() == dimension {
			sum += float64(c.GetAmount())
		}
	}
	return sum
}

// recordAnswer learns from what a call has cost.
func (c *callClass) recordAnswer(call *volleyv1.MeasuredCall) {
	c.measured++
	weight := max(typicalWeight, 1/float64(c.measured))
	for _, cost := range call.GetCosts() {
		dimension := cost.GetDimension()
		c.typical[dimension] += (float64(cost.GetAmount()) - c.typical[dimension]) * weight
		c.largestExcess[dimension] = max(c.largestExcess[dimension]*excessDecay, amountOf(call.GetExcess(), dimension))
	}
}

// forgetSource drops what a source has reported, and what it was granted up to a time.
func (c *callClass) forgetSource(src Source, heard clock.Moment) {
	c.open = slices.DeleteFunc(c.open, func(o openCalls) bool { return o.source == src && o.grantedAt <= heard })
}

// sumOpen returns the number of calls in flight, and the sum of the margins that their workers have given them.
func (c *callClass) sumOpen(dimension string) (count, margin float64) {
	for _, o := range c.open {
		count += o.count
		margin += amountOf(o.margin, dimension) * o.count / o.marginOf
	}
	return count, margin
}

// isFree reports whether the calls have turned out to cost nothing in a dimension, like those of an API that is no model.
func (c *callClass) isFree(dimension string) bool {
	return c.measured >= minFreeCalls && c.typical[dimension] == 0
}

// reserveFor returns how much of a budget is kept free for one call, beyond its estimate. margin is from its worker.
func (c *callClass) reserveFor(b budgetState, margin float64) float64 {
	if c.isFree(b.dimension) {
		return 0
	}
	excess := c.largestExcess[b.dimension]
	return max(excess, min(max(margin, tailFactor*excess), largeAnswerShare*b.amount))
}

// keepsMaximum reports whether a call has stated the most that it costs, and none of its class has cost more than it said.
func (c *callClass) keepsMaximum(risk *volleyv1.CostRisk, dimension string, price float64) bool {
	return price > 0 && len(risk.GetGuess()) == 0 && c.largestExcess[dimension] == 0
}

// countTrusted returns how many more calls may be in flight, given how few have been measured. Any number may whose
// whole margins fit, so a large budget delays nothing.
func (c *callClass) countTrusted(b budgetState, price, margin float64) float64 {
	count, margins := c.sumOpen(b.dimension)
	size := max(c.typical[b.dimension], c.largestExcess[b.dimension], 1)
	step := min(max(stepShare*b.amount/size, firstCalls), maxCallsPerAnswer)
	return max(firstCalls+step*float64(c.measured)-count, (b.amount-b.used-margins)/max(price+margin, 1))
}

func (c *callClass) isStale(now clock.Moment) bool {
	return len(c.open) == 0 && now.Sub(c.usedAt) > classRetention
}
