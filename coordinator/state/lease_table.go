// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// leaseTable has the current leases. It keeps the charges of their workers and the counters of
// their jobs in step with them, and asks workers to return or stop their tasks.
type leaseTable struct {
	nextID uint64
	byID   map[uint64]*Lease
	// backlog has, by job, the leases that hold more tasks than may run at once. An idle worker
	// could run those tasks when the job has no others ready.
	backlog    map[uint64]map[uint64]struct{}
	slotQueues slotQueueTable

	step     *applyContext
	quotas   *QuotaTable
	jobs     *jobTable
	workers  *workerTable
	accounts *accountTable
	granted  *grantedJobs
}

// open adds a lease that has just been granted under the number nextID.
func (t *leaseTable) open(j *Job, l *Lease) {
	t.nextID++
	t.add(j, l)
}

// add lists a lease with its job and its worker. Its number is larger than all of theirs.
func (t *leaseTable) add(j *Job, l *Lease) {
	w := t.workers.byNum[l.Worker]
	t.byID[l.ID], l.companion = l, j.IsCompanion()
	j.leases.add(l.ID)
	w.leases = append(w.leases, l.ID)
}

// changed updates what the worker and the job count of a lease, and deletes the
// lease when it holds no tasks. Call it after a change of remaining or Parallel.
func (t *leaseTable) changed(j *Job, l *Lease) {
	w := t.workers.byNum[l.Worker]
	t.quotas.countNodeSize(j, l, w)
	if slots, taken := l.runnable(), l.chargedSlots(); slots != l.slots || taken != l.charged {
		j.slots += slots - l.slots
		t.quotas.countSlots(j, l, int64(slots)-int64(l.slots))
		w.addUsage(l, int64(taken)-int64(l.charged))
		l.slots, l.charged = slots, taken
	}
	countLoan(l, w)
	t.accounts.chargeLease(j, l, w)
	t.workers.dirty.add(w.Num)
	t.updateBacklog(l)
	if l.remaining.Empty() {
		j.setWaitingForPermits(l, 0)
		j.setLoan(l, 0, false)
		delete(t.byID, l.ID)
		j.leases.remove(l.ID)
		w.leases = removeSorted(w.leases, l.ID)
		w.chargeDevices(l, -1)
		t.passSlotOn(l)
	}
	t.workers.updateOrder(w)
}

// resize changes what each slot of a lease without devices is charged with. Its worker may be overfull then.
func (t *leaseTable) resize(j *Job, l *Lease, need Shape) {
	w := t.workers.byNum[l.Worker]
	charge := func(sign int64) {
		t.quotas.countSlots(j, l, sign*int64(l.slots))
		w.addUsage(l, sign*int64(l.charged))
		w.addLendingUsage(l, sign*int64(l.loan.counted))
	}
	charge(-1)
	l.need = need
	charge(1)
	t.changed(j, l)
}

// countLoan brings the worker's usage up to date with the loan of a lease.
func countLoan(l *Lease, w *Worker) {
	w.addLendingUsage(l, int64(l.Lending())-int64(l.loan.counted))
	l.loan.counted = uint32(l.Lending())
}

// passSlotOn gives the slot of a lease that has ended to the next that is queued for it, as the worker has done.
func (t *leaseTable) passSlotOn(l *Lease) {
	if next := t.slotQueues.leave(l); next != nil {
		j := t.jobs.writable(next.Job)
		if j.Size == 1 && next.running.Empty() {
			t.step.events.tasksGranted(j, next, next.remaining)
		}
		t.changed(j, next)
		t.granted.update(j)
		t.step.emit(JobEffect{Job: next.Job})
	}
}

// updateBacklog adds the lease to the backlog index or removes it.
func (t *leaseTable) updateBacklog(l *Lease) {
	of := t.backlog[l.Job]
	switch {
	case l.hasBacklog():
		if of == nil {
			of = map[uint64]struct{}{}
			t.backlog[l.Job] = of
		}
		of[l.ID] = struct{}{}
	case of != nil:
		if delete(of, l.ID); len(of) == 0 {
			delete(t.backlog, l.Job)
		}
	}
}

// isLeased says whether some lease of the job holds task i.
func (t *leaseTable) isLeased(j *Job, i uint64) bool {
	for id := range j.leases.all() {
		if t.byID[id].remaining.Contains(i) {
			return true
		}
	}
	return j.delegatedTasks().Contains(i)
}

