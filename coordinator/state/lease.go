// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Lease is the right of one worker to run a set of tasks of a job. Its number is the fencing
// token: results count only under the lease that holds the task.
type Lease struct {
	ID      uint64
	Job     uint64
	Worker  uint32
	Attempt uint32
	// Parallel is how many of its tasks may run at once.
	Parallel uint64
	// remaining are the tasks granted and without a result yet; running those of them
	// that the worker reported as started; asked those that it was asked to return and
	// has not answered for.
	remaining, running, asked *sharding.Set
	// slots is how many of its tasks may run at once, see runnable.
	slots uint64
	// waitingForPermits is how many of Parallel are unused because tasks wait for permits.
	// charged is for how many tasks the worker keeps room, see chargedSlots.
	waitingForPermits, charged uint64
	// Numbers are the node numbers of a multi-node job that the worker has, ascending.
	// Such a lease is charged as one task that needs what all its ranks need.
	Numbers []uint32
	// need is the resources that each slot is charged with. Job.Shape may change later.
	need Shape
	// devices are the lease's GPUs, from the grant until it ends, by position in the
	// worker's deviceTable.
	devices []uint32
	halt    *halt
}

// Remaining is the number of tasks that are granted and have no result yet.
func (l *Lease) Remaining() uint64 { return l.remaining.Len() }

// Running is the number of tasks that were reported as started and have no result yet.
func (l *Lease) Running() uint64 { return l.running.Len() }

// AskedBack is the number of tasks that the worker was asked to return and has not answered
// for.
func (l *Lease) AskedBack() uint64 { return l.asked.Len() }

// Holds reports whether task i is granted under the lease and has no result yet.
func (l *Lease) Holds(i uint64) bool { return l.remaining.Contains(i) }

// First is the lowest index of a task that the lease holds; false: it holds none.
func (l *Lease) First() (uint64, bool) { return l.remaining.Min() }

// Slots is how many of its tasks may run at once.
func (l *Lease) Slots() uint64 { return l.slots }

// Charged is for how many tasks of the lease the worker keeps room, see chargedSlots.
func (l *Lease) Charged() uint64 { return l.charged }

// WaitingForPermits is how many tasks of the lease could run but wait for permits.
func (l *Lease) WaitingForPermits() uint64 { return l.waitingForPermits }

// AllWaitForPermits reports whether no task of the lease runs, because all wait for permits.
func (l *Lease) AllWaitForPermits() bool {
	return l.waitingForPermits > 0 && l.waitingForPermits == l.Parallel && l.running.Empty()
}

// Need is what one of its tasks takes, devices included.
func (l *Lease) Need() Shape { return l.need }

// Devices of the lease, by position in Worker.Devices. They must not be written to.
func (l *Lease) Devices() []uint32 { return l.devices }

func (l *Lease) hasDevice(i int) bool { return slices.Contains(l.devices, uint32(i)) }

// Unstarted returns the last n tasks that the worker can be asked to return: those not
// reported as started, and not asked for yet.
func (l *Lease) Unstarted(n uint64) *sharding.Set {
	idle := l.remaining.Clone()
	idle.Subtract(l.running)
	idle.Subtract(l.asked)
	if idle.Len() > n {
		idle.PopFront(idle.Len() - n)
	}
	return idle
}

// runnable is how many tasks of the lease may run at once. The ranks under a lease of a
// multi-node job count as one.
func (l *Lease) runnable() uint64 {
	if len(l.Numbers) > 0 {
		return min(1, l.remaining.Len())
	}
	return min(l.Parallel, l.remaining.Len())
}

// mayLendSlots reports whether other jobs can use the slots of the lease while its tasks wait
// for permits: not if it has GPUs, or the node to itself.
func (l *Lease) mayLendSlots() bool {
	return len(l.Numbers) == 0 && l.need.GPU == 0 && !l.need.Exclusive
}

// chargedSlots is for how many tasks the worker keeps room. Always for one at least: a
// task must start as soon as it has a permit, or the permit expires unused.
func (l *Lease) chargedSlots() uint64 {
	if l.waitingForPermits == 0 {
		return l.runnable()
	}
	return min(l.runnable(), max(l.Parallel-l.waitingForPermits, 1))
}

// hasBacklog reports whether the lease holds tasks that wait for others of it, so that
// another worker could run them now. Ranks of a multi-node job cannot move.
func (l *Lease) hasBacklog() bool {
	return len(l.Numbers) == 0 && l.remaining.Len() > l.slots+l.asked.Len()
}

