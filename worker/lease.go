// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
)

// workerCore is the worker's state machine for leases and reports. Guarded by the state lock.
type workerCore struct{ *core.Core[*lease] }

// findLease returns the lease with that id; nil: the worker does not hold it.
func (c workerCore) findLease(id uint64) *lease {
	if l := c.Lease(id); l != nil {
		return l.Data
	}
	return nil
}

// allLeases yields the leases that the worker holds.
func (c workerCore) allLeases(yield func(*lease) bool) {
	for _, l := range c.Leases() {
		if !yield(l.Data) {
			return
		}
	}
}

// lease is a lease of the core with what the agent keeps about it. Guarded by the state lock.
type lease struct {
	*core.Lease[*lease]
	job     *job // nil: the lease has only results that an earlier agent left
	need    resources
	devices devices.Assignment
	// pool is Grant.pool.
	pool string
	// knownCheckpoints maps an index to the number of the checkpoint from which its task must resume.
	knownCheckpoints map[uint64]uint64
	// addedRecords has Grant.added_records by index, until their tasks end.
	addedRecords map[uint64]string
	// doneRecords are the records of a map that its tasks must not do again; nil: there are none.
	doneRecords *sharding.RecordSet
	multiNode   *multiNode   // nil: its tasks start one by one
	permitQueue *permitQueue // nil: no task waits for a permit
	usage       leaseUse
}

func newLease(l *core.Lease[*lease]) *lease { return &lease{Lease: l} }

func (l *lease) setJob(j *job) {
	l.job = j
	l.need = j.taskNeed()
	l.HasMetric = j.metric
	l.MostlyWaits = j.IsCrawl()
	l.StartsInGrantOrder = j.IsCrawl()
	if j.Spec.GetCompanion() != nil {
		l.need = resources{}
	}
}

func (l *lease) setDevices(d devices.Assignment) {
	l.devices = d
	l.need = l.needs(l.job.Spec.GetResources())
}

// needs returns how much of the node's capacity a task with these resources takes. Named devices are not
// included: package devices counts each of them.
func (l *lease) needs(r *volleyv1.Resources) resources {
	n := resourcesOf(r)
	switch {
	case l.devices.HasUnnamed():
		n.gpu = n.gpu / devices.Whole * int64(l.devices.ShareMilli)
	case !l.devices.IsEmpty():
		n.gpu = 0
	}
	return n
}

// needOf returns how much of the node's capacity the task with that index takes.
func (l *lease) needOf(index uint64) resources {
	if l.multiNode == nil {
		return l.need
	}
	return l.needs(l.rankResources(index))
}

// nextNeed is needOf for the next task.
func (l *lease) nextNeed() resources {
	if l.multiNode == nil {
		return l.need
	}
	if first, _, ok := l.Next(); ok {
		return l.needOf(first)
	}
	return l.need
}

// minimumNeed returns what the node must have to start anything of the lease: one task, or all its ranks.
func (l *lease) minimumNeed() resources {
	if l.multiNode == nil {
		return l.need
	}
	var sum resources
	for position := range l.multiNode.RanksHere() {
		sum.add(l.needOf(l.multiNode.RankAt(position)))
	}
	return sum
}

func (l *lease) rankResources(rank uint64) *volleyv1.Resources {
	return sharding.RankResources(l.job.Spec, l.multiNode.NodeOf(rank))
}

// devicesOf returns the devices of one task: all of its lease, except for the ranks of a multi-node
// job, whose devices the lease lists rank by rank.
func (l *lease) devicesOf(index uint64) devices.Assignment {
	d := l.devices
	if l.multiNode == nil {
		return d
	}
	rest := d.Positions
	d.Positions = nil
	for place := range l.multiNode.RanksHere() {
		rank := l.multiNode.RankAt(place)
		n := min(int(l.rankResources(rank).GetGpu()), len(rest))
		if rank == index {
			d.Positions = rest[:n]
			break
		}
		rest = rest[n:]
	}
	return d
}

// noteKnownCheckpoints records from which checkpoints the tasks of a grant must resume.
func (l *lease) noteKnownCheckpoints(g *volleyv1.Grant) {
	for p := range slices.Chunk(g.GetSaved(), 2) {
		if l.knownCheckpoints == nil {
			l.knownCheckpoints = map[uint64]uint64{}
		}
		if len(p) == 2 {
			l.knownCheckpoints[p[0]] = p[1]
		}
	}
}

// knownCheckpoint returns the number of the checkpoint from which an index must resume; 0: none.
func (l *lease) knownCheckpoint(index uint64) uint64 {
	if l.multiNode != nil {
		index = 0
	}
	return l.knownCheckpoints[index]
}

// noteDoneRecords records which records of the tasks of a grant are done.
func (l *lease) noteDoneRecords(g *volleyv1.Grant) {
	for _, r := range g.GetDoneRecords() {
		if l.doneRecords == nil {
			set := sharding.NewRecordSet(l.job.Spec.GetSpace().GetMap().GetData())
			l.doneRecords = &set
		}
		for p := range slices.Chunk(r.GetDone(), 2) {
			if len(p) == 2 {
				l.doneRecords.Add(r.GetIndex(), sharding.Run{First: p[0], Count: p[1]})
			}
		}
	}
}

// noteAddedRecords keeps the records that come with a grant.
func (l *lease) noteAddedRecords(g *volleyv1.Grant) {
	for _, r := range g.GetAddedRecords() {
		if l.addedRecords == nil {
			l.addedRecords = map[uint64]string{}
		}
		l.addedRecords[r.GetIndex()] = r.GetFields()
	}
}

// doneRecordsOf returns the offsets of the records of a task that are done.
func (l *lease) doneRecordsOf(t *Task) []sharding.Run {
	if l.doneRecords == nil {
		return nil
	}
	return l.doneRecords.Offsets(sharding.Run{First: t.Index, Count: t.Count})
}

// noteSupply notes whether further grants are likely after one of these indexes.
func (l *lease) noteSupply(added *sharding.Set) {
	switch {
	case !l.job.warm:
	case added.Contains(l.job.Size - 1):
		l.job.supplyEnded = true
	case l.Running() > 0:
		l.job.supplyEnded = false
	}
}

// isWarm reports whether its tasks run on warm programs.
func (l *lease) isWarm() bool { return l.job != nil && l.job.warm }

// lacksPermit reports whether the lease has to wait for a permit before it can start a task.
func (l *lease) lacksPermit() bool {
	return l.job.limited && (l.permitQueue == nil || len(l.permitQueue.granted) == 0 && l.permitQueue.denied == nil)
}

// closeUnneededPermitQueue calls closePermitQueue if no task of the lease is waiting any more.
func (l *lease) closeUnneededPermitQueue() {
	if l.Unstarted() == 0 {
		l.closePermitQueue()
	}
}

// closePermitQueue gives back the permits that no task has taken.
func (l *lease) closePermitQueue() {
	g := l.permitQueue
	if g == nil {
		return
	}
	l.permitQueue = nil
	g.timer.Stop()
	g.cancel()
	for _, p := range g.granted {
		p.Refund()
	}
	g.granted = nil
}
