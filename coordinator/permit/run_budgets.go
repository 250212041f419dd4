// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BudgetOwners are the jobs whose budgets hold for a job's permits: the job or its sweep, and its flow. 0: none.
type BudgetOwners [2]uint64

// Run is a live job with a budget, as it is in the state.
type Run struct {
	Job    uint64
	Budget *volleyv1.Budget
	// Bill is that of this run, and Earlier that of the job's runs before.
	Bill, Earlier *volleyv1.Bill
	// Stop is set for a flow that has been stopped, and only cleans up.
	Stop *journalv1.FlowStop
}

// RunBudgets keeps the budgets of all live jobs. Its zero value is ready for use.
type RunBudgets struct {
	byJob map[uint64]*runBudget
	stops []Stop
}

// Set begins to keep the budget of a run, or updates its bill.
func (r *RunBudgets) Set(now clock.Moment, run Run) {
	if r.byJob == nil {
		r.byJob = map[uint64]*runBudget{}
	}
	b := r.byJob[run.Job]
	if b == nil || b.earlier != spendingOf(run.Earlier) {
		b = &runBudget{job: run.Job, earlier: spendingOf(run.Earlier), counted: spendingOf(run.Bill), unsettled: map[Source]clock.Moment{}, changedAt: now}
		b.deniedJobs = map[uint64]bool{}
		r.byJob[run.Job] = b
	}
	b.cleansUp = run.Stop != nil
	if run.Stop.GetTerminate() && b.terminatedAt == 0 { // an earlier leader has asked for it
		b.terminatedAt = now
	}
	b.bounds = spending{run.Budget.GetCostNanos(), run.Budget.GetTokens(), run.Budget.GetRequests()}
	b.billed = spendingOf(run.Bill)
}

// End forgets the budget of a job that has ended.
func (r *RunBudgets) End(job uint64) { delete(r.byJob, job) }

// TakeStops returns the stops that have become due since the last call.
func (r *RunBudgets) TakeStops() []Stop {
	stops := r.stops
	r.stops = nil
	return stops
}

func (r *RunBudgets) budgetsOf(owners BudgetOwners) (list []*runBudget) {
	for _, job := range owners {
		if b := r.byJob[job]; b != nil {
			list = append(list, b)
		}
	}
	return list
}

// priceOf returns what one permit of a request takes of a budget.
func priceOf(w *request) (price spending) {
	for i, u := range w.requestedUses {
		price[spentRequests]++
		for _, c := range u.GetCosts() {
			price.addCost(w.uses[i].limit.ledgerOwner().spec, c.GetDimension(), c.GetAmount())
		}
	}
	return price
}

// needOf is priceOf without what is only a guess: no run is stopped for that. typical has what such calls have cost
// lately, by dimension.
func needOf(w *request, typical map[string]float64) spending {
	need := priceOf(w)
	for _, c := range w.risk.GetGuess() {
		var guess, measured spending
		spec := w.uses[0].limit.ledgerOwner().spec
		guess.addCost(spec, c.GetDimension(), c.GetAmount())
		measured.addCost(spec, c.GetDimension(), uint64(min(math.Round(typical[c.GetDimension()]), maxSpending)))
		for i := range need {
			need[i] = max(need[i]-min(need[i], guess[i]), measured[i])
		}
	}
	return need
}

// listStates returns the bounds of money and of tokens that hold for a request.
func (r *RunBudgets) listStates(w *request) (list []budgetState) {
	for _, b := range r.budgetsOf(w.budgetOwners) {
		add := func(i int, dimension string, unit float64) {
			if b.bounds[i] > 0 {
				list = append(list, budgetState{owner: b.job, dimension: dimension, amount: float64(b.bounds[i]) / unit, used: float64(b.used(i)) / unit})
			}
		}
		add(spentTokens, modelTokens, 1)
		if slices.ContainsFunc(w.uses, func(u limitUse) bool { return len(u.limit.spec.GetPrices()) > 0 }) {
			add(spentNanos, bill.MoneyDimension, bill.NanosPerMillionth)
		}
	}
	return list
}

// admitPermits returns how many of a request's permits its budgets allow now. If none, a stop may become due. typical is
// as for needOf.
func (r *RunBudgets) admitPermits(now clock.Moment, w *request, typical map[string]float64) uint32 {
	most := uint64(w.remaining)
	for _, b := range r.budgetsOf(w.budgetOwners) {
		if b.cleansUp && b.isFree(w) {
			continue // so a step can still tell a chat of the failure
		}
		price := needOf(w, typical)
		n, _ := b.countAffordable(price)
		most = min(most, n)
		if n > 0 {
			continue
		}
		if stop := b.stopFor(now, price, w); stop != nil {
			r.stops = append(r.stops, *stop)
		}
	}
	return uint32(most)
}

// chargeBlock counts a block that admitPermits has allowed, and marks it.
func (r *RunBudgets) chargeBlock(now clock.Moment, w *request, block *volleyv1.PermitBlock) {
	for _, b := range r.budgetsOf(w.budgetOwners) {
		price := priceOf(w)
		if !b.isCharged(price) && w.risk == nil {
			continue
		}
		for i, amount := range price {
			b.counted[i] += amount * uint64(block.GetCount())
		}
		b.unsettled[w.source] = now
		b.changedAt = now
		block.Budgeted = true
	}
}

// correctEstimates applies what permits have cost more or less than their estimates.
func (r *RunBudgets) correctEstimates(now clock.Moment, owners BudgetOwners, l *volleyv1.Limit, s *volleyv1.LimitSignal) {
	for _, b := range r.budgetsOf(owners) {
		var more, less spending
		for _, c := range s.GetMore() {
			more.addCost(l, c.GetDimension(), c.GetAmount())
		}
		for _, c := range s.GetLess() {
			less.addCost(l, c.GetDimension(), c.GetAmount())
		}
		for i := range b.counted {
			sum := min(b.counted[i], maxSpending) + more[i]
			b.counted[i] = sum - min(sum, less[i])
		}
		if b.isCharged(more) || b.isCharged(less) {
			b.changedAt = now
		}
	}
}

// noteUnsettled takes the budgets under which a source has unsettled permits, of those granted up to heard.
func (r *RunBudgets) noteUnsettled(now clock.Moment, src Source, heard clock.Moment, owners []uint64) {
	for job, b := range r.byJob {
		grantedAt, wasUnsettled := b.unsettled[src]
		switch {
		case slices.Contains(owners, job):
			b.unsettled[src] = grantedAt // an earlier leader may have granted them
		case wasUnsettled && heard >= grantedAt:
			delete(b.unsettled, src)
			b.changedAt = now
		}
	}
}

// forgetSource expects no more corrections from a source. Its estimates stay counted, since its requests may have been paid.
func (r *RunBudgets) forgetSource(src Source) {
	for _, b := range r.byJob {
		delete(b.unsettled, src)
	}
}