// unstarted returns the tasks that are neither leased nor ended.
func (t *leaseTable) unstarted(j *Job) *sharding.Set {
	rest := sharding.NewSet(sharding.Run{First: 0, Count: j.Size})
	if j.mayHaveEndedTasks() {
		rest.Subtract(j.endedTasks())
	}
	for id := range j.leases.all() {
		rest.Subtract(t.byID[id].remaining)
	}
	rest.Subtract(j.delegatedTasks())
	return rest
}

// devicesInUse returns the devices of a task that runs on the worker; nil: it has none.
func (t *leaseTable) devicesInUse(j *Job, w *Worker, i uint64) *volleyv1.GpuUsage {
	for _, id := range w.leases { // the worker has few; the job may have one for each device of the cluster
		if l := t.byID[id]; l.Job == j.ID && len(l.devices) > 0 && l.remaining.Contains(i) {
			devices, _ := l.taskDevices(j, i)
			return (&deviceUse{devices: devices}).proto(w)
		}
	}
	return nil
}

// takeBack asks a worker to hand back what it has not started.
func (t *leaseTable) takeBack(op *journalv1.TakeBack) (Result, error) {
	l := t.byID[op.GetLeaseId()]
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
	l.returnRequested.Union(set)
	t.updateBacklog(l)
	if !set.Empty() {
		t.step.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: set.AppendPacked(nil)}})
	}
	return Result{Lease: l.ID}, nil
}

// recall asks the worker to return the unstarted tasks of a lease if the worker is drained, a
// device of the lease is out of use, or the job's tasks turned out to need more than the lease has.
// So it does if the job is held, or above a lowered concurrency.
// After the deadline of a drain it stops the running tasks too. It is repeated after every Hello.
func (t *leaseTable) recall(w *Worker, l *Lease) {
	if j := t.jobs.byID[l.Job]; j.multiNode == nil && (j.IsHeld() || j.ExceedsConcurrency()) {
		t.askBackUnstarted(l)
	}
	if w.drain == nil && w.DevicesUsable(l) && !t.jobs.byID[l.Job].needsMoreThan(l) || l.remaining.Empty() {
		return
	}
	if len(l.Numbers) > 0 {
		t.recallMultiNode(w, l)
		return
	}
	if l.companion { // it goes on elsewhere, and would hold the node until its job ends
		l.halt = &halt{cause: haltPreempt, status: hostReason(w.Name())}
		t.sendHalt(l)
		return
	}
	idle := l.Unstarted(math.MaxUint64)
	l.returnRequested.Union(idle)
	t.updateBacklog(l)
	switch {
	case w.stopping():
		// All of it: tasks may have started that were not reported yet.
		t.step.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Kill: true}})
	case !idle.Empty():
		t.step.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: idle.AppendPacked(nil)}})
	}
}

// sendHalt tells the worker to stop the halted tasks of a lease. It is repeated after every Hello.
func (t *leaseTable) sendHalt(l *Lease) {
	if l.halt == nil || l.remaining.Empty() {
		return
	}
	r := &volleyv1.Revoke{LeaseId: l.ID, Kill: true}
	if l.halt.set != nil {
		set := l.halt.set.Clone()
		if set.Intersect(l.remaining); set.Empty() {
			return
		}
		r.Runs = set.AppendPacked(nil)
		if l.halt.forJob != 0 {
			t.askBackUnstarted(l)
		}
	}
	t.step.emit(RevokeEffect{Worker: l.Worker, Revoke: r})
}

// askBackUnstarted keeps the next tasks of a lease from taking the room of one that is preempted.
func (t *leaseTable) askBackUnstarted(l *Lease) {
	if idle := l.Unstarted(math.MaxUint64); !idle.Empty() {
		l.returnRequested.Union(idle)
		t.updateBacklog(l)
		t.step.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: idle.AppendPacked(nil)}})
	}
}

func (t *leaseTable) revokeAll(l *Lease) {
	t.step.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Kill: true}})
}