// grant leases ready tasks to a worker: under a new lease or, for first attempts only, under
// one that it holds.
func (s *State) grant(op *journalv1.Grant) (Result, error) {
	w := s.WorkerByNode(op.GetNodeId())
	j := s.jobs[op.GetJob()]
	if w == nil || j == nil || j.terminal || j.multiNode != nil || w.Status != NodeReady {
		return Result{}, fmt.Errorf("grant of job %d to %q: %w", op.GetJob(), op.GetNodeId(), ErrConflict)
	}
	if !j.Place.Matches(w) {
		return Result{}, fmt.Errorf("grant of job %d to %q: %w: it is for nodes %s", j.ID, op.GetNodeId(), ErrConflict, j.Place.String())
	}
	set, err := sharding.ParsePacked(op.GetRuns())
	if err != nil {
		return Result{}, fmt.Errorf("grant of job %d to %q: %w: %w", op.GetJob(), op.GetNodeId(), ErrInvalid, err)
	}
	if set.Empty() || op.GetParallel() == 0 {
		return Result{}, fmt.Errorf("grant of job %d to %q: %w: %d indexes, parallel %d", op.GetJob(), op.GetNodeId(), ErrInvalid, set.Len(), op.GetParallel())
	}
	probe := set.Clone()
	probe.Intersect(j.ready)
	if probe.Len() != set.Len() {
		return Result{}, fmt.Errorf("grant of job %d: %w: not all of its %d indexes are ready", j.ID, ErrConflict, set.Len())
	}
	if j.mayShare(set).Len() != set.Len() {
		return Result{}, fmt.Errorf("grant of job %d: %w: not all of its indexes may share a device", j.ID, ErrConflict)
	}
	l := s.leases[op.GetLeaseId()]
	switch {
	case op.GetLeaseId() == 0:
		l = &Lease{
			ID: s.nextLease, Job: j.ID, Worker: w.Num, Attempt: op.GetAttempt(), need: j.Shape, devices: op.GetDevices(),
			remaining: new(sharding.Set), running: new(sharding.Set), asked: new(sharding.Set),
		}
	case l == nil || l.Worker != w.Num || !j.MayExtend(l) || op.GetAttempt() != 1:
		return Result{}, fmt.Errorf("grant to lease %d: %w: it cannot be added to", op.GetLeaseId(), ErrConflict)
	}
	if err := s.checkRoom(j, w, l, op, set.Len()); err != nil {
		return Result{}, err
	}
	if !j.allAtAttempt(set, op.GetAttempt()) {
		return Result{}, fmt.Errorf("grant of job %d: %w: not all of its indexes are at attempt %d", j.ID, ErrConflict, op.GetAttempt())
	}
	// From here on nothing may fail.
	j = s.writableJob(j.ID)
	if op.GetLeaseId() == 0 {
		s.nextLease++
		s.leases[l.ID] = l
		j.leases.add(l.ID)
		w.leases = append(w.leases, l.ID)
		s.faultinjectGrant(l)
		w.chargeDevices(l, 1)
	}
	j.ready.Subtract(set)
	l.remaining.Union(set)
	j.setParallel(l, uint64(op.GetParallel()))
	j.leased += set.Len()
	s.leaseChanged(j, l)
	s.jobChanged(j)
	g := &volleyv1.Grant{
		LeaseId: l.ID, Job: j.ID, Attempt: l.Attempt, Parallel: op.GetParallel(), Runs: op.GetRuns(), Priority: j.Spec.GetPriority(),
		Saved: j.requiredCheckpoints(set, l.Attempt),
	}
	l.nameDevices(w, g)
	s.emit(GrantEffect{Worker: w.Num, Grant: g})
	return Result{Lease: l.ID}, nil
}

