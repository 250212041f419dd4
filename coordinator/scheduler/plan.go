// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// Options tune the size of leases. The zero value means the defaults.
type Options struct {
	// Target is how much work, by measured durations, a worker should hold
	// beyond what runs. Longer hides slower round trips and makes messages
	// rarer; shorter leaves less to take back at the end. It is three times
	// ReportEvery where that is more. Default: 200 ms.
	Target time.Duration
	// MaxLease is the largest number of indexes that one lease may hold.
	// Default: 65,536.
	MaxLease uint64
	// Strict turns backfill off: no job passes one that finds no room. It exists for
	// comparisons.
	Strict bool
}

func (o Options) withDefaults() Options {
	if o.Target == 0 {
		o.Target = 200 * time.Millisecond
	}
	if o.MaxLease == 0 {
		o.MaxLease = 1 << 16
	}
	return o
}

// Scheduler plans. It is not safe for concurrent use. What it remembers is
// only which classes found no room; forgetting it costs time, nothing else.
type Scheduler struct {
	opts  Options
	round uint64
	// blocked is the round in which the class last found no room. It counts only
	// if that was the last one: while a class has no work nobody notes the room
	// that comes free, and when it has work again all workers are looked at.
	blocked map[state.ClassKey]uint64
	// keptWorker is reserved for keptFor, the first class that found no room; 0: none.
	keptWorker uint32
	keptFor    state.ClassKey
	// unschedulable are classes whose tasks fit on no worker, even an empty one, with the
	// value of State.WorkerChanges when that was found. Each full plan clears it.
	unschedulable map[state.ClassKey]uint64
	// idleWorkers wait until there are enough of them to take work back for, see takeBack.
	idleWorkers []uint32
	// reservation is for the first multi-node job that found no room; nil: none. There is
	// either a reservation or a keptWorker.
	reservation *reservation
	// avoid are workers that multi-node jobs get only as a last resort, see Avoid.
	avoid map[uint32]bool
	// multiNodeSearchesGivenUp counts searches that came to no end, see maxMultiNodeSteps.
	multiNodeSearchesGivenUp uint64
	// unfinished are the workers that the last Plan had left when it reached maxDecisions.
	unfinished []uint32
	// avoidsDevices says which classes without GPUs may not use nodes with GPUs, as of
	// avoidsDevicesAt (a value of State.WorkerChanges).
	avoidsDevices   map[state.ClassKey]bool
	avoidsDevicesAt uint64
}

// New makes a scheduler.
func New(o Options) *Scheduler {
	return &Scheduler{opts: o.withDefaults(), round: 1, blocked: map[state.ClassKey]uint64{}, avoidsDevices: map[state.ClassKey]bool{}, unschedulable: map[state.ClassKey]uint64{}}
}

// Avoid names workers by number that multi-node jobs get only where there are no
// others: they were not ready in time. It replaces what was named before.
func (p *Scheduler) Avoid(workers map[uint32]bool) { p.avoid = workers }

// MultiNodeSearchesGivenUp counts searches for room for a multi-node job that came to no end within
// their steps.
func (p *Scheduler) MultiNodeSearchesGivenUp() uint64 { return p.multiNodeSearchesGivenUp }

// Emit applies a decision to the state that Plan is looking at.
type Emit func(*journalv1.Entry)

// maxDecisions bounds the grants of one Plan. Without it the first job of a cluster of
// 10,000 idle workers blocks the engine for as long as 10,000 grants take.
const maxDecisions = 256

