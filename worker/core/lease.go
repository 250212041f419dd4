// SPDX-License-Identifier: Apache-2.0

package core

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// Lease is the worker's state of one lease.
type Lease[T any] struct {
	// Data belongs to the driver; see Config.NewData.
	Data T
	// HasMetric is set by the driver if the job has a metric: results then carry that column.
	HasMetric bool
	// MostlyWaits is set by the driver if the tasks wait for servers, so that a slot can spare a report interval.
	MostlyWaits bool
	// StartsInGrantOrder is set by the driver if the coordinator grants each task for its turn, as in a crawl. A task with
	// a high index would otherwise wait behind all later grants.
	StartsInGrantOrder bool

	id       uint64
	priority int32
	parallel int
	// queues has the unstarted indexes, and unstarted their number. The lease is in Core.ready
	// exactly when that is not 0 and it is not queued.
	queues    []attemptQueue
	unstarted uint64
	tasks     []*Task // started and not finished, in no order
	// overlapping is how many more tasks run than slots are in use; see Core.StartOverlapping.
	overlapping int
	// held has every granted index whose end the coordinator has not acknowledged. A repeated grant must
	// not start these again.
	held    sharding.Set
	news    *leaseNews // nil: nothing has happened since the last report
	dropped bool
	// slotQueue is nil unless it shares its slot with other leases. queued: it waits for the slot.
	slotQueue *slotQueue[T]
	queued    bool
	// reportedReads is how much of Result.Reads it has reported.
	reportedReads readsPosition
}

// attemptQueue is the unstarted indexes of a lease that have the same attempt number. A lease
// nearly always has one, unless it starts in grant order: then each grant has its own.
type attemptQueue struct {
	attempt uint32
	indexes sharding.Set
}

// ID returns the number of the lease, which is the fencing token.
func (l *Lease[T]) ID() uint64 { return l.id }

// Priority returns the priority of the last grant.
func (l *Lease[T]) Priority() int32 { return l.priority }

// Parallel returns how many tasks may run at once.
func (l *Lease[T]) Parallel() int { return l.parallel }

// Running returns how many tasks have started and not finished.
func (l *Lease[T]) Running() int { return len(l.tasks) }

// Unstarted returns how many indexes are waiting to start.
func (l *Lease[T]) Unstarted() uint64 { return l.unstarted }

// AppendUnstarted appends the first indexes that are waiting to start, at most n of each attempt.
func (l *Lease[T]) AppendUnstarted(dst []sharding.Run, n uint64) []sharding.Run {
	for i := range l.queues {
		dst = l.queues[i].indexes.AppendFront(dst, n)
	}
	return dst
}

// HasFreeSlot reports whether fewer slots are in use than the lease allows.
func (l *Lease[T]) HasFreeSlot() bool { return len(l.tasks)-l.overlapping < l.parallel }

// EndOverlap goes with the Finish of a task that leaves others in its slot.
func (l *Lease[T]) EndOverlap() { l.overlapping-- }

// minPatientTasks is how many tasks a lease must have left for an idle slot to matter little.
const minPatientTasks = 8

// isPatient reports whether the end of a task can wait for the next report, although no other waits for its slot.
func (l *Lease[T]) isPatient() bool { return l.MostlyWaits && len(l.tasks) >= minPatientTasks }

// isActive reports whether a task of the lease waits or runs.
func (l *Lease[T]) isActive() bool { return l.unstarted > 0 || len(l.tasks) > 0 }

// Holds reports whether the index is waiting, running, or has an unacknowledged result.
func (l *Lease[T]) Holds(index uint64) bool { return l.held.Contains(index) }

// Dropped reports whether the lease is no longer current. Nothing is reported for it.
func (l *Lease[T]) Dropped() bool { return l.dropped }

// Next returns the index that starts next, and its attempt; ok is false if none is waiting.
func (l *Lease[T]) Next() (index uint64, attempt uint32, ok bool) {
	q, index := l.nextQueue()
	if q == nil {
		return 0, 0, false
	}
	return index, q.attempt, true
}

// nextQueue returns the index that starts next, and its queue; nil: none waits.
func (l *Lease[T]) nextQueue() (next *attemptQueue, first uint64) {
	for i := range l.queues {
		if index, ok := l.queues[i].indexes.Min(); ok && (next == nil || index < first) {
			next, first = &l.queues[i], index
			if l.StartsInGrantOrder {
				break
			}
		}
	}
	return next, first
}

// queueOf returns the unstarted indexes of an attempt, and makes the queue if there is none.
func (l *Lease[T]) queueOf(attempt uint32) *sharding.Set {
	i := slices.IndexFunc(l.queues, func(q attemptQueue) bool { return q.attempt == attempt })
	if i < 0 {
		i = len(l.queues)
		l.queues = append(l.queues, attemptQueue{attempt: attempt})
	}
	return &l.queues[i].indexes
}

// queueOfGrant returns the queue that takes the indexes of a grant.
func (l *Lease[T]) queueOfGrant(attempt uint32) *sharding.Set {
	if !l.StartsInGrantOrder {
		return l.queueOf(attempt)
	}
	l.queues = slices.DeleteFunc(l.queues, func(q attemptQueue) bool { return q.indexes.Empty() })
	l.queues = append(l.queues, attemptQueue{attempt: attempt})
	return &l.queues[len(l.queues)-1].indexes
}

func (l *Lease[T]) addTask(t *Task, first, count uint64, attempt uint32) {
	*t = Task{First: first, Count: count, Attempt: attempt, position: len(l.tasks)}
	l.tasks = append(l.tasks, t)
}

func (l *Lease[T]) removeTask(t *Task) {
	last := len(l.tasks) - 1
	l.tasks[t.position] = l.tasks[last]
	l.tasks[t.position].position = t.position
	l.tasks[last] = nil
	l.tasks = l.tasks[:last]
}

// compareStartOrder sorts leases by priority, then by age.
func compareStartOrder[T any](a, b *Lease[T]) int {
	return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.id, b.id))
}

// Revocation says which running tasks the driver has to stop after a Revoke.
type Revocation[T any] struct {
	// Lease is nil if the worker does not hold it: there is nothing to do.
	Lease   *Lease[T]
	indexes *sharding.Set // nil: all
}

// Covers reports whether the revoke applies to a task of the lease. A fused task is covered if one of its
// indexes is: the others are reported as killed too, and the coordinator runs them again.
func (r Revocation[T]) Covers(t *Task) bool {
	if r.indexes == nil {
		return true
	}
	if t.Count == 1 {
		return r.indexes.Contains(t.First)
	}
	both := sharding.NewSet(sharding.Run{First: t.First, Count: t.Count})
	both.Intersect(r.indexes)
	return !both.Empty()
}