// checkRoom refuses a grant that the worker or the job's own limit has no room for.
func (s *State) checkRoom(j *Job, w *Worker, l *Lease, op *journalv1.Grant, n uint64) error {
	have, parallel := l.slots, uint64(op.GetParallel())
	// A smaller number stops no task, and the room of those that run would be granted a
	// second time.
	if parallel < have {
		return fmt.Errorf("grant to lease %d: %w: parallel %d is less than the %d tasks that may run under it", l.ID, ErrConflict, op.GetParallel(), have)
	}
	fresh := op.GetLeaseId() == 0
	switch {
	case !fresh && l.need != j.Shape:
		return fmt.Errorf("grant to lease %d: %w: its tasks need something else than those of the job do now", l.ID, ErrConflict)
	case !fresh && len(op.GetDevices()) > 0:
		return fmt.Errorf("grant to lease %d: %w: the devices of a lease do not change", l.ID, ErrInvalid)
	case !fresh && !w.DevicesUsable(l):
		return fmt.Errorf("grant to lease %d: %w: a device of it is out of use", l.ID, ErrConflict)
	case len(l.devices) > 0 && parallel != 1:
		return fmt.Errorf("grant to lease %d: %w: parallel %d with devices", l.ID, ErrInvalid, parallel)
	case len(l.devices) == 0 && l.need.GPU > 0 && !l.need.plain():
		return fmt.Errorf("grant of job %d to %q: %w: it names no devices", j.ID, w.NodeID(), ErrInvalid)
	}
	slots := min(parallel, l.remaining.Len()+n)
	more := slots - min(have, slots)
	if more == 0 {
		return nil
	}
	room := w.Room()
	if l.waitingForPermits > 0 && parallel <= l.Parallel && more <= j.ConcurrencyLeft() {
		return nil // it uses no more than before
	}
	if more > j.ConcurrencyLeft() || more > room.Fits(l.need) {
		return fmt.Errorf("grant of job %d to %q: %w: no room for %d tasks more", j.ID, w.NodeID(), ErrConflict, more)
	}
	if len(l.devices) > 0 && !room.takeAt(l.need, l.devices) {
		return fmt.Errorf("grant of job %d to %q: %w: devices %v are not free for it", j.ID, w.NodeID(), ErrConflict, l.devices)
	}
	return nil
}

// nameDevices tells the worker which devices the lease has.
func (l *Lease) nameDevices(w *Worker, g *volleyv1.Grant) {
	if len(l.devices) == 0 {
		return
	}
	g.Devices, g.ShareMilli = w.uuids(l.devices), l.need.Share
	if !l.need.whole() {
		g.DeviceMemoryBytes = w.devices[l.devices[0]].memory(&l.need)
	}
}

// takeBack asks a worker to hand back what it has not started.
func (s *State) takeBack(op *journalv1.TakeBack) (Result, error) {
	l := s.leases[op.GetLeaseId()]
	if l == nil {
		return Result{}, fmt.Errorf("take back from lease %d: %w", op.GetLeaseId(), ErrNotFound)
	}
	if len(l.Numbers) > 0 {
		return Result{}, fmt.Errorf("take back from lease %d: %w: job %d is a multi-node job, whose ranks start together", l.ID, ErrConflict, l.Job)
	}
	set, err := sharding.ParsePacked(op.GetRuns())
	if err != nil {
		return Result{}, fmt.Errorf("take back from lease %d: %w: %w", op.GetLeaseId(), ErrInvalid, err)
	}
	set.Intersect(l.remaining)
	l.asked.Union(set)
	s.updateBacklog(l)
	if !set.Empty() {
		s.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: set.AppendPacked(nil)}})
	}
	return Result{Lease: l.ID}, nil
}

// leaseUses records how many slots are used of leases whose tasks wait for permits. Other
// jobs can have the rest. Without that, a job that may start one task per minute would
// hold all nodes idle.
//
// When there are permits for more tasks, those start where the node has room, and the
// worker says so: for a moment it may be charged with more than it has.
func (s *State) leaseUses(op *journalv1.LeaseUses) (Result, error) {
	w := s.WorkerByNode(op.GetNodeId())
	if w == nil || w.Epoch != op.GetEpoch() || w.Session != op.GetSession() {
		return Result{}, fmt.Errorf("use of leases of %q, epoch %d: %w", op.GetNodeId(), op.GetEpoch(), ErrNotFound)
	}
	for _, u := range op.GetLeases() {
		l := s.leases[u.GetLeaseId()]
		if l == nil || l.Worker != w.Num || !l.mayLendSlots() {
			continue
		}
		j := s.writableJob(l.Job)
		j.setWaitingForPermits(l, l.Parallel-min(uint64(u.GetSlots()), l.Parallel))
		s.leaseChanged(j, l)
		s.jobChanged(j)
	}
	return Result{Worker: w.Num}, nil
}

// setParallel changes how many tasks may run at once. While tasks wait for permits, the
// number of slots that are in use stays as it is.
func (j *Job) setParallel(l *Lease, n uint64) {
	if l.waitingForPermits > 0 {
		j.setWaitingForPermits(l, n-min(l.Parallel-l.waitingForPermits, n))
	}
	l.Parallel = n
}

func (j *Job) setWaitingForPermits(l *Lease, n uint64) {
	j.leasesWaitingForPermits += b2i(n > 0) - b2i(l.waitingForPermits > 0)
	l.waitingForPermits = n
}

