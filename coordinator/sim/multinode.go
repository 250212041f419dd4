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

// multiNodeOracle checks the promises about multi-node jobs.
type multiNodeOracle struct {
	s *sim
	// prepared has the leases that were ever ready.
	prepared map[uint64]bool
	// jobs and holds are by job.
	jobs  map[uint64]*multiNodeLog
	holds map[uint64]multiNodeHold
}

// holdSlack allows for an election, returning workers and a tick between the
// end of a hold and its release.
const holdSlack = 30 * second

// checkHolds checks, after the faults have stopped, that no job holds workers
// beyond its hold time.
func (o *multiNodeOracle) checkHolds() {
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
			o.s.failf("job %d holds its workers for %d ms without starting, but may only for %d", job, took/millisecond, limit/millisecond)
		}
	}
}

// multiNodeHold is an attempt that holds workers, and since when it was seen
// to.
type multiNodeHold struct {
	attempt uint32
	since   int64
}

// multiNodeLog is what has happened to a multi-node job.
type multiNodeLog struct {
	attempt, nodes uint32
	// given are the granted nodes of the attempt, leases their leases.
	given  map[uint32]bool
	leases []uint64
	execs  []*exec
}

// noteGrant records a grant that is sent for a multi-node job.
func (o *multiNodeOracle) noteGrant(g *volleyv1.Grant) {
	l := o.jobs[g.GetJob()]
	if l == nil || l.attempt != g.GetAttempt() {
		l = &multiNodeLog{attempt: g.GetAttempt(), nodes: g.GetGang().GetNodes(), given: map[uint32]bool{}, execs: l.past()}
		o.jobs[g.GetJob()] = l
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

// checkRankStart checks that the whole attempt was granted and ready, and that
// no rank of an earlier attempt runs whose result could still count.
func (o *multiNodeOracle) checkRankStart(e *exec) {
	s, l := o.s, o.jobs[e.job]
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
		if p.attempt != e.attempt && p.running && s.leaderLease && !p.aborted && p.w.voidedAt < p.at && p.lease > p.w.voidedLease {
			s.failf("rank %d of job %d starts in attempt %d on worker %s, and rank %d of attempt %d runs on worker %s, which was not lost",
				e.index, e.job, e.attempt, e.w.node, p.index, p.attempt, p.w.node)
		}
	}
	if e.attempt < l.attempt {
		return // its worker does not know yet that it was declared lost
	}
	l.execs = append(l.execs, e)
}

// checkSucceeded checks that in a succeeded multi-node job, all ranks that
// decide the outcome succeeded in the last attempt.
func (o *multiNodeOracle) checkSucceeded(st *state.State, j *state.Job) error {
	g, m := j.MultiNode(), j.Spec.GetMultiNode()
	if g == nil || g.Phase != state.MultiNodeSucceeded || j.Counts().GetSkipped() > 0 {
		return nil
	}
	for i := range uint64(g.Nodes) * g.RanksPerNode() {
		if isHostOnly(j.Spec, i) || m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN && sharding.RankNode(m, i) != m.GetMainNode() {
			continue
		}
		attempts := st.Task(j, i).GetAttempts()
		if len(attempts) == 0 {
			return fmt.Errorf("it has succeeded, and rank %d has not run", i)
		}
		last := attempts[len(attempts)-1]
		if id := uint32(last.GetPeakMemoryBytes() >> 10); last.GetAttempt() != g.Attempt || id == 0 || !o.s.oracle.execs[id-1].succeeded {
			return fmt.Errorf("it has succeeded in attempt %d, and rank %d has not (execution %d of attempt %d)", g.Attempt, i, id, last.GetAttempt())
		}
	}
	return nil
}

// isHostOnly reports whether a rank runs no command and ends only when it is
// stopped.
func isHostOnly(spec *volleyv1.JobSpec, rank uint64) bool {
	m := spec.GetMultiNode()
	return m != nil && sharding.GroupOf(m, sharding.RankNode(m, rank)).GetHostOnly()
}
