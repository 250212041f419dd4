// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// reservations holds workers for the first classes that found no room, and says what later classes
// may still use of them. For each kind an owner has a keptWorker or the multiNode reservation, never both.
//
// The reservation of a multi-node job is EASY backfill (Lifka, 1995): the job gets the workers that
// will have room for it soonest, and a start time. Later jobs run on other workers, beside it on
// workers that are large enough for both, or before it if they end in time. So jobs that pass it
// never delay it, as long as the estimated durations are right.
type reservations struct {
	s        *state.State
	forecast *forecast

	kept    keptWorkers
	drainer drainer
	quick   quickWorkers
	quotas  quotaKeeper

	// multiNode is the reservation of a multi-node job; nil: there is none.
	multiNode *reservation
	// behindMultiNode: that job had its turn in this Plan, so later classes must respect it.
	behindMultiNode bool
}

// begin starts a Plan.
func (rs *reservations) begin(s *state.State) {
	rs.s, rs.behindMultiNode = s, false
	rs.quotas.begin(rs)
	for i := range rs.kept {
		rs.kept[i].closed = false
	}
}

// spareTasks returns how many tasks of the shape the worker may get from a class that has its turn now. If it is
// closed, they must not delay the class that it is kept for.
func (rs *reservations) spareTasks(w *state.Worker, shape state.Shape) uint64 {
	at := slices.IndexFunc(rs.kept, func(o keptWorker) bool { return o.num == w.Num && o.closed })
	switch {
	case at < 0:
		return math.MaxUint32
	case rs.quick.has(w.Num): // longer tasks in its gaps would make the next drain slow
		return tasksBesideNext(rs.s, rs.kept[at].key.Shape, w, shape)
	}
	return tasksBeside(rs.s, rs.kept[at].key, w, shape)
}

// backfillRoom applies the reservation to a job that is behind it in line. open is false if
// the job may not use the worker. Otherwise left is the spare room that it must stay within,
// or nil if it may use all.
func (rs *reservations) backfillRoom(j *state.Job, w *state.Worker) (left *state.Room, open bool) {
	l := rs.multiNode
	if l == nil || !rs.behindMultiNode || l.job == j.ID {
		return nil, true
	}
	left, reserved := l.spareRoom[w.Num]
	if !reserved {
		return nil, true
	}
	if takes := rs.forecast.estimate(j); takes > 0 && l.at != forever && takes <= l.at-rs.s.Now() {
		return nil, true
	}
	return left, left != nil
}

// backfillTasks returns how many tasks of the job the reservation and the drains allow on the worker
// at once, and whether the lease may hold a backlog too.
func (rs *reservations) backfillTasks(j *state.Job, w *state.Worker) (most uint64, backlog bool) {
	left, open := rs.backfillRoom(j, w)
	switch {
	case !open:
		return 0, false
	case rs.drainer.isEmptyingAgainst(j, w):
		most = rs.drainer.passingTasks(j, w)
		if left != nil {
			most = min(most, left.Fits(j.Shape))
		}
		return most, false
	case left != nil:
		return left.Fits(j.Shape), false
	}
	return math.MaxUint32, !rs.isReserved(w)
}

// isReserved reports whether the worker is reserved for a job ahead of the class being
// planned.
func (rs *reservations) isReserved(w *state.Worker) bool {
	if rs.multiNode == nil || !rs.behindMultiNode {
		return false
	}
	_, ok := rs.multiNode.spareRoom[w.Num]
	return ok
}

// holderOf returns the class that a worker is kept or reserved for; false: there is none.
func (rs *reservations) holderOf(w *state.Worker) (state.ClassKey, bool) {
	for _, k := range rs.kept {
		if k.num == w.Num {
			return k.key, true
		}
	}
	if rs.multiNode == nil {
		return state.ClassKey{}, false
	}
	_, reserved := rs.multiNode.spareRoom[w.Num]
	return rs.multiNode.key, reserved
}

