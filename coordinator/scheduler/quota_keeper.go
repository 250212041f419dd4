// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// quotaKeeper keeps grants within quotas and the limits of pools. A class at a quota gets neither slots nor backlog, as with a job's
// own concurrency, so its leases run out and the fair order decides again. But see mayTopUpAtLimit.
//
// It also keeps a part of a quota for a class that waits, as a worker is kept for one: else smaller tasks
// behind it would take each CPU of the quota that comes free. While the class waits for room instead, see quotaLoans.
// The quota of tasks for which others are preempted is kept from all.
type quotaKeeper struct {
	s *state.State
	// kept has, for this round, the largest need of the classes that have had their turn and wait.
	kept map[quotaPart]uint64
	// undecided are the classes of this round that wait for room, with no smaller task seen behind them so far.
	undecided []waitingForRoom
	loans     quotaLoans
	// promised caches Preemptions.KeptQuota for this round.
	promised map[quotaPart]uint64
	// startable caches couldStart, as of workerChanges.
	startable     map[state.ClassKey]bool
	workerChanges uint64
	// quotaChanges is the QuotaTable.Changes that takeBackExcess has seen.
	quotaChanges uint64
}

// quotaPart is one resource of a user, group or queue.
type quotaPart struct {
	of       state.Subject
	resource state.QuotaResource
}

// waitingForRoom is a class that workers are reserved for, with the bounds on its first job.
type waitingForRoom struct {
	r      *round
	class  *state.Class
	bounds []state.QuotaBound
}

// begin starts a Plan.
func (q *quotaKeeper) begin(rs *reservations) {
	s := rs.s
	if len(q.startable) > len(s.Classes()) || q.workerChanges != s.WorkerChanges() {
		q.startable = nil
	}
	q.s, q.kept, q.workerChanges = s, nil, s.WorkerChanges()
	q.undecided, q.promised = nil, nil
	q.loans.begin(rs)
}

// tasksLeft is how many more tasks of the job may get a slot now; of several pools, in the first that allows any.
func (q *quotaKeeper) tasksLeft(j *state.Job) uint64 {
	if !q.s.Pools().HasChoice(j) {
		return q.tasksLeftInPool(j)
	}
	pools := q.s.Pools().Choices(j)
	if len(pools) == 0 {
		return q.tasksLeftInPool(j) // it lacks nodes, not a limit
	}
	for _, pool := range pools {
		if tasks := q.tasksLeftInPool(j.InPool(pool)); tasks > 0 {
			return tasks
		}
	}
	return 0
}

func (q *quotaKeeper) tasksLeftInPool(j *state.Job) uint64 {
	tasks, _ := q.s.QuotaLeft(j)
	if len(q.kept)+len(q.undecided) == 0 && !q.s.Preemptions().KeepsRoom() || tasks == 0 {
		return tasks
	}
	for b := range q.s.Quotas().Bounds(j) {
		q.keepOrLend(b)
		kept := q.kept[quotaPart{b.Subject, b.Resource}]
		if kept <= b.Need {
			kept = 0 // what comes free for it would do for the class ahead, too
		}
		if kept = max(kept, q.promisedToOthers(j, b)); kept == 0 {
			continue
		}
		left := b.Left() - min(kept, b.Left())
		if multi := j.MultiNode(); multi != nil && left >= b.Need {
			tasks = min(tasks, left*uint64(multi.LeastNodes())/b.Need*multi.RanksPerNode())
		} else {
			tasks = min(tasks, left/b.Need)
		}
	}
	return tasks
}

// promisedToOthers is how much of a bound goes to other jobs, for which tasks are being preempted.
func (q *quotaKeeper) promisedToOthers(j *state.Job, b state.QuotaBound) uint64 {
	p, part := q.s.Preemptions(), quotaPart{b.Subject, b.Resource}
	if !p.KeepsRoom() {
		return 0
	}
	all, known := q.promised[part]
	if !known {
		if all = p.KeptQuota(b); q.promised == nil {
			q.promised = map[quotaPart]uint64{}
		}
		q.promised[part] = all
	}
	return all - min(p.KeptQuotaOf(j, b.Resource), all)
}

// keepOrLend decides for the classes that wait for room, and need more under a bound than a task behind them.
func (q *quotaKeeper) keepOrLend(smaller state.QuotaBound) {
	needsMore := func(b state.QuotaBound) bool {
		return b.Subject == smaller.Subject && b.Resource == smaller.Resource && b.Need > smaller.Need
	}
	q.undecided = slices.DeleteFunc(q.undecided, func(w waitingForRoom) bool {
		if !slices.ContainsFunc(w.bounds, needsMore) {
			return false
		}
		if len(w.class.Jobs()) > 0 && !q.loans.lend(w.r, w.class) {
			for _, b := range w.bounds {
				q.keep(b)
			}
		}
		return true
	})
}

// hasLent reports whether the class is at a quota that it has lent, so that it stays in line for room.
func (q *quotaKeeper) hasLent(c *state.Class) bool {
	if !q.loans.isOpen(c) {
		return false
	}
	tasks, b := q.s.QuotaLeft(q.s.Job(c.Jobs()[0]))
	return tasks == 0 && !b.NeverFits()
}

