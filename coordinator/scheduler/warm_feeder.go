// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// maxSpareForOverlap bounds, for each slot, the backlog that a lease gets because its programs have several tasks open.
const maxSpareForOverlap = 8

// warmFeeder keeps a backlog in the leases of warm programs, which begin a task before the last one has ended. It counts
// only the tasks that have not started, and takes no room, so it also serves a job at its concurrency or quota.
// It follows the turns of a round: free slots get tasks first.
type warmFeeder struct{ r *round }

// overlapsTasks reports whether one process of the job may have several tasks open.
func overlapsTasks(j *state.Job) bool {
	m := j.Spec.GetSpace().GetMap()
	return m.GetServe() && !m.GetServeLines() && m.GetGrow() == nil
}

// busyTasks is how many tasks of the lease are no backlog.
func busyTasks(j *state.Job, l *state.Lease) uint64 {
	if overlapsTasks(j) {
		return max(l.Slots(), l.Running())
	}
	return l.Slots()
}

// spareForOverlap is the backlog of such a lease however long its tasks take: one for each slot, and more once its
// programs have shown that they take several.
func spareForOverlap(l *state.Lease) uint64 {
	return min(max(l.Running(), l.Slots()), maxSpareForOverlap*l.Slots())
}

// feedLeases tops up the leases on changed workers.
func (f warmFeeder) feedLeases() {
	r := f.r
	for _, num := range r.dirty {
		w := r.s.Worker(num)
		for l := range r.s.UnqueuedLeases(w) {
			if l.Running() == 0 || !overlapsTasks(r.s.Job(l.Job)) || r.p.crawls.byJob[l.Job] != nil { // a crawl's programs have one task at a time
				continue
			}
			if r.decisions >= maxDecisions {
				r.p.unfinished = r.dirty
				return
			}
			f.feedLease(l, w)
		}
	}
}

func (f warmFeeder) feedLease(l *state.Lease, w *state.Worker) {
	r, j := f.r, f.r.s.Job(l.Job)
	if r.s.Pools().HasChoice(j) {
		j = j.InPool(l.Pool())
	}
	if f.ownJobWaitsFor(j, l, w) {
		if backlogWork(j, l) > 2*uint64(r.backlogTime().Microseconds()) { // for other owners see backlogClaims.takeBack
			takeBackUnstarted(l, l.Remaining()-busyTasks(j, l)-l.AskedBack(), r.emit)
			r.decisions++
		}
		return
	}
	give := f.missingTasks(j, l)
	if give > 0 && f.mayExtend(j, l, w) && !f.othersWaitFor(j, l, w) {
		r.emitGrant(j, w, &journalv1.Grant{LeaseId: l.ID, Parallel: uint32(l.Slots())}, l.Remaining(), give)
	}
}

// missingTasks is how many tasks the lease should get now: none until half of its backlog is used.
func (f warmFeeder) missingTasks(j *state.Job, l *state.Lease) uint64 {
	slots, allSlots := l.Slots(), max(j.Slots(), 1)
	want := spareForOverlap(l)
	if mean := j.MeanDuration(); mean > 0 && !f.r.p.slowLeases.isSlow(l) {
		want = max(want, slots*(uint64(f.r.backlogTime().Microseconds())/mean))
	}
	want = max(min(want, slots*j.Ready()/(2*allSlots), f.r.p.opts.MaxLease), slots)
	spare := l.Remaining() - busyTasks(j, l)
	if spare > want/2 {
		return 0
	}
	if j.Spec.GetResults().GetWrittenByTasks() {
		return want - spare // most of its open tasks are computed, and only wait for their part
	}
	// A program that reads ahead without a bound would take all.
	share := slots * max((j.Ready()+j.Leased()+allSlots-1)/allSlots, 2)
	return min(want-spare, share-min(l.Remaining(), share))
}

// mayExtend reports whether the job's next tasks could run under the lease. A retry cannot, so the lease runs out for it.
func (f warmFeeder) mayExtend(j *state.Job, l *state.Lease, w *state.Worker) bool {
	if w.HasFullDisk() || j.ExceedsConcurrency() || tasksAllowedByDisk(f.r.s, j, w) == 0 {
		return false
	}
	if j.IsPaced() && isOverfull(w) {
		return false
	}
	s := f.r.s
	return j.Live() && j.NextAttempt() == 1 && j.MayExtend(l) && l.Need() == j.Shape && !j.MeasuringGPUUse() &&
		w.Status == state.NodeReady && w.DevicesUsable(l) && j.Place.Matches(w) && !jobOutlivesWorker(s, j, w) &&
		l.Pool() == s.Pools().PoolOf(j) && s.Pools().AdmitsLease(j, l)
}

// goesBefore reports whether a class of the job's own owner has its turn first.
func (f warmFeeder) goesBefore(c *state.Class, j *state.Job) bool {
	tier := f.r.s.Queue(j.Spec.GetQueue()).GetTier()
	switch {
	case c.Tier() != tier:
		return c.Tier() > tier
	case c.Key.Priority != j.Priority():
		return c.Key.Priority > j.Priority()
	}
	return c.Jobs()[0] < j.ID
}

// ownJobWaitsFor reports whether a job of the same owner that goes first could use the lease's slots.
func (f warmFeeder) ownJobWaitsFor(j *state.Job, l *state.Lease, w *state.Worker) bool {
	waits := func(c *state.Class) bool { return f.goesBefore(c, j) && backlogClaims(f).waitsFor(c, w, w.EmptyRoom()) }
	return slices.ContainsFunc(l.Account().Contenders(), func(own *state.Contender) bool { return slices.ContainsFunc(own.Classes(), waits) })
}

// othersWaitFor reports whether the lease must run out, because its room or its quota is wanted.
func (f warmFeeder) othersWaitFor(j *state.Job, l *state.Lease, w *state.Worker) bool {
	r, claims := f.r, backlogClaims(f)
	_, mayHaveBacklog := r.reserved.backfillTasks(j, w)
	if !mayHaveBacklog || keepsRoom(r.s, w) || j.Shape.GPU == 0 && r.p.capacity.unreservedCPUs(r.s) < 0 || f.isQuotaWanted(j) {
		return true
	}
	holder := slotHolder{l.Account(), r.s.Queue(j.Spec.GetQueue()).GetTier(), l.Need(), w}
	return claims.claimant(holder, claims.allowedLead(holder).Milliseconds(), w.EmptyRoom()) != nil ||
		yieldsToPermanent(r.reserved, &r.p.deviceRules, l)
}

// isQuotaWanted reports whether the job is above a quota, or shares one for which another job waits that may go first.
func (f warmFeeder) isQuotaWanted(j *state.Job) bool {
	s := f.r.s
	if f.r.reserved.quotas.tasksLeft(j) > 0 {
		return false
	}
	bounds := slices.Collect(s.Quotas().Bounds(j))
	if slices.ContainsFunc(bounds, func(b state.QuotaBound) bool { return b.Used > b.Max }) {
		return true
	}
	for _, c := range s.Classes() {
		if c.Key.Owner == j.Owner() && !f.goesBefore(c, j) {
			continue
		}
		for theirs := range s.Quotas().Bounds(s.Job(c.Jobs()[0])) {
			isSame := func(b state.QuotaBound) bool { return b.Subject == theirs.Subject && b.Resource == theirs.Resource }
			if theirs.Left() < theirs.Need && !theirs.NeverFits() && slices.ContainsFunc(bounds, isSame) {
				return true
			}
		}
	}
	return false
}