// leaseChanged updates what the worker and the job count of a lease, and deletes the
// lease when it holds no tasks. Call it after a change of remaining or Parallel.
func (s *State) leaseChanged(j *Job, l *Lease) {
	w := s.workers[l.Worker]
	if slots, taken := l.runnable(), l.chargedSlots(); slots != l.slots || taken != l.charged {
		j.slots += slots - l.slots
		w.addUsage(l, int64(taken)-int64(l.charged))
		l.slots, l.charged = slots, taken
	}
	s.dirtyWorkers.add(w.Num)
	s.updateBacklog(l)
	if l.remaining.Empty() {
		j.setWaitingForPermits(l, 0)
		delete(s.leases, l.ID)
		j.leases.remove(l.ID)
		w.leases = removeSorted(w.leases, l.ID)
		w.chargeDevices(l, -1)
	}
	s.updateOrder(w)
}

// updateBacklog adds the lease to State.backlog or removes it.
func (s *State) updateBacklog(l *Lease) {
	of := s.backlog[l.Job]
	switch {
	case l.hasBacklog():
		if of == nil {
			of = map[uint64]struct{}{}
			s.backlog[l.Job] = of
		}
		of[l.ID] = struct{}{}
	case of != nil:
		if delete(of, l.ID); len(of) == 0 {
			delete(s.backlog, l.Job)
		}
	}
}

// BacklogJobs lists the jobs that have a Backlog.
func (s *State) BacklogJobs() []uint64 { return slices.Sorted(maps.Keys(s.backlog)) }

// BacklogLen is how many leases Backlog lists.
func (s *State) BacklogLen(job uint64) int { return len(s.backlog[job]) }

// Backlog lists the leases of a job that hold tasks which another worker could run now, by
// number.
func (s *State) Backlog(job uint64) []uint64 { return slices.Sorted(maps.Keys(s.backlog[job])) }

// Task is a task that its worker has reported as started.
type Task struct {
	Job   *Job
	Lease *Lease
	Index uint64
	// Started is in Unix milliseconds.
	Started int64
	// Devices are positions in Worker.Devices. Need is what the task takes of the worker.
	Devices []uint32
	Need    Shape
}

// Tasks iterates over the tasks that run on a worker, by lease and index.
func (s *State) Tasks(w *Worker) iter.Seq[Task] {
	return func(yield func(Task) bool) {
		for _, id := range w.leases {
			for t := range s.TasksOf(s.leases[id]) {
				if !yield(t) {
					return
				}
			}
		}
	}
}

// Running is the lease under which a task runs; nil: none was reported as started.
func (s *State) Running(j *Job, index uint64) *Lease {
	for _, id := range j.Leases() {
		if l := s.leases[id]; l.running.Contains(index) {
			return l
		}
	}
	return nil
}

// TasksOf iterates over the tasks that run under a lease, by index.
func (s *State) TasksOf(l *Lease) iter.Seq[Task] {
	return func(yield func(Task) bool) {
		j := s.jobs[l.Job]
		for i := range l.running.All() {
			_, r := j.recordOf(i)
			t := Task{Job: j, Lease: l, Index: i, Started: j.Created + r.start()}
			t.Devices, t.Need = l.taskDevices(j, i)
			if !yield(t) {
				return
			}
		}
	}
}

// taskDevices returns the devices of one task of the lease, and what the task needs. A
// lease of a multi-node job names the devices node by node, and those of a node rank by
// rank.
func (l *Lease) taskDevices(j *Job, rank uint64) ([]uint32, Shape) {
	if j.multiNode == nil {
		return l.devices, l.need
	}
	per := j.multiNode.RanksPerNode()
	at := uint64(0)
	for _, node := range l.Numbers {
		t := j.NodeShape(node)
		each := uint64(t.GPU)
		if uint64(node) != rank/per {
			at += per * each
			continue
		}
		first := at + rank%per*each
		if first+each > uint64(len(l.devices)) {
			return nil, t // its devices are only counted
		}
		return l.devices[first : first+each], t
	}
	return nil, Shape{}
}

// Starts lists when the tasks that run under the lease were started, in Unix milliseconds, of
// so many tasks at most.
func (s *State) Starts(l *Lease, most int) []int64 {
	j := s.jobs[l.Job]
	list := make([]int64, 0, min(uint64(most), l.running.Len()))
	for i := range l.running.All() {
		if len(list) == most {
			break
		}
		if _, r := j.recordOf(i); r.phase() == phaseRunning {
			list = append(list, j.Created+r.start())
		}
	}
	return list
}
