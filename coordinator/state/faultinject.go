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
func Plant(s *State, f Fault) { s.faultinject = faults(f) }

// faultinjector does something wrong where the state calls it. It is nil but in the
// simulator: the linker leaves all of faults out of other programs.
type faultinjector interface {
	hello(h *heldLease)
	grant(l *Lease)
	snapshot(m *journalv1.SnapshotJob)
	staleReport(s *State, j *Job, w *Worker, lr *volleyv1.LeaseReport)
	repeatedResult(s *State, j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd)
	multiNodeGrant(leases []*Lease) []*Lease
	rankFailed(s *State, j *Job, l *Lease, r *record, i uint64) bool
	multiNodeSettled(s *State, j *Job)
}

func (s *State) faultinjectHello(h *heldLease) {
	if s.faultinject != nil {
		s.faultinject.hello(h)
	}
}

func (s *State) faultinjectGrant(l *Lease) {
	if s.faultinject != nil {
		s.faultinject.grant(l)
	}
}

func (f *Frozen) faultinjectSnapshot(m *journalv1.SnapshotJob) *journalv1.SnapshotJob {
	if f.faultinject != nil {
		f.faultinject.snapshot(m)
	}
	return m
}

func (s *State) faultinjectStaleReport(j *Job, w *Worker, lr *volleyv1.LeaseReport) {
	if s.faultinject != nil {
		s.faultinject.staleReport(s, j, w, lr)
	}
}

func (s *State) faultinjectRepeatedResult(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	if s.faultinject != nil {
		s.faultinject.repeatedResult(s, j, l, w, i, e)
	}
}

func (s *State) faultinjectMultiNodeGrant(leases []*Lease) []*Lease {
	if s.faultinject != nil {
		return s.faultinject.multiNodeGrant(leases)
	}
	return leases
}

// faultinjectRankFailed says that the rank does not count as failed.
func (s *State) faultinjectRankFailed(j *Job, l *Lease, r *record, i uint64) bool {
	return s.faultinject != nil && s.faultinject.rankFailed(s, j, l, r, i)
}

func (s *State) faultinjectMultiNodeSettled(j *Job) {
	if s.faultinject != nil {
		s.faultinject.multiNodeSettled(s, j)
	}
}

// faults is a Fault at the places where it is made.
type faults Fault

func (f faults) hello(h *heldLease) {
	if Fault(f) == FaultAdoptedTwice {
		h.unfinished.Subtract(h.running)
	}
}

func (f faults) grant(l *Lease) {
	if Fault(f) == FaultDeviceTwice && len(l.devices) > 0 {
		l.need.Share, l.need.DeviceMemory = 0, 0
	}
}

func (f faults) snapshot(m *journalv1.SnapshotJob) {
	if Fault(f) == FaultForgetFence {
		m.Fence = 0
	}
}

func (f faults) repeatedResult(s *State, j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	if Fault(f) == FaultDoubleRecord && i < j.Size {
		s.finishAttempt(j, l, w, i, e)
	}
}

func (f faults) multiNodeGrant(leases []*Lease) []*Lease {
	if Fault(f) == FaultPartialMultiNode && len(leases) > 1 {
		return leases[1:]
	}
	return leases
}

func (f faults) rankFailed(s *State, j *Job, l *Lease, r *record, i uint64) bool {
	if Fault(f) != FaultSingleRank || !j.multiNode.Active() {
		return false
	}
	r.setPhase(phaseWaiting)
	l.remaining.Add(i)
	j.leased++
	s.emit(GrantEffect{Worker: l.Worker, Grant: &volleyv1.Grant{
		LeaseId: l.ID, Job: j.ID, Attempt: l.Attempt, Parallel: uint32(l.Parallel), Runs: []uint64{i, 1}, Gang: &volleyv1.Gang{Nodes: j.multiNode.Nodes, Numbers: l.Numbers},
	}})
	return true
}

func (f faults) multiNodeSettled(s *State, j *Job) {
	if Fault(f) != FaultMultiNodeBeside || j.multiNode.Phase != MultiNodeEnding {
		return
	}
	for id := range j.leases.all() {
		l := s.leases[id]
		l.remaining.Reset()
		l.running.Reset()
	}
	j.leased, j.running = 0, 0
	c := j.leases.clone()
	for id := range c.all() {
		s.leaseChanged(j, s.leases[id])
	}
}

func (f faults) staleReport(s *State, j *Job, w *Worker, lr *volleyv1.LeaseReport) {
	switch Fault(f) {
	case FaultZombieSaves:
		l := &Lease{Attempt: math.MaxUint16, remaining: new(sharding.Set)}
		for r := range runsOf(lr.GetSaved()) {
			l.remaining.AddRange(r.First, r.Count)
		}
		s.recordCheckpoints(j, l, lr)
	case FaultUnfenced: // of indexes that wait to run again
		l := &Lease{ID: lr.GetLeaseId(), Job: j.ID, Worker: w.Num, Attempt: 1, remaining: new(sharding.Set), running: new(sharding.Set), asked: new(sharding.Set)}
		for r := range runsOf(lr.GetFinished()) {
			l.remaining.AddRange(r.First, r.Count)
		}
		l.remaining.Intersect(j.ready)
		j.ready.Subtract(l.remaining)
		j.leased += l.remaining.Len()
		s.recordResults(j, l, w, lr)
		s.jobChanged(j)
	default:
	}
}
