// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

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
	// remaining are the granted tasks without a result. running is the subset that the worker
	// reported as started; asked is the subset that it was asked to return and has not answered
	// for.
	remaining, running, returnRequested *sharding.Set
	// slots is how many of its tasks may run at once, see runnable.
	slots uint64
	// waitingForPermits is how many of Parallel are unused because tasks wait for permits. charged
	// is the number of tasks for which the worker keeps room, see chargedSlots.
	waitingForPermits, charged uint64
	loan                       cpuLoan
	// Numbers are the node numbers of a multi-node job that the worker has, ascending.
	// Such a lease is charged as one task that needs what all its ranks need.
	Numbers []uint32
	// pool is the one that it was granted in. It stays charged to that, whatever becomes of the pool.
	pool string
	// need is the resources that each slot is charged with. Job.Shape may change later.
	need Shape
	// nodeSize is what a slot counts under quotas if need.CountsByNode; zero for others.
	nodeSize nodeSize
	// devices are the lease's GPUs, from the grant until it ends, by position in the
	// worker's deviceTable.
	devices []uint32
	halt    *halt
	// slotQueue is nil unless other leases have been queued for its slot. queued: it waits for the slot.
	slotQueue *SlotQueue
	queued    bool
	// companion: its job is one, so it has no slot.
	companion bool
	// account is that of the job's owner. It is charged with held, and with countedRunning tasks.
	account              *Account
	held, countedRunning uint64
	// countedWaiting is how many of its tasks the UsageTable counts as waiting.
	countedWaiting uint64
	// awaitsBudget is as in volleyv1.LeaseUse. It is set only with waitingForPermits.
	awaitsBudget bool
}

// FormatBudgetWaits adds leases that keep no room while their tasks wait for a budget.
const FormatBudgetWaits = 10

// cpuLoan is the tasks of a lease that wait and leave their CPUs to others. They are not among its charged slots.
// They keep their memory, and count under the job's concurrency and quotas.
type cpuLoan struct {
	// tasks and holdsJobBack are as in volleyv1.CpuLoan. counted is how many of them the worker's usage has.
	tasks, counted uint32
	holdsJobBack   bool
	// hasLent: the lease gets no more tasks. So a node that is overfull after a loan stays so only until they end.
	hasLent bool
}

// haltOf is why task i of the lease was stopped; nil: it was not.
func (l *Lease) haltOf(i uint64) *halt {
	if l.halt == nil || l.halt.set != nil && !l.halt.set.Contains(i) {
		return nil
	}
	return l.halt.firstOf(i)
}

// Remaining is the number of tasks that are granted and have no result yet.
func (l *Lease) Remaining() uint64 { return l.remaining.Len() }

// Running is the number of tasks that were reported as started and have no result yet.
func (l *Lease) Running() uint64 { return l.running.Len() }

// AskedBack is the number of tasks that the worker was asked to return and has not answered
// for.
func (l *Lease) AskedBack() uint64 { return l.returnRequested.Len() }

// Holds reports whether task i is granted under the lease and has no result yet.
func (l *Lease) Holds(i uint64) bool { return l.remaining.Contains(i) }

// First is the lowest index of a task that the lease holds; false: it holds none.
func (l *Lease) First() (uint64, bool) { return l.remaining.Min() }

// Slots is how many of its tasks may run at once.
func (l *Lease) Slots() uint64 { return l.slots }

// QuotaGPUs is what each slot counts under a quota of GPUs, in thousandths.
func (l *Lease) QuotaGPUs() uint64 { return slotAmounts(l)[QuotaGPUs] }

// Queued reports whether the lease waits for the slot of another, and so has none.
func (l *Lease) Queued() bool { return l.queued }

// SlotQueue has the leases that share its slot; nil: none ever has.
func (l *Lease) SlotQueue() *SlotQueue { return l.slotQueue }

