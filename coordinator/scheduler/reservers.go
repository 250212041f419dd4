// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
)

// maxReservers bounds the classes that reserve workers in one round, however many kinds of node there are.
const maxReservers = 32

// reservers are the classes for which a round has reserved workers, in the order of their turns. They count
// against a later class only if they wait for all the nodes that it does: whoever waits for a full pool must
// not leave the large tasks of another pool without protection.
type reservers struct {
	r    *round
	list []reserver
	// covering caches covers. asOf is the value of State.WorkerChanges when it was emptied.
	covering map[[2]*state.Demand]bool
	asOf     uint64
}

type reserver struct {
	owner  *state.Account
	demand *state.Demand
}

// begin starts a round. Only full plans notice that nodes have changed, since covers may look at all of them.
func (rs *reservers) begin(r *round) {
	rs.r, rs.list = r, rs.list[:0]
	if rs.covering == nil || r.all && rs.asOf != r.s.WorkerChanges() || len(rs.covering) > maxReservers*(len(r.s.Classes())+16) {
		rs.covering, rs.asOf = map[[2]*state.Demand]bool{}, r.s.WorkerChanges()
	}
}

// add notes that workers are reserved for the class, or would be if any were left.
func (rs *reservers) add(c *state.Class) {
	rs.list = append(rs.list, reserver{c.Contender().Account(), c.Demand()})
}

// hasPlace reports whether a class of the demand would be its owner's first, and of one of the first owners, that
// wait for its nodes. Among several owners, those who wait for GPUs are counted apart. owner may be nil.
func (rs *reservers) hasPlace(d *state.Demand, owner *state.Account) bool {
	ahead := 0
	for _, e := range rs.list {
		if rs.r.fair != nil && e.demand.Key.Shape.UseKind() != d.Key.Shape.UseKind() || !rs.covers(e.demand, d) {
			continue
		}
		if ahead++; e.owner == owner || ahead == maxKeptPerKind {
			return false
		}
	}
	return len(rs.list) < maxReservers
}

// isFirst reports whether no class of its kind has reserved workers before one of the demand, and waits for its nodes.
func (rs *reservers) isFirst(d *state.Demand) bool {
	return !slices.ContainsFunc(rs.list, func(e reserver) bool {
		return e.demand.Key.Shape.UseKind() == d.Key.Shape.UseKind() && rs.covers(e.demand, d)
	})
}

// covers reports whether tasks of a could run on every node on which those of b could.
func (rs *reservers) covers(a, b *state.Demand) bool {
	if a == b {
		return true
	}
	covers, known := rs.covering[[2]*state.Demand{a, b}]
	if !known {
		ofA, ofB := rs.r.needsOfDemand(a), rs.r.needsOfDemand(b)
		covers = !slices.ContainsFunc(rs.r.s.Workers(), func(w *state.Worker) bool {
			return w.Status == state.NodeReady && ofB.fitsOn(w) && !ofA.fitsOn(w)
		})
		rs.covering[[2]*state.Demand{a, b}] = covers
	}
	return covers
}

// displaces reports whether a reservation for the class with key ends that for the other class of the same owner.
func (rs *reservers) displaces(key, other state.ClassKey) bool {
	if key == other {
		return false
	}
	c := rs.r.s.Class(other)
	return c == nil || rs.covers(rs.r.s.Class(key).Demand(), c.Demand())
}
