// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"container/heap"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// rebalancer moves tasks that have not started from the backlog of busy workers to idle ones.
type rebalancer struct {
	reservations *reservations
	deviceRules  *deviceRules
	// idleWorkers wait until there are enough of them for a batch, see takeBack.
	idleWorkers []uint32
}

// takeBack revokes tasks from the backlog of busy workers when idle ones have room for them.
// The leases are sorted once for all idle workers: scanning them per worker would be 10^8
// steps per round with 10,000 workers. If there are many leases, idle workers are collected
// into a batch first, until the next full plan at the latest, because at the end of a job
// they fall idle one by one.
func (rb *rebalancer) takeBack(s *state.State, dirty []uint32, full bool, emit Emit) {
	if len(s.GrantedJobs()) == 0 {
		rb.idleWorkers = rb.idleWorkers[:0]
		return
	}
	rb.idleWorkers = append(rb.idleWorkers, dirty...)
	slices.Sort(rb.idleWorkers)
	rb.idleWorkers = slices.Compact(rb.idleWorkers)
	rb.idleWorkers = slices.DeleteFunc(rb.idleWorkers, func(num uint32) bool {
		w := s.Worker(num)
		return w.Status != state.NodeReady || keepsRoom(s, w) || rb.reservations.kept.has(num) || rb.reservations.isReserved(w) || w.Free().CPUMilli <= 0
	})
	if len(rb.idleWorkers) == 0 {
		return
	}
	jobs, leases := jobsWithBacklog(s)
	if leases == 0 {
		rb.idleWorkers = rb.idleWorkers[:0]
		return
	}
	if !full && len(rb.idleWorkers)*leasesPerIdleWorker < leases {
		return
	}
	var idle []*state.Worker
	for _, num := range rb.idleWorkers {
		idle = append(idle, s.Worker(num))
	}
	rb.idleWorkers = rb.idleWorkers[:0]
	shapes := rb.findDonors(s, jobs)
	for _, w := range idle {
		takeBackFor(s, emit, w, shapes)
	}
}

// findDonors collects the leases that have work to give away, in one heap for each kind of
// need.
func (rb *rebalancer) findDonors(s *state.State, jobs []*state.Job) []*donorHeap {
	var shapes []*donorHeap
	for _, j := range jobs {
		key, until := j.Class(), taskEndIfStarted(s, j)
		n := slices.IndexFunc(shapes, func(d *donorHeap) bool {
			return d.needs.key.Shape == key.Shape && d.needs.key.Place == key.Place && d.needs.key.Queue == key.Queue && d.needs.taskEnd == until &&
				(d.needs.key.Owner == key.Owner || !dependsOnQuotas(s, j))
		})
		if n < 0 {
			n = len(shapes)
			shapes = append(shapes, &donorHeap{job: j, needs: classNeeds{key, &j.Place, rb.deviceRules.keepsOffDevices(s, key, &j.Place), until}})
		}
		for _, id := range s.Backlog(j.ID) {
			l := s.Lease(id)
			if work := backlogWork(j, l); work >= minTakeBack {
				shapes[n].list = append(shapes[n].list, donor{l, work})
			}
		}
	}
	for _, d := range shapes {
		heap.Init(d)
	}
	return shapes
}

// dependsOnQuotas reports whether it depends on the quotas of its owner which workers a job may use.
func dependsOnQuotas(s *state.State, j *state.Job) bool {
	return !s.Quotas().Empty() && (j.Shape.CountsByNode() || s.Pools().HasChoice(j))
}

// donor is a lease that tasks may be taken from. work is its backlog in microseconds per slot.
type donor struct {
	lease *state.Lease
	work  uint64
}

// donorHeap has the donors whose tasks may run on the same workers: most work first, then the older
// lease.
type donorHeap struct {
	// job is the first of the donors, and stands for all in where quotas and the limits of pools allow them.
	job   *state.Job
	needs classNeeds
	list  []donor
}

func (d *donorHeap) Len() int { return len(d.list) }

