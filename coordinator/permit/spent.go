// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"cmp"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// longWait is the wait for a rate from which a request lets other jobs pass, and its task lends its CPUs.
const longWait = time.Minute

// rateWait says for which rate a request has to wait long. The zero value is no wait.
type rateWait struct {
	request *request
	// use and rate are positions in request.uses, and in the rates of that limit.
	use, rate int
	cost      uint64
	until     clock.Moment
	// lacksRoom: too little is left of the rate. Otherwise the request only waits for its even spacing.
	lacksRoom bool
}

// findRateWait returns the longest of the long waits of a request.
func findRateWait(now clock.Moment, w *request) (longest rateWait) {
	soon := now.Add(longWait)
	for k, u := range w.uses {
		for i, r := range u.limit.rates {
			if r.length <= longWait || u.limit.spec.GetShadow() {
				continue
			}
			cost := w.requiredAmount(u, i)
			yieldsUntil := r.yieldsUntil(w, cost)
			roomAt := max(r.roomAt(now, cost), yieldsUntil)
			until := max(roomAt, r.earliest(now, cost))
			isLong := until > soon || yieldsUntil > now // a claim holds in its last minute too
			if isLong && until > max(u.limit.pausedUntil, longest.until) {
				longest = rateWait{request: w, use: k, rate: i, cost: u.costs[i], until: until, lacksRoom: roomAt > soon}
			}
		}
	}
	return longest
}

// listRateWaits returns the long waits of the jobs in a limit's queue, the shortest first. A job's next request
// decides, since its others wait behind that.
func listRateWaits(now clock.Moment, l *limit) (waits []rateWait) {
	l.queue.eachNextOfJob(func(w *request) {
		if wait := findRateWait(now, w); wait.request != nil && wait.use == w.queuedAt {
			waits = append(waits, wait)
		}
	})
	slices.SortFunc(waits, func(a, b rateWait) int {
		return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.request.job, b.request.job))
	})
	return waits
}

// rateSettings returns the settings of the rate.
func (w rateWait) rateSettings() *volleyv1.Rate {
	return w.request.uses[w.use].limit.spec.GetRates()[w.rate]
}

// isForSpentBudget reports whether users are told that the rate is used up.
func (w rateWait) isForSpentBudget() bool { return w.lacksRoom && render.LongWindow(w.rateSettings()) }

// describeRateWaits returns a pause for each wait. unix is the wall-clock time in milliseconds.
func describeRateWaits(now clock.Moment, unix int64, waits []rateWait) (list []*volleyv1.Pause) {
	for _, w := range waits {
		use := w.request.requestedUses[w.use]
		list = append(list, &volleyv1.Pause{
			Limit: use.GetName(), RateKey: use.GetKey(), Job: w.request.job,
			Until: unix + w.until.Sub(now).Milliseconds(), Rate: render.Rate(w.rateSettings()), Spent: w.isForSpentBudget(),
		})
	}
	return list
}

// addRateStates says in m which budgets of a limit without keys are spent, and who waits for them until when.
func addRateStates(m *volleyv1.LimitInfo, now clock.Moment, unix int64, l *limit) {
	waits := listRateWaits(now, l)
	m.RatePauses = describeRateWaits(now, unix, waits[:min(len(waits), maxPausedKeys)])
	if l.queue.stalled && len(waits) > 0 {
		m.NextMs = max(m.GetNextMs(), waits[0].until.Sub(now).Milliseconds())
	}
	for i, r := range l.rates {
		state := &volleyv1.RateState{Available: r.availableAt(now.Add(longWait))}
		until := r.roomAt(now, 1)
		if k := slices.IndexFunc(waits, func(w rateWait) bool { return w.rate == i && w.isForSpentBudget() }); k >= 0 {
			until = waits[k].until
			state.UnmetCost = waits[k].cost
		}
		if until > now && render.LongWindow(l.spec.GetRates()[i]) {
			state.SpentUntil = unix + until.Sub(now).Milliseconds()
		}
		m.RateStates = append(m.RateStates, state)
	}
}
