// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Fault is a bug that a test of the simulator plants, to prove that the
// simulator would find it. Nothing else uses it.
type Fault uint8

const (
	// FaultDoubleRecord: a result counts although its index is not in the
	// remaining set of its lease.
	FaultDoubleRecord Fault = iota + 1
	// FaultUnfenced: a result under a lease that was lost counts.
	FaultUnfenced
	// FaultAdoptedTwice: what a worker says it runs is granted again.
	FaultAdoptedTwice
	// FaultForgetFence: snapshots do not hold the fences of jobs.
	FaultForgetFence
	// FaultDeviceTwice: a lease has devices and is charged with no part of them.
	FaultDeviceTwice
	// FaultPartialMultiNode: of a multi-node job with several workers one gets no lease.
	FaultPartialMultiNode
	// FaultSingleRank: a rank of a multi-node job that failed runs again beside the others.
	FaultSingleRank
	// FaultMultiNodeBeside: an attempt of a multi-node job is over when one lease of it is.
	FaultMultiNodeBeside
	// FaultZombieSaves: a checkpoint under a lease that was lost counts.
	FaultZombieSaves
)

// Plant breaks a state on purpose.
func Plant(s *State, f Fault) { s.step.faultinject.planted = &plantedFault{f, s} }

// faultinjector does something wrong at each point where the state calls it. It is an interface so
// that the linker leaves plantedFault out of programs that never call Plant.
type faultinjector interface {
	hello(h *heldLease)
	grant(l *Lease)
	snapshot(m *journalv1.SnapshotJob)
	staleReport(j *Job, w *Worker, lr *volleyv1.LeaseReport)
	// e is a copy: a pointer that is passed to an interface would cost every report an allocation.
	repeatedResult(j *Job, l *Lease, w *Worker, i uint64, e attemptEnd)
	multiNodeGrant(leases []*Lease) []*Lease
	rankFailed(j *Job, l *Lease, r *record, i uint64) bool
	multiNodeSettled(j *Job)
}

// faultHooks are the points at which a fault can be planted. Without one they do nothing.
type faultHooks struct{ planted faultinjector }

func (f faultHooks) hello(h *heldLease) {
	if f.planted != nil {
		f.planted.hello(h)
	}
}

func (f faultHooks) grant(l *Lease) {
	if f.planted != nil {
		f.planted.grant(l)
	}
}

func (f faultHooks) staleReport(j *Job, w *Worker, lr *volleyv1.LeaseReport) {
	if f.planted != nil {
		f.planted.staleReport(j, w, lr)
	}
}

func (f faultHooks) repeatedResult(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	if f.planted != nil {
		f.planted.repeatedResult(j, l, w, i, *e)
	}
}

func (f faultHooks) multiNodeSettled(j *Job) {
	if f.planted != nil {
		f.planted.multiNodeSettled(j)
	}
}

func (f faultHooks) snapshot(m *journalv1.SnapshotJob) *journalv1.SnapshotJob {
	if f.planted != nil {
		f.planted.snapshot(m)
	}
	return m
}

func (f faultHooks) multiNodeGrant(leases []*Lease) []*Lease {
	if f.planted != nil {
		return f.planted.multiNodeGrant(leases)
	}
	return leases
}

// rankFailed reports that the rank is not to count as failed.
func (f faultHooks) rankFailed(j *Job, l *Lease, r *record, i uint64) bool {
	return f.planted != nil && f.planted.rankFailed(j, l, r, i)
}

// plantedFault implements each Fault.
type plantedFault struct {
	fault Fault
	state *State
}

func (f *plantedFault) hello(h *heldLease) {
	if f.fault == FaultAdoptedTwice {
		h.unfinished.Subtract(h.running)
	}
}

func (f *plantedFault) grant(l *Lease) {
	if f.fault == FaultDeviceTwice && len(l.devices) > 0 {
		l.need.Share, l.need.DeviceMemory = 0, 0
	}
}

func (f *plantedFault) snapshot(m *journalv1.SnapshotJob) {
	if f.fault == FaultForgetFence {
		m.Fence = 0
	}
}

func (f *plantedFault) repeatedResult(j *Job, l *Lease, w *Worker, i uint64, e attemptEnd) {
	if f.fault == FaultDoubleRecord && i < j.Size {
		f.state.results.finishAttempt(j, l, w, i, &e)
	}
}

func (f *plantedFault) multiNodeGrant(leases []*Lease) []*Lease {
	if f.fault == FaultPartialMultiNode && len(leases) > 1 {
		return leases[1:]
	}
	return leases
}

func (f *plantedFault) rankFailed(j *Job, l *Lease, r *record, i uint64) bool {
	if f.fault != FaultSingleRank || !j.multiNode.Active() {
		return false
	}
	r.setPhase(phaseWaiting)
	l.remaining.Add(i)
	j.leased++
	f.state.step.emit(GrantEffect{Worker: l.Worker, Grant: &volleyv1.Grant{
		LeaseId: l.ID, Job: j.ID, Attempt: l.Attempt, Parallel: uint32(l.Parallel), Runs: []uint64{i, 1}, Gang: &volleyv1.Gang{Nodes: j.multiNode.Nodes, Numbers: l.Numbers},
	}})
	return true
}

func (f *plantedFault) multiNodeSettled(j *Job) {
	if f.fault != FaultMultiNodeBeside || j.multiNode.Phase != MultiNodeEnding {
		return
	}
	for id := range j.leases.all() {
		l := f.state.leases.byID[id]
		l.remaining.Reset()
		l.running.Reset()
	}
	j.leased, j.running = 0, 0
	c := j.leases.clone()
	for id := range c.all() {
		f.state.leases.changed(j, f.state.leases.byID[id])
	}
}

func (f *plantedFault) staleReport(j *Job, w *Worker, lr *volleyv1.LeaseReport) {
	switch f.fault {
	case FaultZombieSaves:
		l := &Lease{Attempt: math.MaxUint16, remaining: new(sharding.Set)}
		for r := range runsOf(lr.GetSaved()) {
			l.remaining.AddRange(r.First, r.Count)
		}
		recordCheckpoints(j, l, lr, f.state.step.now)
	case FaultUnfenced: // of indexes that wait to run again
		l := &Lease{ID: lr.GetLeaseId(), Job: j.ID, Worker: w.Num, Attempt: 1, remaining: new(sharding.Set), running: new(sharding.Set), returnRequested: new(sharding.Set)}
		for r := range runsOf(lr.GetFinished()) {
			l.remaining.AddRange(r.First, r.Count)
		}
		l.remaining.Intersect(j.ready)
		j.ready.Subtract(l.remaining)
		j.leased += l.remaining.Len()
		f.state.results.recordResults(j, l, w, lr)
		f.state.lifecycle.jobChanged(j)
	default:
	}
}
