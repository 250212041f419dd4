// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// allPools in SharePolicy.reclaim_pools makes all nodes one pool.
const allPools = "*"

// poolUse is what each owner has of one kind of resource in a pool that reclaims, and what an equal part is.
// Amounts are those of state.TaskAmount.
type poolUse struct {
	pool string
	// members is nil for allPools.
	members *state.Pool
	kind    state.UseKind
	// held counts stops under way as done, and kept room as used.
	held map[state.Owner]int64
	// parts divides the pool by weight among those who use it or wait for it.
	parts map[state.Owner]int64
	// visits counts the workers and leases that were looked at.
	visits int
}

// newPoolUse measures a pool. waiting are the classes with work of the kind.
func newPoolUse(s *state.State, pool string, kind state.UseKind, waiting []*state.Class) *poolUse {
	u := &poolUse{pool: pool, kind: kind, held: map[state.Owner]int64{}, parts: map[state.Owner]int64{}}
	if pool != allPools {
		u.members = s.Pools().Get(pool)
	}
	var workers []*state.Worker
	var capacity int64
	for _, w := range s.Workers() {
		if u.visits++; w.Status != state.NodeReady || !u.has(w) {
			continue
		}
		workers = append(workers, w)
		capacity += capacityOf(s, w, kind)
		for _, id := range w.Leases() {
			l := s.Lease(id)
			slots, _ := stayingSlots(s, l)
			u.add(s.Job(l.Job).Owner(), w, l.Need(), int64(slots))
		}
		for _, k := range s.Preemptions().KeptOn(w.Num) {
			if j := s.Job(k.Job); j != nil {
				u.addRoom(j, w, k.Count, k.Numbers)
			}
		}
		u.visits += len(w.Leases())
	}
	for _, c := range waiting {
		if _, counted := u.held[c.Key.Owner]; !counted && slices.ContainsFunc(workers, func(w *state.Worker) bool { u.visits++; return c.Place.Matches(w) }) {
			u.held[c.Key.Owner] = 0
		}
	}
	competes := map[*state.Account]bool{}
	accounts := s.Accounts()
	for _, a := range accounts {
		if _, counted := u.held[a.Owner()]; counted && !a.IsGroup() {
			competes[a], competes[a.Group()] = true, true
		}
	}
	for a, part := range equalParts(accounts, func(a *state.Account) bool { return competes[a] }) {
		if !a.IsGroup() {
			u.parts[a.Owner()] = int64(part * float64(capacity))
		}
	}
	return u
}

// capacityOf returns what a worker adds to its pool. The CPUs of nodes with GPUs count only as far as tasks
// without GPUs use them, since such tasks are usually kept off.
func capacityOf(s *state.State, w *state.Worker, kind state.UseKind) (amount int64) {
	switch {
	case kind == state.GPUUse:
		return w.Capacity.GPU * state.WholeDevice
	case !w.HasDevices():
		return w.Capacity.CPUMilli
	}
	for _, id := range w.Leases() {
		if l := s.Lease(id); l.Need().GPU == 0 {
			amount += int64(l.Charged() * state.TaskAmount(l.Need(), w))
		}
	}
	return amount
}

func (u *poolUse) has(w *state.Worker) bool { return u.members == nil || u.members.Has(w) }

// add counts n more tasks of an owner; n may be negative.
func (u *poolUse) add(owner state.Owner, w *state.Worker, t state.Shape, n int64) {
	if n != 0 && u.has(w) && t.UseKind() == u.kind {
		u.held[owner] += n * int64(state.TaskAmount(t, w))
	}
}

// addRoom counts room that is kept for a job, see state.KeptRoom.
func (u *poolUse) addRoom(j *state.Job, w *state.Worker, count uint32, numbers []uint32) {
	if j.MultiNode() == nil {
		u.add(j.Owner(), w, j.Shape, int64(count))
		return
	}
	for _, n := range numbers {
		u.add(j.Owner(), w, j.NodeShape(n), int64(j.MultiNode().RanksPerNode()))
	}
}

func (u *poolUse) hasLessThanHalf(owner state.Owner) bool { return 2*u.held[owner] < u.parts[owner] }

func (u *poolUse) hasMoreThanPart(owner state.Owner) bool { return u.held[owner] > u.parts[owner] }