// Plan emits decisions until there is nothing left to decide, or maxDecisions were made:
// then the next call goes on. The caller need not be told, because decisions become a
// batch, and a batch that is durable is followed by a Plan.
//
// With all set it looks at every worker, not only at those that changed: call
// it so after a start, and now and then, so that a worker which fell idle while
// others had little to give is looked at again when they turn out to be slow.
func (p *Scheduler) Plan(s *state.State, all bool, emit Emit) {
	dirty := s.TakeDirtyWorkers()
	if len(p.unfinished) > 0 {
		dirty = append(dirty, p.unfinished...)
		slices.Sort(dirty)
		dirty, p.unfinished = slices.Compact(dirty), nil
	}
	p.round++
	p.refreshDeviceRules(s)
	if all {
		clear(p.blocked)
		clear(p.unschedulable)
		dirty = dirty[:0]
		for _, w := range s.Workers() {
			if w.Status == state.NodeReady {
				dirty = append(dirty, w.Num)
			}
		}
	}
	r := round{p: p, s: s, emit: emit, dirty: dirty, all: all}
	if p.keptWorker != 0 && !slices.ContainsFunc(s.Classes(), func(c *state.Class) bool { return c.Key == p.keptFor }) {
		r.releaseKeptWorker() // it was cancelled, or is at its concurrency
	}
	if p.reservation != nil && !slices.ContainsFunc(s.Classes(), func(c *state.Class) bool { return c.Key == p.reservation.key }) {
		r.dropReservation()
	}
	for turns := r.orderedClasses(); len(turns) > 0; {
		c := turns[0]
		turns = turns[1:]
		if r.planClass(c, turns) && len(c.Jobs()) > 0 {
			at, _ := slices.BinarySearchFunc(turns, c, compareClasses)
			turns = slices.Insert(turns, at, c)
		}
		if r.decisions >= maxDecisions {
			p.unfinished = r.dirty
			s.TakeDirtyWorkers()
			return
		}
		if p.opts.Strict && (r.multiNodeWaits || len(r.waitingClasses) > 0) {
			break
		}
	}
	if len(r.waitingClasses) == 0 {
		p.keptWorker = 0
	}
	if !r.multiNodeWaits && p.reservation != nil {
		r.dropReservation()
		p.unfinished = r.dirty
	}
	r.emptyIdleLeases()
	r.takeBack()
	// What was emitted above has marked workers as changed; they lost room
	// and have nothing new to say.
	s.TakeDirtyWorkers()
	if len(p.blocked) > 4*len(s.Classes())+16 {
		clear(p.blocked)
	}
}

// round is one call of Plan.
type round struct {
	p     *Scheduler
	s     *state.State
	emit  Emit
	dirty []uint32
	// all: every worker is looked at.
	all bool
	// waitingClasses found no room in this round. They are older than those that follow,
	// or have a higher priority.
	waitingClasses []classNeeds
	// multiNodeWaits: the first that found no room is a multi-node job. behindMultiNode: it had its
	// turn, and the classes that follow must respect its reservation.
	multiNodeWaits, behindMultiNode bool
	// maxJobID is the last job that may be granted now. Later ones come after a multi-node job
	// that waits.
	maxJobID uint64
	// workerVisits counts the workers examined for multi-node jobs, see maxMultiNodeVisits.
	workerVisits int
	// searchSteps counts the steps of backtracking, see maxMultiNodeSteps.
	searchSteps int
	// estimates caches Estimate by job.
	estimates map[uint64]int64
	// groupsOffDevices caches groupKeepsOffDevices.
	groupsOffDevices map[nodeGroupKey]bool
	// keptClassDone: keptFor had its turn, so the others may not use the kept worker.
	keptClassDone bool
	// decisions counts the grants.
	decisions int
	// shortest has how long the shortest job of a class is, see outlivesWorker.
	shortest map[state.ClassKey]int64
	// spreading: workers get a few tasks each and are looked at again.
	spreading bool
	// skipSuspect: suspect GPUs are not granted yet.
	skipSuspect bool
}

// orderedClasses lists the classes by priority, then by the age of their oldest job.
func (r *round) orderedClasses() []*state.Class {
	cs := slices.Clone(r.s.Classes())
	slices.SortStableFunc(cs, compareClasses)
	return cs
}

func compareClasses(a, b *state.Class) int {
	return cmp.Or(cmp.Compare(b.Key.Priority, a.Key.Priority), cmp.Compare(a.Jobs()[0], b.Jobs()[0]))
}

// planClass grants what it can of a class. If a multi-node job that is older than some jobs
// of the class waits, only the older jobs are granted; another says that the class has to be
// planned again after that job.
func (r *round) planClass(c *state.Class, others []*state.Class) (another bool) {
	if c.Key.MultiNode != "" {
		return r.planMultiNode(c)
	}
	r.maxJobID = math.MaxUint64
	for _, o := range others {
		if o.Key.Priority != c.Key.Priority {
			break
		}
		if o.Key.MultiNode != "" {
			r.maxJobID = o.Jobs()[0]
			break
		}
	}
	r.planTasks(c)
	return len(c.Jobs()) > 0 && c.Jobs()[0] > r.maxJobID
}

