// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"maps"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxOverdraft is the part of a budget by which the calls in flight may pass it, if each uses all that is reserved for
// it. Without it, the last of a budget would be spent one call at a time.
const maxOverdraft = 0.04

// budgetState is one bound of a run's budget, or a calendar rate of a limit.
type budgetState struct {
	// One of them is set.
	owner uint64
	limit string

	dimension string
	// used includes the estimates of the calls in flight.
	amount, used float64
}

func (b budgetState) covers(key classKey, c *callClass) bool {
	return key.limit == b.limit || (b.owner != 0 && slices.Contains(c.owners[:], b.owner))
}

// callRisks keeps the calls in flight from passing a budget by costing more than their estimates. Its zero value is ready.
type callRisks struct {
	classes map[classKey]*callClass
}

func classKeyOf(w *request) classKey {
	return classKey{job: w.job, limit: w.requestedUses[0].GetName(), class: w.risk.GetCallClass()}
}

// classFor creates the class at its first use.
func (r *callRisks) classFor(now clock.Moment, key classKey, owners BudgetOwners) *callClass {
	if r.classes == nil {
		r.classes = map[classKey]*callClass{}
	}
	if r.classes[key] == nil {
		r.classes[key] = newCallClass(owners)
	}
	r.classes[key].usedAt = now
	return r.classes[key]
}

// isIdleFor reports whether no risk can bear on a request.
func (r *callRisks) isIdleFor(w *request) bool { return w.risk == nil && len(r.classes) == 0 }

// countSafe returns how many of a request's permits may join the calls in flight under a budget. It is at least 1 if
// none of those has a risk, so whether a budget is spent is decided elsewhere.
func (r *callRisks) countSafe(now clock.Moment, w *request, b budgetState) uint32 {
	var price, reserve, reserved float64
	for _, u := range w.requestedUses {
		if b.limit == "" || b.limit == u.GetName() {
			price += amountOf(u.GetCosts(), b.dimension)
		}
	}
	most := float64(w.remaining)
	if w.risk != nil {
		own := r.classFor(now, classKeyOf(w), w.budgetOwners)
		margin := amountOf(w.risk.GetMargin(), b.dimension)
		reserve = own.reserveFor(b, margin)
		if reserve > 0 && !own.keepsMaximum(w.risk, b.dimension, price) {
			most = min(most, own.countTrusted(b, price, margin))
		}
	}
	if price+reserve == 0 {
		return w.remaining
	}
	for key, c := range r.classes {
		if len(c.open) > 0 && b.covers(key, c) {
			count, margins := c.sumOpen(b.dimension)
			reserved += math.Ceil(count * c.reserveFor(b, margins/count)) // whole numbers add up alike in any order
		}
	}
	most = min(most, (b.amount*(1+maxOverdraft)-b.used-reserved)/(price+reserve))
	if reserved == 0 {
		return uint32(max(most, 1))
	}
	return uint32(max(most, 0))
}

// typicalCosts returns what the calls of a request's class have cost lately, by dimension. It may be nil.
func (r *callRisks) typicalCosts(w *request) map[string]float64 {
	if c := r.classes[classKeyOf(w)]; c != nil {
		return c.typical
	}
	return nil
}

// noteGrant counts n permits of a request with a risk as in flight.
func (r *callRisks) noteGrant(now clock.Moment, w *request, n uint32) {
	c := r.classFor(now, classKeyOf(w), w.budgetOwners)
	c.open = append(c.open, openCalls{source: w.source, grantedAt: now, count: float64(n), margin: w.risk.GetMargin(), marginOf: 1})
}

// noteReport takes what a source says of its calls. ownersOf is for classes whose permits an earlier leader has granted.
func (r *callRisks) noteReport(now clock.Moment, src Source, m *volleyv1.PermitRequest, ownersOf func(job uint64) BudgetOwners) {
	r.forgetSource(src, clock.Moment(m.GetHeard()))
	for _, o := range m.GetOpenCalls() {
		if n := float64(o.GetCount()); n > 0 {
			c := r.classFor(now, classKey{o.GetJob(), o.GetLimit(), o.GetCallClass()}, ownersOf(o.GetJob()))
			c.open = append(c.open, openCalls{source: src, count: n, margin: o.GetMargin(), marginOf: n})
		}
	}
	for _, s := range m.GetSignals() {
		for _, call := range s.GetMeasured() {
			r.classFor(now, classKey{s.GetJob(), s.GetLimit(), call.GetCallClass()}, ownersOf(s.GetJob())).recordAnswer(call)
		}
	}
	maps.DeleteFunc(r.classes, func(_ classKey, c *callClass) bool { return c.isStale(now) })
}

// forgetSource drops what a source has reported, and what it was granted up to a time.
func (r *callRisks) forgetSource(src Source, heard clock.Moment) {
	for _, c := range r.classes {
		c.forgetSource(src, heard)
	}
}

// appendLimitBudgets adds the calendar rates of a request's limits that count more than requests.
func appendLimitBudgets(list []budgetState, w *request) []budgetState {
	for _, u := range w.uses {
		if u.limit.spec.GetShadow() {
			continue
		}
		for _, r := range u.limit.rates {
			if r.budget != nil && r.dimension != requests {
				list = append(list, budgetState{limit: u.limit.spec.GetName(), dimension: r.dimension, amount: float64(r.amount), used: float64(r.budget.spent)})
			}
		}
	}
	return list
}
