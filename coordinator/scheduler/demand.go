// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/sharding"
)

// How many jobs of a class count as demand. The others do when those have started.
const maxDemandJobs, maxDemandMultiNodeJobs = 4096, 64

// Demand is the work that more nodes could start. It is valid until the next entry.
type Demand struct {
	// Needs has the most urgent first.
	Needs []*Need
	// LimitedBy names, by job, the limit because of which it is in no need.
	LimitedBy map[uint64]string

	s     *state.State
	now   int64
	alike map[needKey]*Need
	// claimed is what the slots that were planned so far would take of quotas and the limits of pools.
	claimed map[quotaPart]uint64
	limits  LimitUsage
	// takenSlots counts, by limit, the slots that are held or that Needs would take.
	takenSlots map[string]uint64
}

// needKey is the same for jobs that the same machines serve, at the same time.
type needKey struct {
	class                      state.ClassKey
	timeNeeded, deadlineMinute int64
	hasLimits                  bool
	multiNodeJob               uint64
}

// FindDemand collects the tasks that are ready, wait in a backlog, or run on a machine under notice. now is in Unix
// milliseconds.
func FindDemand(s *state.State, limits LimitUsage, now int64) *Demand {
	d := &Demand{s: s, now: now, alike: make(map[needKey]*Need, len(s.Classes())), claimed: map[quotaPart]uint64{}}
	d.limits, d.takenSlots, d.LimitedBy = limits, limits.heldSlots(), map[uint64]string{}
	for _, c := range slices.SortedStableFunc(slices.Values(s.Classes()), compareClasses) {
		most := maxDemandJobs
		if c.Key.MultiNode != "" {
			most = maxDemandMultiNodeJobs
		}
		for _, id := range c.Jobs()[:min(most, len(c.Jobs()))] {
			d.addWaitingTasks(s.Job(id))
		}
	}
	for _, id := range s.BacklogJobs() {
		if j := s.Job(id); j.WaitingIn() == nil {
			d.addWaitingTasks(j)
		}
	}
	_, companions := s.JobIndex().Companions()
	for id := range companions.All() {
		if w, _ := (companionLoad{}).leastLoadedWorker(s, s.Job(id)); w == nil {
			d.addWaitingTasks(s.Job(id))
		}
	}
	for _, w := range s.Workers() {
		if len(d.Needs) > 0 || w.Machine().GetGoing() {
			d.addLeasesOf(w)
		}
	}
	return d
}

func (d *Demand) keyOf(j *state.Job) needKey {
	key := needKey{class: j.Class(), timeNeeded: j.TimeNeeded(), deadlineMinute: deadlineOf(d.s, j) / 60_000, hasLimits: sharding.StartsWithPermit(j.Spec)}
	if j.MultiNode() != nil {
		key.multiNodeJob = j.ID
	}
	return key
}

// joinNeed adds the job to the need of those like it.
func (d *Demand) joinNeed(j *state.Job) *Need {
	key := d.keyOf(j)
	n := d.alike[key]
	if n == nil {
		n = NewNeed(d.s, j, d.now)
		d.alike[key], d.Needs = n, append(d.Needs, n)
	}
	n.Jobs = append(n.Jobs, j.ID)
	return n
}

func (d *Demand) addWaitingTasks(j *state.Job) {
	waiting := j.Ready() + j.Leased() - min(j.Slots(), j.Leased())
	if multi := j.MultiNode(); multi != nil {
		// An elastic job starts as soon as these have joined, so more would stay idle.
		waiting = uint64(multi.LeastNodes())
	}
	if waitsForPermits(d.s, j) {
		return
	}
	slots := d.claimPermits(j, min(waiting, j.ConcurrencyLeft()))
	if slots > 0 {
		n := d.joinNeed(j)
		n.Slots += slots
		n.Tasks += waiting
	}
}

func (d *Demand) addLeasesOf(w *state.Worker) {
	for l := range d.s.UnqueuedLeases(w) {
		j := d.s.Job(l.Job)
		if w.Machine().GetGoing() && j.MultiNode() == nil {
			n := d.joinNeed(j)
			n.Slots += l.Slots()
			n.Tasks += l.Slots()
			n.Moving += l.Slots()
		} else if n := d.alike[d.keyOf(j)]; n != nil && w.Status == state.NodeReady {
			n.leases = append(n.leases, l)
		}
	}
}

// AllowedSlots is how many more slots quotas and the limits of a pool allow a need in that pool.
func (d *Demand) AllowedSlots(n *Need, pool string) uint64 {
	times := uint64(math.MaxUint32)
	for b := range d.s.Quotas().Bounds(n.Job.InPool(pool)) {
		left := b.Left() - min(b.Left(), d.claimed[quotaPart{b.Subject, b.Resource}])
		times = min(times, left/max(b.Need, 1))
	}
	return times*n.LeastSlots() + n.Moving
}

// ClaimSlots takes planned slots off what AllowedSlots gives later.
func (d *Demand) ClaimSlots(n *Need, pool string, slots uint64) {
	for b := range d.s.Quotas().Bounds(n.Job.InPool(pool)) {
		d.claimed[quotaPart{b.Subject, b.Resource}] += slots / n.LeastSlots() * b.Need
	}
}

// deadlineOf returns Unix milliseconds; 0: the job has no deadline.
func deadlineOf(s *state.State, j *state.Job) int64 {
	if after := j.Spec.GetDeadline().GetAfterMs(); after > 0 {
		return cmp.Or(s.Job(j.Spec.GetSweepPoint().GetJob()), j).Created + after
	}
	return j.Spec.GetDeadline().GetAt()
}
