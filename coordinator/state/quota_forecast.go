// SPDX-License-Identifier: Apache-2.0

package state

import "iter"

// QuotaForecast tells what quotas have left when the stops under way are over, and after the changes that it was
// told of. It is scratch, and changes nothing in the state. It follows grants, but not later stops.
type QuotaForecast struct {
	s *State
	// change is added to what is in use. It wraps around to a subtraction.
	change map[Subject]quotaAmounts
	// hasStops: change includes the stops under way.
	hasStops bool
}

// NewQuotaForecast returns a forecast that has not looked at any lease yet.
func NewQuotaForecast(s *State) *QuotaForecast {
	return &QuotaForecast{s: s, change: map[Subject]quotaAmounts{}}
}

// CountStops counts the stops under way, unless it has. It visits all leases of ready workers: nobody knows when
// those of others end.
func (f *QuotaForecast) CountStops() {
	if f.hasStops {
		return
	}
	f.hasStops = true
	for _, w := range f.s.Workers() {
		if w.Status != NodeReady {
			continue
		}
		for _, id := range w.leases {
			l := f.s.Lease(id)
			if staying, _ := f.s.Preemptions().Staying(l); staying < l.slots {
				f.AddSlots(l, int64(staying)-int64(l.slots))
			}
		}
	}
}

// AddSlots counts n more slots of a lease; n may be negative.
func (f *QuotaForecast) AddSlots(l *Lease, n int64) {
	f.countTasks(f.s.Job(l.Job), l.pool, slotAmounts(l), n)
}

func (f *QuotaForecast) countTasks(j *Job, pool string, amounts quotaAmounts, n int64) {
	addTo := func(of Subject) {
		change := f.change[of]
		change.add(amounts, uint64(n))
		f.change[of] = change
	}
	for of := range subjectsOf(j.User, j.Spec) {
		addTo(of)
	}
	if f.s.pools.configured[pool] != nil {
		addTo(PoolSubject(pool))
	}
}

// AddIfAllowed counts rooms of a job as in use if its quotas will allow that, and reports whether they will. It
// calls CountStops only if that matters.
func (f *QuotaForecast) AddIfAllowed(j *Job, rooms ...KeptRoom) bool {
	if f.s.Quotas().Empty() {
		return true
	}
	need := f.needOf(j, rooms)
	for b := range f.s.Quotas().boundsOf(j, need) {
		if f.isShort(b) {
			if f.CountStops(); f.isShort(b) {
				return false
			}
		}
	}
	f.countTasks(j, f.s.pools.PoolOf(j), need, 1)
	return true
}

// AllowsBesideKept reports whether the quotas of a job will allow these rooms beside all that are kept.
func (f *QuotaForecast) AllowsBesideKept(j *Job, rooms ...KeptRoom) bool {
	_, short := f.FirstShort(f.s.Quotas().boundsOf(j, f.needOf(j, rooms)))
	return !short
}

// FirstShort returns the first bound whose need will not fit beside the rooms that are kept; false: all will.
func (f *QuotaForecast) FirstShort(bounds iter.Seq[QuotaBound]) (QuotaBound, bool) {
	for b := range bounds {
		if b.Used += f.s.Preemptions().keptUnder(b.Subject)[b.Resource]; f.isShort(b) {
			return b, true
		}
	}
	return QuotaBound{}, false
}

func (f *QuotaForecast) isShort(b QuotaBound) bool {
	b.Used += f.change[b.Subject][b.Resource]
	return b.Need > b.Left()
}

func (f *QuotaForecast) needOf(j *Job, rooms []KeptRoom) (need quotaAmounts) {
	for _, k := range rooms {
		need.add(amountsOnWorker(j, f.s.Worker(k.Worker), k.Count, k.Numbers), 1)
	}
	return need
}