func (d *donorHeap) Swap(i, j int) { d.list[i], d.list[j] = d.list[j], d.list[i] }

func (d *donorHeap) Push(x any) { d.list = append(d.list, x.(donor)) }

func (d *donorHeap) Pop() any {
	last := d.list[len(d.list)-1]
	d.list = d.list[:len(d.list)-1]
	return last
}

func (d *donorHeap) Less(i, j int) bool {
	a, b := d.list[i], d.list[j]
	return a.work > b.work || a.work == b.work && a.lease.ID < b.lease.ID
}

// popBest removes and returns the donor with the most work, skipping the worker's own leases
// unless they have devices.
func (d *donorHeap) popBest(worker uint32) (donor, bool) {
	var own []donor
	defer func() {
		for _, o := range own {
			heap.Push(d, o)
		}
	}()
	for len(d.list) > 0 {
		top := heap.Pop(d).(donor)
		// Another lease of the same worker has other devices.
		if top.lease.Worker != worker || len(top.lease.Devices()) > 0 {
			return top, true
		}
		own = append(own, top)
	}
	return donor{}, false
}

// leasesPerIdleWorker is how many leases may be looked at for each idle worker.
const leasesPerIdleWorker = 64

// jobsWithBacklog lists the jobs with all tasks granted whose leases hold tasks that cannot
// run yet. leases is the number of such leases.
func jobsWithBacklog(s *state.State) (jobs []*state.Job, leases int) {
	for _, id := range s.GrantedJobs() {
		if j := s.Job(id); j.ConcurrencyLeft() > 0 && s.BacklogLen(id) > 0 {
			if quota, _ := s.QuotaLeft(j); quota == 0 {
				continue // no other worker could get them
			}
			jobs = append(jobs, j)
			leases += s.BacklogLen(id)
		}
	}
	return jobs, leases
}

// minTakeBack is the least work, in microseconds for each slot of the worker
// that holds it, that is worth the round trip of taking back.
const minTakeBack = 5000

// unknownDuration is what a task counts, in microseconds, before one of its job has ended: it may be long.
const unknownDuration = 60e6

// backlogWork returns the work in a lease that neither runs nor was asked back, in
// microseconds per slot.
func backlogWork(j *state.Job, l *state.Lease) uint64 {
	busy := busyTasks(j, l) + l.AskedBack()
	if l.Remaining() <= busy {
		return 0
	}
	return (l.Remaining() - busy) * cmp.Or(j.MeanDuration(), unknownDuration) / max(l.Slots(), 1)
}

// takeBackFor takes half of the waiting tasks back from the lease with the most work that
// worker w could run.
func takeBackFor(s *state.State, emit Emit, w *state.Worker, shapes []*donorHeap) {
	var from donor
	var of *donorHeap
	for _, d := range shapes {
		if fits(w.Room(), d.needs.key.Shape) == 0 || !d.needs.mayRunOn(w) || jobOutlivesWorker(s, d.job, w) || !s.Quotas().AllowsWorker(d.job, d.job.Shape, w) {
			continue
		}
		got, ok := d.popBest(w.Num)
		switch {
		case !ok:
			continue
		case findAvoidance(s, s.Job(got.lease.Job), w, s.Now()) != avoidNothing: // the tasks would only go back
			heap.Push(d, got)
		case of == nil || got.work > from.work || got.work == from.work && got.lease.ID < from.lease.ID:
			if of != nil {
				heap.Push(of, from)
			}
			from, of = got, d
		default:
			heap.Push(d, got)
		}
	}
	if of == nil {
		return
	}
	l := from.lease
	set := l.Unstarted((l.Remaining() - busyTasks(s.Job(l.Job), l) - l.AskedBack() + 1) / 2)
	if set.Empty() {
		heap.Push(of, from)
		return
	}
	emit(&journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: l.ID, Runs: set.AppendPacked(nil)}}})
	if from.work = backlogWork(s.Job(l.Job), l); from.work >= minTakeBack {
		heap.Push(of, from)
	}
}