// planTasks grants jobs of a class that are not multi-node jobs. If some find no room, the
// class waits, and the first such class gets a worker kept for it.
func (r *round) planTasks(c *state.Class) {
	key := c.Key
	r.keptClassDone = r.keptClassDone || r.p.keptWorker != 0 && r.p.keptFor == key
	held := r.allWaitForPermits(c)
	if held || r.p.blocked[key] == r.p.round-1 {
		for _, num := range r.dirty {
			r.grantOn(c, r.s.Worker(num))
		}
		if r.p.keptWorker != 0 && !r.keptClassDone {
			// It may have become older than the class that passed it over.
			r.grantOn(c, r.s.Worker(r.p.keptWorker))
		}
	} else {
		r.grantAnywhere(c)
	}
	if len(c.Jobs()) > 0 && r.decisions >= maxDecisions {
		delete(r.p.blocked, key) // not all workers were looked at
		return
	}
	if len(c.Jobs()) == 0 {
		delete(r.p.blocked, key)
		if r.p.keptWorker != 0 && r.p.keptFor == key {
			r.releaseKeptWorker()
		}
		return
	}
	if c.Jobs()[0] > r.maxJobID {
		if r.p.keptWorker != 0 && r.p.keptFor == key {
			r.releaseKeptWorker() // its jobs that were before the one that waits have room
		}
		return
	}
	if held || r.allWaitForPermits(c) {
		delete(r.p.blocked, key)
		if r.p.keptWorker != 0 && r.p.keptFor == key {
			r.releaseKeptWorker()
		}
		return
	}
	r.p.blocked[key] = r.p.round
	if len(r.waitingClasses) == 0 && !r.multiNodeWaits && !r.keepWorker(r.needsOf(c)) {
		return // it holds up nobody
	}
	r.waitingClasses = append(r.waitingClasses, r.needsOf(c))
}

// releaseKeptWorker makes the kept worker available to all classes. It marks the worker as
// changed, because classes that skipped it only look at changed workers again.
func (r *round) releaseKeptWorker() {
	if !slices.Contains(r.dirty, r.p.keptWorker) {
		r.dirty = append(r.dirty, r.p.keptWorker)
	}
	r.p.keptWorker = 0
}

// isUnschedulable reports whether the class is known to fit on no worker, even an empty one.
func (r *round) isUnschedulable(key state.ClassKey) bool {
	as, known := r.p.unschedulable[key]
	return known && as == r.s.WorkerChanges()
}

// keepWorker reserves the worker with the most free room that could hold a task of the
// class, until the class finds room. Without it smaller tasks would always take what comes
// free first. It returns false if no worker could ever hold such a task.
func (r *round) keepWorker(c classNeeds) bool {
	key := c.key
	if r.p.keptWorker != 0 && r.p.keptFor == key {
		if w := r.s.Worker(r.p.keptWorker); w.Status == state.NodeReady && c.fitsOn(w) {
			return true
		}
	}
	nearest := uint32(0)
	if r.isUnschedulable(key) {
		return false
	}
	for _, w := range r.s.Workers() {
		if w.Status == state.NodeReady && c.fitsOn(w) && (nearest == 0 || hasMoreRoom(w.Room(), r.s.Worker(nearest).Room(), key.Shape)) {
			nearest = w.Num
		}
	}
	if nearest == 0 {
		if r.p.keptWorker != 0 && r.p.keptFor == key {
			r.releaseKeptWorker()
		}
		r.p.unschedulable[key] = r.s.WorkerChanges()
		return false
	}
	if r.p.keptWorker != 0 {
		r.releaseKeptWorker()
	}
	if r.p.reservation != nil {
		r.dropReservation()
	}
	r.p.keptWorker, r.p.keptFor, r.keptClassDone = nearest, key, true
	return true
}

// grantOn grants jobs of the class to one worker while there is room.
func (r *round) grantOn(c *state.Class, w *state.Worker) {
	// The kept worker is closed to classes behind the one that it is kept for.
	// One before it may be older than all: skipped as well, it would wait beside
	// an idle node for the next full look.
	if w.Status != state.NodeReady || w.Num == r.p.keptWorker && c.Key != r.p.keptFor && r.keptClassDone || !r.mayRunOn(c, w) || r.outlivesWorker(c, w) {
		return
	}
	for n, long := 0, 0; ; {
		jobs := c.Jobs()
		if n >= len(jobs) || jobs[n] > r.maxJobID || r.decisions >= maxDecisions || long == maxSkippedJobs {
			if long > 0 && long == n {
				r.noteShortest(c)
			}
			return
		}
		// Each grant leaves the job less that is ready or the worker less room,
		// so this ends; when the oldest job finds no room, no later one does.
		j := r.s.Job(jobs[n])
		switch {
		case r.jobOutlivesWorker(j, w):
			n++
			long++
		case r.grantJob(j, w):
			if r.spreading {
				return
			}
		case j.WaitsForPermits():
			n++ // not by a lack of room
		default:
			return
		}
	}
}

