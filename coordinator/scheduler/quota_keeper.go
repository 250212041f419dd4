// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// quotaKeeper keeps grants within quotas. A class at a quota gets neither slots nor backlog, as with a job's
// own concurrency, so its leases run out and the fair order decides again.
//
// It also keeps a part of a quota for a class that waits, as a worker is kept for one: else smaller tasks
// behind it would take each CPU of the quota that comes free.
type quotaKeeper struct {
	s *state.State
	// kept has, for this round, the largest need of the classes that have had their turn and wait.
	kept map[quotaPart]uint64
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

// begin starts a Plan.
func (q *quotaKeeper) begin(s *state.State) {
	if len(q.startable) > len(s.Classes()) || q.workerChanges != s.WorkerChanges() {
		q.startable = nil
	}
	q.s, q.kept, q.workerChanges = s, nil, s.WorkerChanges()
}

// tasksLeft is how many more tasks of the job may get a slot now.
func (q *quotaKeeper) tasksLeft(j *state.Job) uint64 {
	tasks, _ := q.s.QuotaLeft(j)
	if len(q.kept) == 0 || tasks == 0 {
		return tasks
	}
	for b := range q.s.Quotas().Bounds(j) {
		kept := q.kept[quotaPart{b.Subject, b.Resource}]
		if kept <= b.Need {
			continue // what comes free for it would do for the class ahead, too
		}
		times := (b.Left() - min(kept, b.Left())) / b.Need
		if j.MultiNode() == nil || times == 0 {
			tasks = min(tasks, times)
		}
	}
	return tasks
}

// holdsBack reports whether a quota keeps the class from getting slots.
func (q *quotaKeeper) holdsBack(c *state.Class) bool {
	quotas := q.s.Quotas()
	return !quotas.Empty() && len(c.Jobs()) > 0 && (quotas.IsStillUsedUp(c) || q.tasksLeft(q.s.Job(c.Jobs()[0])) == 0)
}

// allowsWorker is QuotaTable.AllowsWorker for a class that has jobs.
func (q *quotaKeeper) allowsWorker(key state.ClassKey, w *state.Worker) bool {
	return !key.Shape.Exclusive || q.s.Quotas().AllowsWorker(q.s.Job(q.s.Class(key).Jobs()[0]), key.Shape, w)
}

// isUsedUp reports whether the class is at a quota of which nothing is left to keep.
func (q *quotaKeeper) isUsedUp(c *state.Class) bool {
	if q.s.Quotas().Empty() {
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

// keepAll keeps a part of each quota of a class that workers are reserved for.
func (q *quotaKeeper) keepAll(c *state.Class) {
	for b := range q.s.Quotas().Bounds(q.s.Job(c.Jobs()[0])) {
		q.keep(b)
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
