// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// accountKey names an Account. A group needs the flag because the name of a user may be empty.
type accountKey struct {
	owner   Owner
	isGroup bool
}

// accountTable has the accounts of all owners and groups that have jobs or use that has not decayed yet.
// It never refuses an entry: coordinators of different versions may disagree about use.
type accountTable struct {
	byKey map[accountKey]*Account
	clock useClock
	// total sums up the accounts as they were after the last entry. changed are those that differ since.
	total   activity
	changed []*Account
	// inSnapshots: the state is of a format whose snapshots have use.
	inSnapshots bool

	step   *applyContext
	shares *ShareSettings
	usage  *UsageTable
}

// of returns the account of an owner, and opens it if there is none.
func (t *accountTable) of(owner Owner) *Account { return t.open(accountKey{owner: owner}) }

// ofJob is of for the owner of a job. It spares the look-up by name if the job is in a class.
func (t *accountTable) ofJob(j *Job) *Account {
	if j.class != nil {
		return j.class.contender.account
	}
	return t.of(j.Owner())
}

func (t *accountTable) open(key accountKey) *Account {
	a := t.byKey[key]
	if a != nil {
		return a
	}
	t.advanceClock()
	a = &Account{owner: key.owner, isGroup: key.isGroup, clock: &t.clock, since: t.clock.ticks}
	a.group, a.weight = a, t.shares.Weight(a.subject())
	if key.owner.Group != "" && !key.isGroup {
		a.group = t.open(accountKey{Owner{Group: key.owner.Group}, true})
	}
	t.byKey[key] = a
	return a
}

// sorted lists the accounts by group and user, each group before its users.
func (t *accountTable) sorted() []*Account {
	return slices.SortedFunc(maps.Values(t.byKey), func(a, b *Account) int {
		return cmp.Or(a.owner.Compare(b.owner), b2i(b.isGroup)-b2i(a.isGroup))
	})
}

// markChanged notes that the place of an owner and its group in lines may have changed.
func (t *accountTable) markChanged(owner *Account) {
	for a := range owner.withGroup {
		if !a.changed {
			a.changed = true
			t.changed = append(t.changed, a)
		}
	}
}

// countJob adds n to the jobs of the job's owner.
func (t *accountTable) countJob(j *Job, n int) {
	for a := range t.of(j.Owner()).withGroup {
		a.jobs += uint64(n)
	}
}

// countWaiting updates how many tasks of the job its owner is known to have ready.
func (t *accountTable) countWaiting(j *Job) {
	more := j.tasksWaitingForRoom() - j.countedReady
	if more == 0 {
		return
	}
	for a := range t.ofJob(j).withGroup {
		a.waiting[j.Shape.UseKind()] += more
	}
	j.countedReady += more
	t.usage.addWaiting(j, more)
}

// countClass adds n to the classes of an owner.
func (t *accountTable) countClass(owner *Account, kind UseKind, n int) {
	for a := range owner.withGroup {
		a.classes[kind] += n
	}
	t.markChanged(owner)
}

// chargeLease updates what the owner of a lease holds and runs under it.
func (t *accountTable) chargeLease(j *Job, l *Lease, w *Worker) {
	if l.account == nil {
		l.account = t.ofJob(j)
	}
	held, running := l.charged*TaskAmount(l.need, w), l.running.Len()
	if held != l.held {
		t.markChanged(l.account)
		t.advanceClock()
	}
	for a := range l.account.withGroup {
		if held != l.held {
			a.hold(l.need.UseKind(), held-l.held)
		}
		a.running += running - l.countedRunning
	}
	l.held, l.countedRunning = held, running
	t.usage.countWaitingInLease(j, l)
}

// advanceClock moves the clock to the time of the entry. It must not be called for an entry that is refused.
func (t *accountTable) advanceClock() {
	now, c := t.step.now, &t.clock
	if now <= c.now {
		return
	}
	if periods := now/c.halfLife - c.now/c.halfLife; periods > 0 {
		c.runTo(c.periodStart() + c.halfLife)
		t.halveUse(periods)
		c.now, c.grown, c.ticks = now-now%c.halfLife, growthOne, [useKinds]uint64{}
	}
	c.runTo(now)
}

// halveUse ends the clock's period, and periods-1 more in which nothing happens.
func (t *accountTable) halveUse(periods int64) {
	const settled = 66 // after so many halvings, 64 bits do not change any more
	for _, a := range t.byKey {
		for kind := range useKinds {
			use := a.use(kind) / 2
			for range min(periods, settled) - 1 {
				use = mulAdd(use, a.held[kind], t.clock.pace[kind]*growthOne) / 2
			}
			a.used[kind], a.since[kind] = use, 0
		}
	}
}

// forgetEmpty closes the accounts that have nothing. Call it between entries only: within one, an account
// that was just opened is empty too.
func (t *accountTable) forgetEmpty() {
	needed := map[*Account]bool{}
	for _, a := range t.byKey {
		if !a.isEmpty() {
			needed[a], needed[a.group] = true, true
		}
	}
	maps.DeleteFunc(t.byKey, func(_ accountKey, a *Account) bool { return !needed[a] })
}