// grantJob grants as many tasks of the job as the worker can run now, and a backlog for it.
// It returns false if there is no room.
func (r *round) grantJob(j *state.Job, w *state.Worker) bool {
	runs, attempt := j.NextReady(1)
	if len(runs) == 0 {
		return false
	}
	gap, backlog := r.backfillTasks(j, w)
	if gap == 0 {
		return false
	}
	if w.NeedsNamedDevices(j.Shape) {
		return r.grantDevices(j, w, attempt, backlog)
	}
	lease := r.extendableLease(j, w, attempt)
	have, slots := uint64(0), uint64(0)
	if lease != nil {
		have, slots = lease.Remaining(), lease.Slots()
	}
	fit := min(fits(w.Room(), j.Shape), j.ConcurrencyLeft(), r.maxPerTurn(j), gap)
	if j.WaitsForPermits() {
		fit = 0
		if lease != nil && lease.WaitingForPermits() > 0 {
			slots = min(lease.Parallel, slots+j.ConcurrencyLeft())
		}
	}
	if fit == 0 && (lease == nil || !backlog || r.hasOlderClaim(w)) {
		return false
	}
	// Take in at once all the slots that are free: leases with few slots each
	// would cost a message each.
	parallel := slots + min(fit, j.Ready())
	want := parallel
	if backlog {
		want = r.leaseSize(j, parallel, 1)
	}
	if fit == 0 && have > parallel+(want-parallel)/2 {
		return false
	}
	give := max(want, have) - have
	if fit > 0 {
		give = max(give, min(fit, j.Ready()))
	}
	if give == 0 {
		return false
	}
	op := &journalv1.Grant{Parallel: uint32(min(parallel, math.MaxUint32))}
	if lease != nil {
		op.LeaseId = lease.ID
	}
	r.consumeSpareRoom(j, w, parallel-slots)
	r.emitGrant(j, w, op, have, give)
	return true
}

// emitGrant emits a grant of the job's next tasks, at most give of them, to a lease that
// holds have tasks already.
func (r *round) emitGrant(j *state.Job, w *state.Worker, op *journalv1.Grant, have, give uint64) {
	op.NodeId, op.Job = w.NodeID(), j.ID
	runs, attempt := j.NextReady(give)
	op.Attempt = attempt
	got := uint64(0)
	for _, run := range runs {
		op.Runs = append(op.Runs, run.First, run.Count)
		got += run.Count
	}
	op.Parallel = uint32(min(uint64(op.Parallel), have+got))
	r.emit(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: op}})
	r.decisions++
}

// extendableLease is the worker's lease that a grant may be added to; nil: none. Only first attempts
// are, and only to leases younger than the last loss of the job: a later
// execution of an index must be under a larger lease number.
func (r *round) extendableLease(j *state.Job, w *state.Worker, attempt uint32) *state.Lease {
	if attempt != 1 {
		return nil
	}
	for _, id := range w.Leases() {
		if l := r.s.Lease(id); j.MayExtend(l) && len(l.Devices()) == 0 {
			return l
		}
	}
	return nil
}

// hasOlderClaim says that a class which waits could use this worker.
func (r *round) hasOlderClaim(w *state.Worker) bool {
	return slices.ContainsFunc(r.waitingClasses, func(c classNeeds) bool { return c.fitsOn(w) })
}

// leaseSize is how many tasks a lease should hold, backlog included. slots is how many of
// them run at once, leases how many leases of the job the worker has.
func (r *round) leaseSize(j *state.Job, slots, leases uint64) uint64 {
	mean := j.MeanDuration()
	if mean == 0 || j.MeasuringGPUUse() {
		return slots
	}
	workers := max(r.s.ReadyWorkers(), 1)
	pace := ReportEvery(workers)
	target := max(r.p.opts.Target, backlogIntervals*pace)
	want := slots * max(uint64(target.Microseconds())/mean, 1)
	// Near the end of a job a lease shrinks to one report interval of work, not to one
	// task as in theory. Otherwise all workers report many times per interval, and the
	// last quarter of an array of short tasks takes longer than the rest. The imbalance
	// that remains is one interval at most, and takeBack evens it out.
	share := max(j.Ready()/(2*uint64(workers)*leases), slots*(uint64(pace.Microseconds())/mean))
	return max(min(want, share, r.p.opts.MaxLease), slots)
}

// fits says how many tasks of a shape there is room for.
func fits(r state.Room, shape state.Shape) uint64 { return r.Fits(shape) }