// holdsWorkersFor reports whether a worker is kept or reserved for the class.
func (rs *reservations) holdsWorkersFor(key state.ClassKey) bool {
	return rs.multiNode != nil && rs.multiNode.key == key || slices.ContainsFunc(rs.kept, func(k keptWorker) bool { return k.key == key })
}

// expectsRoomBy reports whether those workers are expected to have room for the class at a time (Unix milliseconds).
func (rs *reservations) expectsRoomBy(c *state.Class, at int64) bool {
	return rs.multiNode != nil && rs.multiNode.key == c.Key && rs.multiNode.at <= at || slices.ContainsFunc(rs.kept, func(k keptWorker) bool {
		return k.key == c.Key && fits(rs.forecast.roomAt(rs.s.Worker(k.num), at), c.Key.Shape) > 0
	})
}

// consumeSpareRoom subtracts n tasks of the job from the room that the reservation spares on
// the worker, and tells the drainer of them.
func (rs *reservations) consumeSpareRoom(j *state.Job, w *state.Worker, n uint64) {
	if n > 0 {
		rs.drainer.noteStart(j, w)
	}
	if left, open := rs.backfillRoom(j, w); open && left != nil {
		for range n {
			left.Take(j.Shape)
		}
	}
}

// consumeSpareRoomForMultiNode is consumeSpareRoom for a multi-node job.
func (rs *reservations) consumeSpareRoomForMultiNode(j *state.Job, op *journalv1.GangGrant) {
	for _, m := range op.GetMembers() {
		left, open := rs.backfillRoom(j, rs.s.WorkerByNode(m.GetNodeId()))
		if !open || left == nil {
			continue
		}
		for _, n := range m.GetNumbers() {
			p := nodeGroup{shape: j.NodeShape(n), ranksPerNode: j.MultiNode().RanksPerNode()}
			p.allocateNode(left)
		}
	}
}

// reservation keeps workers for the first multi-node job that finds no room. Others may use
// them until it is expected to start.
type reservation struct {
	key state.ClassKey
	job uint64
	// at is the job's expected start in Unix milliseconds, or forever if that is unknown.
	at int64
	// spareRoom has an entry for each reserved worker: the room that the job will not need
	// there, or nil if it needs all.
	spareRoom map[uint32]*state.Room
	// nodesByWorker are the nodes of the job that each worker is to have.
	nodesByWorker map[uint32][]nodeGroup
	// promised is the first value of at, and since is when it was computed.
	promised, since int64
	// behindOthers: earlier classes of the only owner wait too, for some of the same nodes or for others.
	behindOthers bool
}

// isValid reports whether the job can still start as reserved. With full it checks the room, too.
func (l *reservation) isValid(s *state.State, full bool) bool {
	for num := range l.spareRoom {
		if w := s.Worker(num); !canStartTasks(w) {
			return false
		}
	}
	return l.at >= s.Now() && (!full || l.stillFits(s))
}

// stillFits reports whether the workers would have room for the job if they were empty.
func (l *reservation) stillFits(s *state.State) bool {
	j := s.Job(l.job)
	for num, groups := range l.nodesByWorker {
		w := s.Worker(num)
		if !canStartTasks(w) || jobOutlivesWorker(s, j, w) {
			return false
		}
		room := w.EmptyRoom()
		for i := range groups {
			if _, ok := groups[i].allocateNode(&room); !ok {
				return false
			}
		}
	}
	return true
}

// overdueSlack is the extra delay that isOverdue allows, in milliseconds.
const overdueSlack = 10_000

// isOverdue reports whether the job has waited more than twice as long as expected. Then the
// estimates are wrong, and jobs that claim to end in time could pass it for ever.
func (l *reservation) isOverdue(s *state.State) bool {
	return l.promised != forever && s.Now()-l.promised > l.promised-l.since+overdueSlack
}

// keepForever closes the workers to all other jobs, whatever their estimates.
func (l *reservation) keepForever() {
	l.at = forever
	for num := range l.spareRoom {
		l.spareRoom[num] = nil
	}
}

// keptForever reports whether keepForever was called.
func (l *reservation) keptForever() bool { return l.at == forever && l.promised != forever }