// sharesSlot reports whether other leases are in its SlotQueue. Then it gets no more tasks: the worker may
// have passed the slot on already.
func (l *Lease) sharesSlot() bool { return l.slotQueue != nil && len(l.slotQueue.leases) > 1 }

// slotID is Grant.slot and SnapshotLease.slot.
func (l *Lease) slotID() uint64 {
	if l.slotQueue == nil {
		return 0
	}
	return l.slotQueue.id
}

// Charged is the number of tasks for which the worker keeps room, see chargedSlots.
func (l *Lease) Charged() uint64 { return l.charged }

// WaitingForPermits is how many tasks of the lease could run but wait for permits.
func (l *Lease) WaitingForPermits() uint64 { return l.waitingForPermits }

// AllWaitForPermits reports whether no task of the lease runs, because all wait for permits.
func (l *Lease) AllWaitForPermits() bool {
	return l.waitingForPermits > 0 && l.waitingForPermits == l.Parallel && l.running.Empty()
}

// Need is what one of its tasks takes, devices included.
func (l *Lease) Need() Shape { return l.need }

// Pool is the name of the pool that it is charged to.
func (l *Lease) Pool() string { return l.pool }

// grantedPool is Grant.pool for the worker.
func (l *Lease) grantedPool() string {
	if l.pool == BuiltInPool {
		return ""
	}
	return l.pool
}

// Account is that of the owner of its job.
func (l *Lease) Account() *Account { return l.account }

// Devices of the lease, by position in Worker.Devices. They must not be written to.
func (l *Lease) Devices() []uint32 { return l.devices }

func (l *Lease) hasDevice(i int) bool { return slices.Contains(l.devices, uint32(i)) }

// Unstarted returns the last n tasks that the worker can be asked to return: those not
// reported as started, and not asked for yet.
func (l *Lease) Unstarted(n uint64) *sharding.Set {
	idle := l.remaining.Clone()
	idle.Subtract(l.running)
	idle.Subtract(l.returnRequested)
	if idle.Len() > n {
		idle.PopFront(idle.Len() - n)
	}
	return idle
}

// runnable is how many tasks of the lease may run at once. The ranks under a lease of a
// multi-node job count as one.
func (l *Lease) runnable() uint64 {
	if l.queued || l.companion {
		return 0
	}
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

// chargedSlots is the number of tasks for which the worker keeps room. Without a loan or a spent budget it is
// at least one: a task must start as soon as it has a permit, or the permit expires unused.
func (l *Lease) chargedSlots() uint64 {
	if l.waitingForPermits == 0 {
		return l.runnable() - l.Lending()
	}
	if l.awaitsBudget {
		return min(l.runnable()-l.Lending(), l.Parallel-l.waitingForPermits)
	}
	return min(l.runnable()-l.Lending(), max(l.Parallel-l.waitingForPermits, 1))
}

// Lending is how many of its tasks leave their CPUs to others while they wait.
func (l *Lease) Lending() uint64 { return min(uint64(l.loan.tasks), l.runnable()) }

// IsRunning reports whether task i was reported as started and has no result yet.
func (l *Lease) IsRunning(i uint64) bool { return l.running.Contains(i) }

// hasBacklog reports whether the lease holds tasks that wait for others of it, so that
// another worker could run them now. Ranks of a multi-node job cannot move.
func (l *Lease) hasBacklog() bool {
	return len(l.Numbers) == 0 && !l.queued && !l.companion && l.remaining.Len() > l.slots+l.returnRequested.Len()
}

// nameDevices adds the devices of the lease to a grant.
func (l *Lease) nameDevices(w *Worker, g *volleyv1.Grant) {
	if len(l.devices) == 0 {
		return
	}
	g.Devices, g.ShareMilli = w.uuids(l.devices), l.need.Share
	if !l.need.whole() {
		g.DeviceMemoryBytes = w.devices[l.devices[0]].memory(&l.need)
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
