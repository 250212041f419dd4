// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// UseKind says which of an owner's two kinds of use a task counts for.
type UseKind uint8

// The values of UseKind.
const (
	// CPUUse is that of tasks without GPUs, in thousandths of a CPU.
	CPUUse UseKind = iota
	// GPUUse is that of tasks with GPUs, in thousandths of a GPU.
	GPUUse
	useKinds
)

// maxTaskAmount bounds TaskAmount, whatever a worker claims to have.
const maxTaskAmount = 1 << 30

// TaskAmount is what a task of the shape holds on the worker, in thousandths: the DevicePart of each of its
// GPUs, or else the larger of its CPUs and its part of the node's memory, counted in the node's CPUs. A task that
// has the node to itself holds all of it. It is at least 1.
func TaskAmount(t Shape, w *Worker) uint64 {
	amount, cpus := uint64(max(t.CPUMilli, 0)), uint64(max(w.Capacity.CPUMilli, 0))
	switch {
	case t.GPU > 0 && t.Exclusive:
		amount = mulAdd(0, uint64(max(t.GPU, int64(len(w.Hello.GetDevices())), w.Hello.GetCapacity().GetGpu())), WholeDevice)
	case t.GPU > 0:
		amount = mulAdd(0, uint64(t.GPU), DevicePart(&t, w))
	case t.Exclusive:
		amount = max(amount, cpus)
	case t.Memory > 0 && w.Capacity.Memory > 0:
		amount = max(amount, mulDiv(uint64(min(t.Memory, w.Capacity.Memory)), cpus, uint64(w.Capacity.Memory)))
	}
	return min(max(amount, 1), maxTaskAmount)
}

// DevicePart is what a task counts of each of its GPUs, in thousandths: its share, or its part of the memory if
// that is more. The memory is that of the worker's smallest device that would do, so that the answer is known
// before devices are chosen. Only a Hello changes it, after which all leases are counted again.
func DevicePart(t *Shape, w *Worker) uint64 {
	part := uint64(t.Share)
	if !t.sharesDeviceMemory() {
		return part
	}
	smallest := int64(math.MaxInt64)
	for i := range w.devices {
		d := &w.devices[i]
		isSame := func(listed *volleyv1.Device) bool { return listed.GetUuid() == d.Info.GetUuid() }
		if memory := d.Info.GetMemoryBytes(); memory < smallest && d.matches(t) && slices.ContainsFunc(w.Hello.GetDevices(), isSame) {
			smallest, part = memory, max(part, mulDiv(uint64(t.DeviceMemory), WholeDevice, uint64(memory)))
		}
	}
	return part
}

// Account has what an owner, or a whole group, holds and has used. Only the use is part of a snapshot; the
// rest is derived from jobs, leases and weights. Readers must not keep it beyond the next entry.
type Account struct {
	owner Owner
	// isGroup: it sums up the owners of a group.
	isGroup bool
	// group is the account by which it competes with other groups: itself, unless it is of a user in a group.
	group *Account
	// weight is in millionths.
	weight uint64
	clock  *useClock

	// held is the sum of TaskAmount over the slots of its leases. used is its use up to the clock's
	// ticks in since.
	held, used, since [useKinds]uint64
	// jobs have not ended. running and waiting count tasks.
	jobs, running uint64
	waiting       [useKinds]uint64
	// classes counts its classes with work.
	classes [useKinds]int

	// contenders and lineGroups are its places in lines. changed: they have to be sorted in again.
	contenders []*Contender
	lineGroups []*LineGroup
	changed    bool
	// counted is what it has added to the counters of accountTable.
	counted activity
}

// Owner of the account. That of a group has no user.
func (a *Account) Owner() Owner { return a.owner }

// IsGroup reports whether it is the account of a whole group.
func (a *Account) IsGroup() bool { return a.isGroup }

// Group is the account by which it competes with other groups: that of its group, or else itself.
func (a *Account) Group() *Account { return a.group }

// Weight is in millionths.
func (a *Account) Weight() uint64 { return a.weight }

// Held is what its leases hold, see TaskAmount.
func (a *Account) Held(kind UseKind) uint64 { return a.held[kind] }

// UsedSeconds is its past use after decay, in CPU-seconds or GPU-seconds, at the time of the last entry.
func (a *Account) UsedSeconds(kind UseKind) float64 { return a.clock.seconds(a.use(kind)) }

// Jobs counts its jobs that have not ended.
func (a *Account) Jobs() uint64 { return a.jobs }

