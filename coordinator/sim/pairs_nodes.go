// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"maps"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// release is what workers and the dispatcher do.
func (p *pair) release(st *state.State, effects []state.Effect) {
	p.atomic(effects)
	for _, e := range effects {
		switch e := e.(type) {
		case state.GrantEffect:
			p.granted(st, e)
		case state.RevokeEffect:
			p.revoked(e.Revoke)
		default:
		}
	}
}

// atomic: an attempt is granted whole, in one batch.
func (p *pair) atomic(effects []state.Effect) {
	nodes := map[uint64]map[uint32]bool{}
	for _, e := range effects {
		g, ok := e.(state.GrantEffect)
		if !ok || g.Grant.Gang == nil {
			continue
		}
		of := nodes[g.Grant.GetJob()]
		if of == nil {
			of = map[uint32]bool{}
			nodes[g.Grant.GetJob()] = of
		}
		for _, n := range g.Grant.GetGang().GetNumbers() {
			of[n] = true
		}
	}
	for _, e := range effects {
		if g, ok := e.(state.GrantEffect); ok && g.Grant.Gang != nil && len(nodes[g.Grant.GetJob()]) != int(g.Grant.GetGang().GetNodes()) {
			p.failf("partial hold: job %d has %d of %d nodes", g.Grant.GetJob(), len(nodes[g.Grant.GetJob()]), g.Grant.GetGang().GetNodes())
		}
	}
}

func (p *pair) granted(st *state.State, e state.GrantEffect) {
	g := e.Grant
	w := st.Worker(e.Worker)
	node := p.nodes[slices.IndexFunc(p.nodes, func(n *pairNode) bool { return n.name == w.NodeID() })]
	j := p.jobs[g.GetJob()]
	set, _ := sharding.ParsePacked(g.GetRuns())
	l := p.leases[g.GetLeaseId()]
	if l == nil {
		l = &pairLease{id: g.GetLeaseId(), job: j, node: node, epoch: w.Epoch, attempt: g.GetAttempt(), multiNode: g.Gang != nil, waiting: set, running: map[uint64]int64{}}
		p.leases[l.id] = l
	} else {
		l.waiting.Union(set)
	}
	l.parallel = uint64(g.GetParallel())
	if l.multiNode {
		p.prepare(l, g)
		return
	}
	p.after(p.delay(), func() { p.fill(l) })
}

// prepare is a worker of a multi-node job getting ready, and the barrier.
func (p *pair) prepare(l *pairLease, g *volleyv1.Grant) {
	j := l.job
	if j.attempt != l.attempt {
		if j.attempt > 0 {
			p.stats.Restarts++
		}
		j.attempt, j.members, j.ready, j.since, j.begun = l.attempt, 0, 0, p.now, false
		for _, o := range p.leases {
			if o.job == j && o.attempt != l.attempt && !o.over {
				p.failf("two attempts: job %d has lease %d of attempt %d, and is granted attempt %d", j.id, o.id, o.attempt, l.attempt)
			}
		}
	}
	j.members += len(g.GetGang().GetNumbers())
	if p.o.Partial && j.members > len(g.GetGang().GetNumbers()) {
		delete(p.leases, l.id) // lost on the way, and nobody asks
		return
	}
	takes := int64(0)
	if p.o.Faults {
		takes = p.rng.Int64N(2000)
	}
	if j.unready > 0 {
		j.unready--
		return // never
	}
	attempt := l.attempt
	p.after(takes, func() {
		if l.over || j.attempt != attempt {
			return
		}
		p.core.MultiNodeReady(l.id)
		j.ready += len(g.GetGang().GetNumbers())
		if j.ready < int(g.GetGang().GetNodes()) {
			return
		}
		for _, o := range p.sorted() {
			if o.job == j && o.attempt == attempt {
				p.after(p.delay(), func() { p.fill(o) })
			}
		}
	})
}

// sorted lists the leases by number.
func (p *pair) sorted() []*pairLease {
	list := make([]*pairLease, 0, len(p.leases))
	for _, l := range p.leases {
		list = append(list, l)
	}
	slices.SortFunc(list, func(a, b *pairLease) int { return int(a.id) - int(b.id) })
	return list
}

