// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Multi-node jobs: a worker that holds a part of one prepares it and says so, after
// every Hello again; the coordinator sends the start when all parts are ready or
// run already. Starts may come twice.

// prepareMultiNode gets the ranks of a lease ready.
func (w *worker) prepareMultiNode(l *lease) {
	w.later(w.s.between(0, 300*millisecond), func() {
		if w.lease(l.id) != l {
			return
		}
		l.ready = true
		w.s.oracle.prepared[l.id] = true
		w.sayReady(l)
	})
}

func (w *worker) sayReady(l *lease) {
	if l.multiNode && l.ready && w.session != nil && w.welcome {
		w.session.up(&volleyv1.ConnectRequest{GangReady: []*volleyv1.GangReady{{LeaseId: l.id, Port: 1}}})
	}
}

// startMultiNode is the word that all are ready.
func (w *worker) startMultiNode(g *volleyv1.GangStart) {
	if l := w.lease(g.GetLeaseId()); l != nil && l.multiNode && !l.start {
		w.s.note("worker %s may start lease %d", w.node, l.id)
		l.start = true
	}
}

// multiNodeReady is the barrier.
func (c *coord) multiNodeReady(x *session, lease uint64) {
	c.core.MultiNodeReady(lease)
	c.ready[lease] = x
	st := c.core.State()
	l := st.Lease(lease)
	if l == nil || len(l.Numbers) == 0 {
		return // over: the worker hears it, or has heard it
	}
	j := st.Job(l.Job)
	if !j.MultiNode().Active() {
		return
	}
	for _, id := range j.Leases() {
		o := st.Lease(id)
		if x := c.ready[id]; o.Running() == 0 && (x == nil || c.sessions[o.Worker] != x) && c.s.opts.Bug != BugStartEarly {
			return
		}
	}
	for _, id := range j.Leases() {
		if x := c.sessions[st.Lease(id).Worker]; x != nil {
			x.down(func(m *volleyv1.ConnectResponse) {
				m.GangStarts = append(m.GangStarts, &volleyv1.GangStart{LeaseId: id})
			})
		}
	}
}

// holdSlack is for what comes between a hold and its release when the faults have
// stopped: an election, workers that come back, and a tick.
const holdSlack = 30 * second

// heldTooLong: nobody holds workers for longer than he may, whoever leads.
func (o *oracle) heldTooLong() {
	if !o.s.calm {
		return
	}
	st := o.s.truth.replica
	held := st.HeldMultiNodeJobs()
	for job := range o.holds {
		if !slices.Contains(held, job) {
			delete(o.holds, job)
		}
	}
	for _, job := range held {
		j := st.Job(job)
		h := o.holds[job]
		if h.attempt != j.MultiNode().Attempt {
			h = multiNodeHold{attempt: j.MultiNode().Attempt, since: o.s.now}
			o.holds[job] = h
		}
		limit := engine.DefaultMultiNodeHold.Microseconds()
		if ms := j.Spec.GetMultiNode().GetHoldMs(); ms > 0 {
			limit = ms * millisecond
		}
		if took := o.s.now - h.since; took > limit+holdSlack {
			o.s.failf("job %d holds its workers for %d ms and has not started, and may for %d", job, took/millisecond, limit/millisecond)
		}
	}
}

// multiNodeHold is an attempt that is held, since when as far as this counts.
type multiNodeHold struct {
	attempt uint32
	since   int64
}

// multiNodeLog is what has happened to a multi-node job.
type multiNodeLog struct {
	attempt, nodes uint32
	// given are the nodes of the attempt that were granted, leases under which.
	given  map[uint32]bool
	leases []uint64
	execs  []*exec
}

// multiNodeGranted is a part of an attempt on its way to a worker.
func (o *oracle) multiNodeGranted(g *volleyv1.Grant) {
	l := o.multiNodeJobs[g.GetJob()]
	if l == nil || l.attempt != g.GetAttempt() {
		l = &multiNodeLog{attempt: g.GetAttempt(), nodes: g.GetGang().GetNodes(), given: map[uint32]bool{}, execs: l.past()}
		o.multiNodeJobs[g.GetJob()] = l
	}
	for _, n := range g.GetGang().GetNumbers() {
		l.given[n] = true
	}
	l.leases = append(l.leases, g.GetLeaseId())
}

func (l *multiNodeLog) past() []*exec {
	if l == nil {
		return nil
	}
	return l.execs
}

