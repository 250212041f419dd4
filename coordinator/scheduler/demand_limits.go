// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// permitLeadMs is how long before its permit a task counts as demand: about the time in which a machine starts.
const permitLeadMs = 60_000

// LimitUsage has the use of limits by name, which the state does not know. One that is missing permits nothing.
type LimitUsage map[string]*volleyv1.LimitInfo

// permittedTasks returns how many more tasks of a job its limits would let run at once, and the scarcest limit.
// taken has the slots of each limit that are held or planned.
func (u LimitUsage) permittedTasks(s *state.State, j *state.Job, taken map[string]uint64) (tasks uint64, scarcest string) {
	tasks = math.MaxUint64
	for _, use := range j.Spec.GetLimits() {
		name := use.GetName()
		// A task whose limit was deleted needs a worker to fail on.
		if n := permitsFor(use, u[name], taken[name]); n < tasks && s.Limits().Get(name) != nil {
			tasks, scarcest = n, name
		}
	}
	return tasks, scarcest
}

func permitsFor(use *volleyv1.LimitUse, info *volleyv1.LimitInfo, takenSlots uint64) uint64 {
	limit := info.GetLimit()
	if limit == nil || limit.GetPaused() || !limit.GetShadow() && !limit.GetKeyed() && isRateUsedUp(use, info) {
		return 0
	}
	slots := uint64(limit.GetConcurrency())
	if slots == 0 && !limit.GetZeroConcurrency() {
		return math.MaxUint64
	}
	return (slots - min(slots, info.GetUsedUp()+takenSlots)) / uint64(max(use.GetQuantity(), 1))
}

// isRateUsedUp reports whether the permit authority has too little for a task, which may not have asked yet.
func isRateUsedUp(use *volleyv1.LimitUse, info *volleyv1.LimitInfo) bool {
	for i, rate := range info.GetRateStates() {
		dimension := cmp.Or(info.GetLimit().GetRates()[i].GetDimension(), state.Requests)
		var cost uint64
		if dimension == state.Requests || rate.GetSpentUntil() > 0 {
			cost = 1
		}
		for _, c := range use.GetCosts() {
			if c.GetDimension() == dimension {
				cost = max(cost, c.GetAmount())
			}
		}
		if cost > rate.GetAvailable() {
			return true
		}
	}
	return info.GetHoldMs() > permitLeadMs
}

// heldSlots returns the slots of each limit that will come free again.
func (u LimitUsage) heldSlots() map[string]uint64 {
	held := map[string]uint64{}
	for name, info := range u {
		if !info.GetLimit().GetNonReplenishable() {
			held[name] = uint64(info.GetHeld())
		}
	}
	return held
}

// Stalls reports whether a lease runs nothing, and has no permit to expect soon.
func (u LimitUsage) Stalls(s *state.State, l *state.Lease) bool {
	var taken map[string]uint64
	if l.AllWaitForPermits() { // else tasks that are too short to be reported may be the holders
		taken = u.heldSlots()
	}
	tasks, _ := u.permittedTasks(s, s.Job(l.Job), taken)
	return tasks == 0 && l.Running() == 0
}

// claimPermits returns for how many of the wanted tasks the job's limits have room, and keeps that from later jobs.
func (d *Demand) claimPermits(j *state.Job, wanted uint64) uint64 {
	tasks, scarcest := d.limits.permittedTasks(d.s, j, d.takenSlots)
	if tasks == 0 && d.limits[scarcest] != nil {
		d.LimitedBy[j.ID] = scarcest
	}
	tasks = min(tasks, wanted)
	for _, use := range j.Spec.GetLimits() {
		d.takenSlots[use.GetName()] += tasks * uint64(max(use.GetQuantity(), 1))
	}
	return tasks
}