// finishEntry is the last step of every entry, and reports of which kinds all keys have changed.
// The caller deals with the changed accounts, and then calls clearChanged.
func (t *accountTable) finishEntry() (allChanged [useKinds]bool) {
	t.advanceClock()
	for _, a := range t.changed {
		t.total.add(&a.counted, -1)
		a.counted = a.currentActivity()
		t.total.add(&a.counted, 1)
	}
	pace := [useKinds]uint64{idlePace, idlePace}
	for kind, owners := range t.total.waitingOwners {
		if owners > 1 {
			pace[kind] = fullPace
		}
	}
	if t.clock.horizonAt <= t.clock.periodStart() { // the first entry of a period
		t.forgetEmpty()
	}
	return t.clock.setPace(pace)
}

func (t *accountTable) clearChanged() {
	for _, a := range t.changed {
		a.changed = false
	}
	clear(t.changed)
	t.changed = t.changed[:0]
}

// settingsChanged takes over the weights and the half-life. Past use keeps its value in seconds.
func (t *accountTable) settingsChanged() {
	t.advanceClock()
	old := t.clock
	fresh := newUseClock(t.shares.HalfLife(), old.now)
	for _, a := range t.byKey {
		a.weight = t.shares.Weight(a.subject())
		for kind := range useKinds {
			a.used[kind], a.since[kind] = mulDiv(a.use(kind), fresh.grown*uint64(old.halfLife), old.grown*uint64(fresh.halfLife)), 0
		}
	}
	t.clock = fresh
}

// beginSnapshots is called for each entry of a format that has accounts. At the first, past use is forgotten:
// it was in no snapshot, so coordinators that have started from different ones disagree about it.
func (t *accountTable) beginSnapshots() {
	if t.inSnapshots {
		return
	}
	t.advanceClock()
	t.inSnapshots, t.clock.horizonAt = true, 0
	for _, a := range t.byKey {
		a.used, a.since = [useKinds]uint64{}, t.clock.ticks
	}
}

// snapshot lists the accounts that have use.
func (t *accountTable) snapshot() (list []*journalv1.SnapshotAccount) {
	if !t.inSnapshots {
		return nil
	}
	for _, a := range t.sorted() {
		if cpu, gpu := a.use(CPUUse), a.use(GPUUse); cpu > 0 || gpu > 0 {
			list = append(list, &journalv1.SnapshotAccount{User: a.owner.User, Group: a.owner.Group, WholeGroup: a.isGroup, CpuUse: cpu, GpuUse: gpu})
		}
	}
	return list
}

func (t *accountTable) restore(m *journalv1.SnapshotAccount) error {
	key := accountKey{Owner{User: m.GetUser(), Group: m.GetGroup()}, m.GetWholeGroup()}
	if key.isGroup && (key.owner.User != "" || key.owner.Group == "") {
		return fmt.Errorf("account of the whole group %q with user %q", key.owner.Group, key.owner.User)
	}
	a := t.open(key)
	a.used, a.since = [useKinds]uint64{CPUUse: m.GetCpuUse(), GPUUse: m.GetGpuUse()}, t.clock.ticks
	return nil
}

// check is the part of CheckInvariants about what accounts derive from jobs, leases and classes.
func (t *accountTable) check(jobs map[uint64]*Job, leases *leaseTable, classes []*Class) error {
	type counters struct {
		held, waiting [useKinds]uint64
		classes       [useKinds]int
		jobs, running uint64
	}
	want := map[accountKey]counters{}
	count := func(owner Owner, add func(*counters)) {
		for _, key := range []accountKey{{owner: owner}, {Owner{Group: owner.Group}, true}}[:1+b2i(owner.Group != "")] {
			n := want[key]
			add(&n)
			want[key] = n
		}
	}
	for _, j := range jobs {
		if !j.terminal || !j.ready.Empty() {
			count(j.Owner(), func(n *counters) {
				n.jobs += uint64(b2i(!j.terminal))
				n.waiting[j.Shape.UseKind()] += j.tasksWaitingForRoom()
			})
		}
	}
	for _, l := range leases.byID {
		owner := jobs[l.Job].Owner()
		if l.account != t.byKey[accountKey{owner: owner}] {
			return fmt.Errorf("lease %d is not charged to the account of %+v", l.ID, owner)
		}
		count(owner, func(n *counters) {
			n.held[l.need.UseKind()] += l.charged * TaskAmount(l.need, leases.workers.byNum[l.Worker])
			n.running += l.running.Len()
		})
	}
	for _, c := range classes {
		count(c.Key.Owner, func(n *counters) { n.classes[c.Key.Shape.UseKind()]++ })
	}
	var total activity
	for key, a := range t.byKey {
		if got := (counters{a.held, a.waiting, a.classes, a.jobs, a.running}); got != want[key] {
			return fmt.Errorf("account %+v counts %+v, should be %+v", key, got, want[key])
		}
		if a.weight != t.shares.Weight(a.subject()) || a.group != t.byKey[accountKey{a.group.owner, a.group.isGroup}] {
			return fmt.Errorf("account %+v has an old weight or group", key)
		}
		n := a.currentActivity()
		total.add(&n, 1)
		delete(want, key)
	}
	if len(want) > 0 || total != t.total {
		return fmt.Errorf("accounts are missing for %v, or add up to %+v and not %+v", want, total, t.total)
	}
	return nil
}