// RunningTasks counts its tasks that were reported as started.
func (a *Account) RunningTasks() uint64 { return a.running }

// WaitingTasks counts its tasks that are ready and not leased.
func (a *Account) WaitingTasks(kind UseKind) uint64 { return a.waiting[kind] }

// Active reports whether it holds something of the kind, or has work that may be granted.
func (a *Account) Active(kind UseKind) bool { return a.held[kind] > 0 || a.classes[kind] > 0 }

// Contenders are an owner's places in lines: one for each tier and kind in which it has work.
func (a *Account) Contenders() []*Contender { return a.contenders }

// use is its use up to now, in thousandths times ticks.
func (a *Account) use(kind UseKind) uint64 {
	return mulAdd(a.used[kind], a.held[kind], a.clock.ticks[kind]-a.since[kind])
}

// key is its use at the clock's horizon if it goes on holding the given amount.
func (a *Account) key(kind UseKind, held uint64) useKey {
	return useKey{mulAdd(a.use(kind), held, a.clock.horizon[kind]-a.clock.ticks[kind]), a.weight}
}

// Standing is its place in the fair order.
func (a *Account) Standing(kind UseKind) Standing { return a.StandingWithout(kind, 0, 0) }

// StandingWithout is the Standing that it would have if it had given up an amount so many milliseconds ago.
func (a *Account) StandingWithout(kind UseKind, amount uint64, agoMS int64) Standing {
	refund := uint64(0)
	if agoMS > 0 {
		refund = mulAdd(0, amount, a.clock.ticksIn(agoMS, a.clock.grown))
	}
	keyOf := func(a *Account) useKey {
		key := a.key(kind, a.held[kind]-min(amount, a.held[kind]))
		key.use -= min(refund, key.use)
		return key
	}
	return Standing{account: a, kind: kind, group: keyOf(a.group), user: keyOf(a)}
}

// TasksUntilBehind is how many more tasks of the given amount put the owner behind another one.
func (a *Account) TasksUntilBehind(other *Account, kind UseKind, amount uint64) uint64 {
	if a.group != other.group {
		a, other = a.group, other.group
	}
	ours := a.key(kind, a.held[kind]).use
	level := mulDiv(other.key(kind, other.held[kind]).use, a.weight, other.weight)
	return (level-min(ours, level))/mulAdd(0, amount, a.clock.horizon[kind]-a.clock.ticks[kind]) + 1
}

// hold adds to what it holds; the amount may be negative, as a two's complement.
func (a *Account) hold(kind UseKind, amount uint64) {
	a.used[kind], a.since[kind] = a.use(kind), a.clock.ticks[kind]
	a.held[kind] += amount
}

// withGroup yields the account, and that of its group if it has one.
func (a *Account) withGroup(yield func(*Account) bool) {
	if yield(a) && a.group != a {
		yield(a.group)
	}
}

// subject is whom its weight is set for.
func (a *Account) subject() Subject {
	if a.isGroup {
		return GroupSubject(a.owner.Group)
	}
	return UserSubject(a.owner.User)
}

// isEmpty reports whether nothing would be lost with the account.
func (a *Account) isEmpty() bool {
	return a.jobs == 0 && !a.changed && a.use(CPUUse) == 0 && a.use(GPUUse) == 0 && !a.Active(CPUUse) && !a.Active(GPUUse)
}

// currentActivity is what the account adds to the counters of accountTable.
func (a *Account) currentActivity() (n activity) {
	for kind := range useKinds {
		if !a.isGroup {
			n.waitingOwners[kind] = b2i(a.classes[kind] > 0)
		}
		if a.group == a {
			n.activeGroups[kind], n.held[kind] = b2i(a.Active(kind)), a.held[kind]
		}
	}
	n.allWaitingOwners = max(n.waitingOwners[CPUUse], n.waitingOwners[GPUUse])
	return n
}

// activity has counters over accounts.
type activity struct {
	// waitingOwners have classes of the kind, allWaitingOwners of any.
	waitingOwners    [useKinds]int
	allWaitingOwners int
	// activeGroups includes users without a group.
	activeGroups [useKinds]int
	held         [useKinds]uint64
}

// add adds other counters (sign 1), or subtracts them (-1).
func (n *activity) add(other *activity, sign int) {
	n.allWaitingOwners += sign * other.allWaitingOwners
	for kind := range useKinds {
		n.waitingOwners[kind] += sign * other.waitingOwners[kind]
		n.activeGroups[kind] += sign * other.activeGroups[kind]
		n.held[kind] += uint64(sign) * other.held[kind]
	}
}