// recallMultiNode is recall for a lease of a multi-node job. An attempt that has not started ends
// at once, one that runs at the deadline of the drain. Call jobChanged after it.
func (t *leaseTable) recallMultiNode(w *Worker, l *Lease) {
	j := t.jobs.writable(l.Job)
	if j.multiNode.Phase != MultiNodeHeld && !w.stopping() {
		return
	}
	why := hostReason(w.Name())
	if w.drain == nil {
		why = "A device of node " + w.Name() + " was taken out of use"
	}
	j.multiNode.proposeEnd(multiNodeEnd{status: why, exit: noExit, rank: noRank, uncharged: true, host: w.drain != nil, at: t.step.now})
}

// recallOutgrown recalls the unstarted tasks of leases whose share of a GPU is too small.
func (t *leaseTable) recallOutgrown(j *Job) {
	for id := range j.leases.all() {
		if l := t.byID[id]; j.needsMoreThan(l) {
			t.recall(t.workers.byNum[l.Worker], l)
		}
	}
}

// revokeAgain revokes the tasks of the set that the lease holds; it changes set.
func (t *leaseTable) revokeAgain(w *Worker, l *Lease, set *sharding.Set, kill bool) {
	if set.Intersect(l.remaining); !set.Empty() {
		t.step.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: set.AppendPacked(nil), Kill: kill}})
	}
}

// snapshot lists the leases by number.
func (t *leaseTable) snapshot() (list []*journalv1.SnapshotLease) {
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		l := t.byID[id]
		m := &journalv1.SnapshotLease{
			Id: l.ID, Job: l.Job, Worker: l.Worker, Attempt: l.Attempt, Parallel: l.Parallel, AwaitsBudget: l.awaitsBudget,
			Remaining: l.remaining.AppendPacked(nil), Running: l.running.AppendPacked(nil), Asked: l.returnRequested.AppendPacked(nil),
		}
		m.GangNumbers, m.Spare, m.Slot = l.Numbers, l.waitingForPermits, l.slotID()
		if len(l.devices) > 0 {
			m.Devices, m.ShareMilli, m.DeviceMemory = l.devices, l.need.Share, l.need.DeviceMemory
		}
		if l.loan.hasLent {
			m.Lending, m.HoldsJobBack = new(l.loan.tasks), l.loan.holdsJobBack
		}
		m.Halt, m.Pool = l.halt.snapshot(), PoolField(t.jobs.byID[l.Job], l.pool)
		list = append(list, m)
	}
	return list
}

func (t *leaseTable) restore(m *journalv1.SnapshotLease) error {
	j, w := t.jobs.byID[m.GetJob()], t.workers.get(m.GetWorker())
	if j == nil || w == nil {
		return fmt.Errorf("lease %d: no job %d or worker %d", m.GetId(), m.GetJob(), m.GetWorker())
	}
	l := &Lease{ID: m.GetId(), Job: j.ID, Worker: w.Num, Attempt: m.GetAttempt(), Parallel: m.GetParallel(), need: pacedShape(j.Spec, j.pace)}
	l.pool = PoolOfEntry(j, m.GetPool())
	if l.devices = m.GetDevices(); len(l.devices) > 0 {
		l.need.Share, l.need.DeviceMemory = m.GetShareMilli(), m.GetDeviceMemory()
	}
	var errs [3]error
	l.remaining, errs[0] = sharding.ParsePacked(m.GetRemaining())
	l.running, errs[1] = sharding.ParsePacked(m.GetRunning())
	l.returnRequested, errs[2] = sharding.ParsePacked(m.GetAsked())
	if err := errors.Join(errs[:]...); err != nil {
		return fmt.Errorf("lease %d: %w", l.ID, err)
	}
	var err error
	if l.halt, err = readHalt(m.GetHalt()); err != nil {
		return fmt.Errorf("lease %d: %w", l.ID, err)
	}
	for _, d := range l.devices {
		if int(d) >= len(w.devices) {
			return fmt.Errorf("lease %d: device %d of %d", l.ID, d, len(w.devices))
		}
	}
	if err := readMultiNodeLease(j, l, m); err != nil {
		return fmt.Errorf("lease %d: %w", l.ID, err)
	}
	if m.GetSlot() != 0 {
		t.slotQueues.join(m.GetSlot(), l)
	}
	t.add(j, l)
	j.leased += l.remaining.Len()
	j.running += l.running.Len()
	l.awaitsBudget = m.GetAwaitsBudget()
	j.setWaitingForPermits(l, min(m.GetSpare(), l.Parallel))
	l.loan.hasLent = m.Lending != nil
	j.setLoan(l, m.GetLending(), m.GetHoldsJobBack())
	countLoan(l, w)
	l.slots, l.charged = l.runnable(), l.chargedSlots()
	j.slots += l.slots
	t.quotas.countSlots(j, l, int64(l.slots))
	t.quotas.countNodeSize(j, l, w)
	w.addUsage(l, int64(l.charged))
	w.deviceTable.charge(l, 1)
	t.accounts.chargeLease(j, l, w)
	t.updateBacklog(l)
	return nil
}

