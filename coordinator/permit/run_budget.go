// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// stopDelay is how long programs have to record their last answers before their run is stopped.
	stopDelay = time.Second
	// maxSettleTime is how long a run waits for any news of its unsettled permits. A program may never release one, or
	// hold one while it waits for another.
	maxSettleTime = 2 * time.Minute
	// stopRepeatTime is when a stop is asked for again, if requests still wait.
	stopRepeatTime = 10 * time.Second
	// maxSpending is far above any budget, and two such amounts can be added.
	maxSpending = 1 << 62
)

// spending has an amount for each bound of a budget.
type spending [3]uint64

// The positions in a spending.
const (
	spentNanos = iota
	spentTokens
	spentRequests
)

func spendingOf(b *volleyv1.Bill) spending {
	return spending{b.GetCostNanos(), bill.Tokens(b), bill.Requests(b)}
}

// addCost counts an amount in a dimension of a limit. On a limit without prices, "cost" is a unit of the user's own.
func (s *spending) addCost(l *volleyv1.Limit, dimension string, amount uint64) {
	amount = min(amount, maxSpending/bill.NanosPerMillionth)
	switch {
	case dimension == bill.MoneyDimension && len(l.GetPrices()) > 0:
		s[spentNanos] = min(s[spentNanos]+amount*bill.NanosPerMillionth, maxSpending)
	case dimension == modelTokens:
		s[spentTokens] += amount
	case dimension == requests:
		s[spentRequests] += amount
	}
}

// asSingleBound returns a budget with the amount at one position.
func (s *spending) asSingleBound(i int) *volleyv1.Budget {
	var one spending
	one[i] = s[i]
	return &volleyv1.Budget{CostNanos: one[spentNanos], Tokens: one[spentTokens], Requests: one[spentRequests]}
}

// Stop asks to end a job at its budget.
type Stop struct {
	Job uint64
	// DeniedJob waits for a permit that does not fit. It is Job, or runs a task of it. 0: none does.
	DeniedJob uint64
	Reason    string
	// Terminate is false if only the start of a task was denied. The tasks that run have their permits, and may finish.
	Terminate bool
}

// runBudget keeps the budget of one run of a job.
type runBudget struct {
	job    uint64
	bounds spending // 0: no bound
	// earlier is the bill of the job's earlier runs, which tells this run from them.
	earlier spending
	// counted is what granted permits cost, with their corrections so far. billed is from the job's bill, which lags
	// behind, but also has the requests that were under way at a change of leader.
	counted, billed spending
	// unsettled has the sources whose permits may still be corrected, each with the time of its last grant.
	unsettled map[Source]clock.Moment
	changedAt clock.Moment
	// terminatedAt and cancelledAt are when those stops were last asked for; 0: never.
	terminatedAt, cancelledAt clock.Moment
	// deniedJobs have been named in a stop. A flow may outlive its first one, and start further steps.
	deniedJobs map[uint64]bool
	cleansUp   bool // see Run.Stop
}

// used returns what is spent of the bound at a position, with the estimates of the calls in flight.
func (b *runBudget) used(i int) uint64 { return max(b.counted[i], b.billed[i]) }

// countAffordable returns how many permits of a price fit, and the position of the bound that allows no more. A bound that is
// reached also denies permits without a price, which may be charged afterwards.
func (b *runBudget) countAffordable(price spending) (n uint64, tightest int) {
	n = math.MaxUint64
	for i, bound := range b.bounds {
		if bound == 0 {
			continue
		}
		left := bound - min(bound, b.used(i))
		if fit := left / max(price[i], 1); fit < n {
			n = fit
			tightest = i
		}
	}
	if b.terminatedAt != 0 {
		return 0, tightest
	}
	return n, tightest
}

// isCharged reports whether a price counts towards any bound.
func (b *runBudget) isCharged(price spending) bool {
	for i, bound := range b.bounds {
		if bound > 0 && price[i] > 0 {
			return true
		}
	}
	return false
}

// isFree reports whether a request cannot be charged, even afterwards: only money is bounded, and its limits have no prices.
func (b *runBudget) isFree(w *request) bool {
	hasPrices := func(u limitUse) bool { return len(u.limit.ledgerOwner().spec.GetPrices()) > 0 }
	return b.bounds[spentTokens] == 0 && b.bounds[spentRequests] == 0 && !slices.ContainsFunc(w.uses, hasPrices)
}

// isFinal reports whether no refund is expected any more.
func (b *runBudget) isFinal(now clock.Moment) bool {
	if len(b.unsettled) > 0 {
		return now.Sub(b.changedAt) >= maxSettleTime
	}
	return now.Sub(b.changedAt) >= stopDelay
}

// stopFor returns the stop that is due because a permit does not fit, or nil.
func (b *runBudget) stopFor(now clock.Moment, price spending, w *request) *Stop {
	askedAt := &b.terminatedAt
	if w.startsTask {
		askedAt = &b.cancelledAt
	}
	wasJustAsked := *askedAt != 0 && now.Sub(*askedAt) < stopRepeatTime
	isFurtherStep := b.cleansUp && !b.deniedJobs[w.job]
	if (wasJustAsked && !isFurtherStep) || !b.isFinal(now) {
		return nil
	}
	*askedAt = now
	b.deniedJobs[w.job] = true
	_, i := b.countAffordable(price)
	return &Stop{Job: b.job, DeniedJob: w.job, Reason: bill.StopReason(b.bounds.asSingleBound(i), price.asSingleBound(i)), Terminate: !w.startsTask}
}