// fill starts what may run under a lease.
func (p *pair) fill(l *pairLease) {
	if l.over {
		return
	}
	lr := &volleyv1.LeaseReport{LeaseId: l.id}
	for uint64(len(l.running)) < l.parallel && !l.waiting.Empty() {
		i, _ := l.waiting.Min()
		l.waiting.Remove(i)
		takes := l.job.takes
		if p.chance(l.job.fails) && l.multiNode {
			takes = p.rng.Int64N(takes)
			p.after(takes, func() { p.ended(l, i, 1) })
		} else {
			p.after(takes, func() { p.ended(l, i, 0) })
		}
		l.running[i] = p.now + l.job.estimate
		lr.Started = append(lr.Started, i, 1)
		p.capacity(l.node)
	}
	if len(lr.GetStarted()) > 0 {
		p.begun(l)
		p.report(l, lr)
	}
}

func (p *pair) begun(l *pairLease) {
	j := l.job
	p.trace("job %d starts under lease %d on %s (%d milli CPU each), estimate %d", j.id, l.id, l.node.name, j.cpu, j.estimate)
	if _, ok := p.stats.Starts[j.id]; !ok {
		p.stats.Starts[j.id] = p.now
		if p.onStart != nil {
			p.onStart(j)
		}
	}
	if !l.multiNode || j.begun {
		return
	}
	j.begun = true
	p.hold(j)
}

// hold notes for how long an attempt has held its workers.
func (p *pair) hold(j *pairJob) { p.stats.Held = max(p.stats.Held, p.now-j.since) }

func (p *pair) capacity(n *pairNode) {
	used := int64(0)
	for _, l := range p.leases {
		if l.node == n {
			used += int64(len(l.running)) * l.job.cpu
		}
	}
	if used > n.cap {
		p.failf("node %s runs %d milli CPU and has %d", n.name, used, n.cap)
	}
}

func (p *pair) ended(l *pairLease, i uint64, exit uint32) {
	if _, runs := l.running[i]; !runs || l.over {
		return
	}
	outcome := volleyv1.Outcome_OUTCOME_UNSPECIFIED
	if exit != 0 {
		outcome = volleyv1.Outcome_OUTCOME_FAILED
	}
	p.finished(l, i, outcome, exit)
	if !l.multiNode {
		p.fill(l)
	}
}

func (p *pair) finished(l *pairLease, i uint64, outcome volleyv1.Outcome, exit uint32) {
	j := l.job
	delete(l.running, i)
	p.trace("job %d: %d has ended on %s (%v)", j.id, i, l.node.name, outcome)
	p.stats.Used += j.cpu * j.takes // of the last attempt, as far as it is worth something
	p.over(l)
	p.report(l, &volleyv1.LeaseReport{
		LeaseId: l.id, Finished: []uint64{i, 1}, Outcome: []uint32{uint32(outcome)}, ExitCode: []uint32{exit},
		StartMs: []int64{pairStart + p.now - j.takes}, DurationUs: []uint64{uint64(j.takes) * 1000},
	})
	p.stats.Makespan = p.now
}

func (p *pair) over(l *pairLease) {
	if len(l.running) == 0 && l.waiting.Empty() {
		l.over = true
		delete(p.leases, l.id)
	}
}

func (p *pair) revoked(r *volleyv1.Revoke) {
	l := p.leases[r.GetLeaseId()]
	if l == nil || l.over {
		return
	}
	if l.multiNode && !l.job.begun && r.GetKill() {
		if p.hold(l.job); p.now-l.job.since >= 30_000 {
			p.stats.Releases++
		}
	}
	p.after(p.delay(), func() {
		if l.over {
			return
		}
		lr := &volleyv1.LeaseReport{LeaseId: l.id, Returned: l.waiting.AppendPacked(nil)}
		l.waiting.Reset()
		if r.GetKill() {
			for _, i := range slices.Sorted(maps.Keys(l.running)) {
				lr.Finished = append(lr.Finished, i, 1)
				lr.Outcome = append(lr.Outcome, uint32(volleyv1.Outcome_OUTCOME_KILLED))
				delete(l.running, i)
			}
		}
		p.over(l)
		p.report(l, lr)
	})
}

// report sends news of a lease, after those before.
func (p *pair) report(l *pairLease, lr *volleyv1.LeaseReport) {
	n, epoch := l.node, l.epoch
	n.seq++
	seq := n.seq
	send := func() {
		w := p.core.State().WorkerByNode(n.name)
		if !n.up || n.epoch != epoch {
			return
		}
		p.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: n.name, Epoch: epoch, Session: w.Session, Report: &volleyv1.Report{Seq: seq, Leases: []*volleyv1.LeaseReport{lr}},
		}}})
	}
	p.after(0, send)
}