// readMultiNodeLease reads which nodes of a multi-node job a lease has.
func readMultiNodeLease(j *Job, l *Lease, m *journalv1.SnapshotLease) error {
	if (len(m.GetGangNumbers()) > 0) != (j.multiNode != nil) {
		return fmt.Errorf("%d nodes of a multi-node job", len(m.GetGangNumbers()))
	}
	if j.multiNode == nil {
		return nil
	}
	for _, n := range m.GetGangNumbers() {
		if n >= j.multiNode.spec.GetNodes() {
			return fmt.Errorf("node %d of a multi-node job with %d", n, j.multiNode.spec.GetNodes())
		}
	}
	var err error
	l.Numbers = m.GetGangNumbers()
	l.need, err = multiNodeNeed(j, l.Numbers)
	return err
}

// check is the part of CheckInvariants about leases, and what workers are charged with
// for them.
func (t *leaseTable) check() error {
	count := map[uint32]*Worker{} // what its leases add up to
	for _, w := range t.workers.byNum[1:] {
		count[w.Num] = &Worker{deviceTable: deviceTable{devices: make([]Device, len(w.devices))}}
		for i := range w.devices {
			count[w.Num].devices[i].Info = w.devices[i].Info
		}
	}
	for id, l := range t.byID {
		j, w := t.jobs.byID[l.Job], t.workers.get(l.Worker)
		switch {
		case id == 0 || id >= t.nextID:
			return fmt.Errorf("lease %d: the next number is %d", id, t.nextID)
		case j == nil || w == nil:
			return fmt.Errorf("lease %d: job %d or worker %d is gone", id, l.Job, l.Worker)
		case l.remaining.Empty():
			return fmt.Errorf("lease %d is empty", id)
		case w.isAway():
			return fmt.Errorf("lease %d: worker %s is lost", id, w.Name())
		case l.slots != l.runnable():
			return fmt.Errorf("lease %d: %d slots, parallel %d, remaining %d", id, l.slots, l.Parallel, l.remaining.Len())
		case l.charged != l.chargedSlots() || l.waitingForPermits > l.Parallel:
			return fmt.Errorf("lease %d: charged with %d of %d slots, %d to spare of %d", id, l.charged, l.slots, l.waitingForPermits, l.Parallel)
		case !subset(l.running, l.remaining) || !subset(l.returnRequested, l.remaining):
			return fmt.Errorf("lease %d: running or asked is not within remaining", id)
		case (len(l.Numbers) > 0) != (j.multiNode != nil):
			return fmt.Errorf("lease %d has %d nodes of a multi-node job", id, len(l.Numbers))
		case !j.leases.contains(id) || !contains(w.leases, id):
			return fmt.Errorf("lease %d is not listed with its job and worker", id)
		}
		if _, in := t.backlog[l.Job][id]; in != l.hasBacklog() {
			return fmt.Errorf("lease %d: backlog is %v with remaining %d, slots %d, asked %d", id, in, l.remaining.Len(), l.slots, l.returnRequested.Len())
		}
		count[w.Num].addUsage(l, int64(l.charged))
		count[w.Num].addLendingUsage(l, int64(l.Lending()))
		count[w.Num].deviceTable.charge(l, 1)
	}
	for job, of := range t.backlog {
		for id := range of {
			if l := t.byID[id]; l == nil || l.Job != job {
				return fmt.Errorf("backlog of job %d lists lease %d, which is not one of it", job, id)
			}
		}
		if len(of) == 0 {
			return fmt.Errorf("backlog of job %d is listed and empty", job)
		}
	}
	for _, w := range t.workers.listed {
		if err := w.checkUsage(count[w.Num]); err != nil {
			return fmt.Errorf("worker %s: %w", w.Name(), err)
		}
	}
	return t.slotQueues.check(t.byID, t.jobs)
}