// holdsBack reports whether a quota keeps the class from getting slots.
func (q *quotaKeeper) holdsBack(c *state.Class) bool {
	quotas := q.s.Quotas()
	return !quotas.Empty() && len(c.Jobs()) > 0 && (quotas.IsStillUsedUp(c) || q.tasksLeft(q.s.Job(c.Jobs()[0])) == 0)
}

// allowsWorker is allowsShapeOn for a class that has jobs.
func (q *quotaKeeper) allowsWorker(key state.ClassKey, w *state.Worker) bool {
	dependsOnWorker := key.Shape.CountsByNode() || q.s.Pools().InUse() && len(q.s.Queue(key.Queue).GetPools()) > 1
	return !dependsOnWorker || q.allowsShapeOn(q.s.Job(q.s.Class(key).Jobs()[0]), key.Shape, w)
}

// allowsShapeOn is QuotaTable.AllowsWorker. A job that has lent its quota may reserve what the whole quota allows.
func (q *quotaKeeper) allowsShapeOn(j *state.Job, shape state.Shape, w *state.Worker) bool {
	if q.s.Quotas().AllowsWorker(j, shape, w) {
		return true
	}
	if c := j.WaitingIn(); c == nil || !q.hasLent(c) {
		return false
	}
	return !slices.ContainsFunc(slices.Collect(q.s.Quotas().BoundsOnWorker(j, shape, w)), state.QuotaBound.NeverFits)
}

// isUsedUp reports whether the class is at a quota of which nothing is left to keep.
func (q *quotaKeeper) isUsedUp(c *state.Class) bool {
	if q.s.Quotas().Empty() || q.hasLent(c) {
		return false
	}
	if q.s.Quotas().IsStillUsedUp(c) {
		return true
	}
	tasks, b := q.s.QuotaLeft(q.s.Job(c.Jobs()[0]))
	if tasks == 0 && b.Left() == 0 {
		q.s.Quotas().NoteUsedUp(c, b)
	}
	return tasks == 0 && (b.Left() == 0 || b.NeverFits())
}

// keepIfShort keeps what is left of the quota that is too little for the class. Its other quotas are not
// touched, or a user at their own quota would hold up the group.
func (q *quotaKeeper) keepIfShort(c *state.Class) {
	if q.s.Quotas().Empty() || len(c.Jobs()) == 0 {
		return
	}
	if tasks, b := q.s.QuotaLeft(q.s.Job(c.Jobs()[0])); tasks == 0 && b.Left() > 0 && !b.NeverFits() && q.couldStart(c) {
		q.keep(b)
	}
}

// noteReserved notes that workers are reserved for a class. Its quotas are kept or lent when a smaller task asks.
func (q *quotaKeeper) noteReserved(r *round, c *state.Class) {
	if q.s.Quotas().Empty() {
		return
	}
	if q.hasLent(c) {
		delete(r.p.blocked, c.Key) // it has not looked for room
		if q.loans.callsBack(r, c) {
			q.keepIfShort(c)
		}
	} else if bounds := slices.Collect(q.s.Quotas().Bounds(q.s.Job(c.Jobs()[0]))); len(bounds) > 0 {
		q.undecided = append(q.undecided, waitingForRoom{r, c, bounds})
	}
}

func (q *quotaKeeper) keep(b state.QuotaBound) {
	if q.kept == nil {
		q.kept = map[quotaPart]uint64{}
	}
	part := quotaPart{b.Subject, b.Resource}
	q.kept[part] = max(q.kept[part], b.Need)
}

// couldStart is couldEverStart with a cache.
func (q *quotaKeeper) couldStart(c *state.Class) bool {
	could, known := q.startable[c.Key]
	if !known {
		if could = couldEverStart(q.s, c); q.startable == nil {
			q.startable = map[state.ClassKey]bool{}
		}
		q.startable[c.Key] = could
	}
	return could
}

// couldEverStart reports whether the ready workers could hold a task of the class, or its multi-node job.
func couldEverStart(s *state.State, c *state.Class) bool {
	if j := s.Job(c.Jobs()[0]); j.MultiNode() != nil {
		return newPlacer(s).earliestReservation(c.Key, j) != nil
	}
	// Whether it keeps off nodes with GPUs makes no difference: it does so only if others could hold it.
	needs := classNeeds{key: c.Key, place: c.Place, taskEnd: firstTaskEndIfStarted(s, c)}
	return slices.ContainsFunc(s.Workers(), func(w *state.Worker) bool { return w.Status == state.NodeReady && needs.fitsOn(w) })
}

// takeBackExcess takes back the backlog of leases under a quota that was lowered below what is in use, so that
// they give up a slot with each task that ends. Full plans look again, in case a request was lost.
func (q *quotaKeeper) takeBackExcess(r *round) {
	quotas := q.s.Quotas()
	if quotas.Empty() || !r.all && q.quotaChanges == quotas.Changes() {
		return
	}
	for _, job := range q.s.BacklogJobs() {
		for _, id := range q.s.Backlog(job) {
			l := q.s.Lease(id)
			if !quotas.Exceeded(q.s.Job(job), l) {
				continue
			}
			if r.decisions >= maxDecisions {
				q.quotaChanges = math.MaxUint64 // the next Plan goes on
				return
			}
			if set := l.Unstarted(l.Remaining() - l.Slots() - l.AskedBack()); !set.Empty() {
				r.emit(&journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: id, Runs: set.AppendPacked(nil)}}})
				r.decisions++
			}
		}
	}
	q.quotaChanges = quotas.Changes()
}
