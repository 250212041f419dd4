// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// quotaHolders finds the tasks of lower tiers that hold a quota for which a job waits. It serves one pass of the
// preemptor. The zero value has looked at nothing, and stays so unless a job of a higher tier is at a quota.
type quotaHolders struct {
	// forecast counts the victims of all searches since it was made, see victimSearch.charge.
	forecast *state.QuotaForecast
	// leases has those on ready workers, by user, by group and by pool. The jobs of a queue all have one tier.
	leases map[state.Subject][]*state.Lease
}

// collectHolders fills the zero value, and returns how many leases it has visited.
func (h *quotaHolders) collectHolders(s *state.State) (visits int) {
	if h.forecast != nil {
		return 0
	}
	h.forecast, h.leases = state.NewQuotaForecast(s), map[state.Subject][]*state.Lease{}
	h.forecast.CountStops()
	for _, w := range s.Workers() {
		if w.Status != state.NodeReady {
			continue
		}
		for _, id := range w.Leases() {
			l := s.Lease(id)
			owner := s.Job(l.Job).Owner()
			user, group := state.UserSubject(owner.User), state.GroupSubject(owner.Group)
			if h.leases[user] = append(h.leases[user], l); owner.Group != "" {
				h.leases[group] = append(h.leases[group], l)
			}
			if pool := state.PoolSubject(l.Pool()); s.Pools().InUse() {
				h.leases[pool] = append(h.leases[pool], l)
			}
		}
		visits += 2 * len(w.Leases())
	}
	return visits
}

// chooseVictims adds victims to an empty proposal until all quotas of its job will allow a task, or the fewest
// nodes of a multi-node job. It reports whether they will.
func (h *quotaHolders) chooseVictims(vs *victimSearch) bool {
	vs.visits += h.collectHolders(vs.s)
	var candidates []victim
	var candidatesOf quotaPart
	for {
		b, short := h.forecast.FirstShort(vs.s.Quotas().Bounds(vs.job))
		if !short {
			return true
		}
		if part := (quotaPart{b.Subject, b.Resource}); candidates == nil || part != candidatesOf {
			candidates, candidatesOf = h.candidatesFor(vs, part), part
		}
		at := slices.IndexFunc(candidates, func(v victim) bool { return !slices.Contains(vs.chosen[v.lease.Worker], v) && vs.mayCharge(v) })
		if at < 0 {
			return false
		}
		vs.choose(candidates[at : at+1])
		vs.askAgainAfter(candidates[at], 0)
		candidates = candidates[at+1:]
	}
}

// candidatesFor lists what may be stopped and holds some of a quota, in the order of compareVictims.
func (h *quotaHolders) candidatesFor(vs *victimSearch, part quotaPart) (list []victim) {
	for _, l := range h.leases[part.of] {
		vs.visits++
		holds := part.resource != state.QuotaGPUs || l.QuotaGPUs() > 0
		if j := vs.s.Job(l.Job); holds && vs.mayStop(j, l) {
			list = vs.appendVictims(list, j, l)
		}
	}
	slices.SortFunc(list, compareVictims)
	return list
}