// rankStarted: ranks start when all of their attempt was granted and was ready, and
// when nothing of an attempt before runs any more that could still count.
func (o *oracle) rankStarted(e *exec) {
	s, l := o.s, o.multiNodeJobs[e.job]
	if l == nil {
		s.failf("rank %d of job %d starts, and its attempt was never granted", e.index, e.job)
		return
	}
	s.stats.Ranks++
	if e.attempt == l.attempt {
		if len(l.given) != int(l.nodes) {
			s.failf("rank %d of job %d starts in attempt %d, of which %d of %d nodes were granted", e.index, e.job, e.attempt, len(l.given), l.nodes)
		}
		for _, id := range l.leases {
			if !o.prepared[id] {
				s.failf("rank %d of job %d starts in attempt %d, and lease %d of it was never ready", e.index, e.job, e.attempt, id)
			}
		}
	}
	for _, p := range l.execs {
		if p.attempt != e.attempt && p.running && s.lease && !p.over && p.w.forsaken < p.at && p.lease > p.w.forsakenLease {
			s.failf("rank %d of job %d starts in attempt %d on worker %s, and rank %d of attempt %d runs on worker %s, which was not lost",
				e.index, e.job, e.attempt, e.w.node, p.index, p.attempt, p.w.node)
		}
	}
	if e.attempt < l.attempt {
		return // on a worker that does not know yet that it was given up
	}
	l.execs = append(l.execs, e)
}

// multiNodeSucceeded: a multi-node job that has succeeded has done so with all ranks that
// decide about it, in its last attempt.
func (o *oracle) multiNodeSucceeded(st *state.State, j *state.Job) error {
	g, m := j.MultiNode(), j.Spec.GetMultiNode()
	if g == nil || g.Phase != state.MultiNodeSucceeded || j.Counts().GetSkipped() > 0 {
		return nil
	}
	for i := range uint64(g.Nodes) * g.RanksPerNode() {
		if holder(j.Spec, i) || m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN && sharding.RankNode(m, i) != m.GetMainNode() {
			continue
		}
		attempts := st.Task(j, i).GetAttempts()
		if len(attempts) == 0 {
			return fmt.Errorf("it has succeeded, and rank %d has not run", i)
		}
		last := attempts[len(attempts)-1]
		if id := uint32(last.GetPeakMemoryBytes() >> 10); last.GetAttempt() != g.Attempt || id == 0 || !o.execs[id-1].succeeded {
			return fmt.Errorf("it has succeeded in attempt %d, and rank %d has not (execution %d of attempt %d)", g.Attempt, i, id, last.GetAttempt())
		}
	}
	return nil
}

// multiNodeSpec makes a job one of many nodes, of which each fits on every worker.
func (c *client) multiNodeSpec(spec *volleyv1.JobSpec) uint64 {
	s := c.s
	m := &volleyv1.MultiNode{
		Nodes: uint32(1 + s.rng.IntN(len(s.workers))), RanksPerNode: uint32(1 + s.rng.IntN(2)),
		ShareWorkers: s.chance(0.3), HoldMs: int64(pick(s, 0, 1000, 5000)),
	}
	if m.GetNodes() > 1 && s.chance(0.3) {
		m.MinNodes = 1
	}
	if s.chance(0.3) {
		m.End = volleyv1.GangEnd_GANG_END_MAIN
		m.MainNode = uint32(s.rng.IntN(int(max(m.GetMinNodes(), 1))))
	}
	if m.GetNodes() > 1 && m.GetMinNodes() == 0 && m.GetMainNode() == 0 && s.chance(0.2) {
		m.Groups = []*volleyv1.NodeGroup{{First: 1, Count: m.GetNodes() - 1, HostOnly: true}}
	}
	spec.MultiNode, spec.Concurrency = m, 0
	spec.Resources.CpuMilli = int64(pick(s, 250, 500))
	return sharding.Ranks(m)
}

// holder says that a rank runs nothing of itself and ends when it is told to.
func holder(spec *volleyv1.JobSpec, rank uint64) bool {
	m := spec.GetMultiNode()
	return m != nil && sharding.GroupOf(m, sharding.RankNode(m, rank)).GetHostOnly()
}

// multiNodeEnded is what people may count on of a multi-node job that has ended.
func multiNodeEnded(j *state.Job) (succeeded, failed uint64) {
	switch j.MultiNode().Phase {
	case state.MultiNodeSucceeded:
		return j.Size, 0
	case state.MultiNodeFailed:
		return 0, j.Size
	default:
		return 0, 0
	}
}
