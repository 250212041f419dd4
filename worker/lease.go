// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
)

// resources is an amount of what a node has; gpu in thousandths, and of devices of
// which nothing is known: others are counted each for itself, see devices.
type resources struct{ cpu, memory, gpu int64 }

// defaultCPU is what a task takes whose spec says nothing.
const defaultCPU = 1000

func need(r *volleyv1.Resources) resources {
	n := resources{r.GetCpuMilli(), r.GetMemoryBytes(), r.GetGpu() * whole}
	if n.cpu == 0 {
		n.cpu = defaultCPU
	}
	return n
}

func (r resources) fits(n resources) bool {
	return n.cpu <= r.cpu && n.memory <= r.memory && n.gpu <= r.gpu
}

func (r *resources) take(n resources) { r.cpu -= n.cpu; r.memory -= n.memory; r.gpu -= n.gpu }
func (r *resources) give(n resources) { r.cpu += n.cpu; r.memory += n.memory; r.gpu += n.gpu }

// reserve takes what is there of n.
func (r *resources) reserve(n resources) {
	r.cpu = max(0, r.cpu-n.cpu)
	r.memory = max(0, r.memory-n.memory)
	r.gpu = max(0, r.gpu-n.gpu)
}

// lease is what the agent keeps with a lease of the core.
type lease struct {
	*core.Lease[*lease]
	job     *job // nil: only results that an earlier process left in the spool
	need    resources
	devices devices.Assignment
	// knownCheckpoints has the number of the checkpoint, by index, with which a task has to
	// begin; nil: there are none.
	knownCheckpoints map[uint64]uint64
	multiNode        *multiNode   // nil: its tasks start one by one
	permitQueue      *permitQueue // nil: nobody waits for a permit
	usage            leaseUse
}

func newLease(l *core.Lease[*lease]) *lease { return &lease{Lease: l} }

func (l *lease) setJob(j *job) {
	l.job, l.need, l.HasMetric = j, need(j.spec.GetResources()), j.metric
}

// needOf is what the task of an index takes.
func (l *lease) needOf(index uint64) resources {
	if l.multiNode == nil {
		return l.need
	}
	return l.needs(l.rankResources(index))
}

// rankResources are those of one rank.
func (l *lease) rankResources(rank uint64) *volleyv1.Resources {
	return sharding.RankResources(l.job.spec, l.multiNode.NodeOf(rank))
}

// nextNeed is what the next task of a lease takes.
func (l *lease) nextNeed() resources {
	if l.multiNode == nil {
		return l.need
	}
	if first, _, ok := l.Next(); ok {
		return l.needOf(first)
	}
	return l.need
}

// atOnce is what the node must have for anything of the lease to start.
func (l *lease) atOnce() resources {
	if l.multiNode == nil {
		return l.need
	}
	var sum resources
	for position := range l.multiNode.RanksHere() {
		sum.give(l.needOf(l.multiNode.RankAt(position)))
	}
	return sum
}

// findLease returns the lease with a number; nil: it is not held. Called under mu.
func (a *Agent) findLease(id uint64) *lease {
	if l := a.core.Lease(id); l != nil {
		return l.Data
	}
	return nil
}

// allLeases yields the leases that are held. Called under mu.
func (a *Agent) allLeases(yield func(*lease) bool) {
	for _, l := range a.core.Leases() {
		if !yield(l.Data) {
			return
		}
	}
}

// grant adds indexes to a lease, and hands them back if this node cannot run them.
func (a *Agent) grant(g *volleyv1.Grant) {
	held, added, err := a.core.Grant(g)
	if err != nil {
		a.log.Error("ignored a malformed grant", "lease", g.GetLeaseId(), "job", g.GetJob(), "attempt", g.GetAttempt(), "error", err)
	}
	if held == nil {
		return
	}
	l := held.Data
	if err := a.acceptGrant(l, g); err != nil || a.stopping {
		if err != nil {
			a.log.Error("granted tasks that cannot run here; handed back", "lease", l.ID(), "job", g.GetJob(), "error", err)
		}
		a.handBack(l, added)
		a.endMultiNode(l)
		return
	}
	if !added.Empty() {
		a.prepareAgain(l.job)
	}
}

// acceptGrant notes the job, ranks, checkpoints and devices of a grant. An error says why its
// tasks cannot run here.
func (a *Agent) acceptGrant(l *lease, g *volleyv1.Grant) error {
	if l.job == nil {
		j := a.jobs[g.GetJob()]
		if j == nil {
			return errors.New("the job was never described")
		}
		l.setJob(j)
	}
	if g.GetGang() != nil && l.multiNode == nil {
		a.setMultiNode(l, newMultiNode(l, g))
	}
	a.noteKnownCheckpoints(l, g)
	if err := a.grantDevices(l, g); err != nil {
		return err
	}
	if !a.total.fits(l.atOnce()) {
		return errors.New("a task needs more than this node has")
	}
	return nil
}

// revoke takes indexes away, and stops their tasks if it says so. Those keep their share of the
// node until they have ended.
func (a *Agent) revoke(r *volleyv1.Revoke) {
	revoked, err := a.core.Revoke(r)
	if err != nil {
		a.log.Error("ignored a malformed revoke", "error", err)
	}
	if revoked.Lease == nil {
		return
	}
	l := revoked.Lease.Data
	l.closeUnneededPermitQueue()
	for _, s := range a.slots {
		switch {
		case s.lease != l || !revoked.Covers(&s.held):
		case r.GetDrop():
			// Without its grace: others have the work, and the two must not run
			// beside each other for longer than need be.
			a.stopSlot(s, core.Killed, "lease is no longer current")
			s.task.kill("lease is no longer current")
		case !a.returnWaitingRanks(s, "revoked by the coordinator") && r.GetKill():
			a.stopSlot(s, core.Killed, "revoked by the coordinator")
		}
	}
	a.endMultiNode(l)
}

// handBack reports the unstarted indexes of l (those in set; nil: all) as returned.
func (a *Agent) handBack(l *lease, set *sharding.Set) {
	a.core.HandBack(l.Lease, set)
	l.closeUnneededPermitQueue()
}
