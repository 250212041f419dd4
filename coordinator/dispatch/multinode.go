// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"crypto/rand"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNode tracks the start of one attempt of a multi-node job. It is kept
// after the start for workers that reconnect without having received it. It is
// in memory only: every worker tells a new leader what it holds and has
// started.
type multiNode struct {
	job     uint64
	attempt uint32
	nodes   uint32
	main    uint32
	members []*member
	// start is the start message without a lease ID; nil until it is sent.
	start *volleyv1.GangStart
}

// member is one lease of a multi-node job.
type member struct {
	lease   uint64
	worker  uint32
	numbers []uint32
	// session reported the lease as ready. That counts only while it is the
	// worker's current session.
	session *session
	port    uint32
	started *volleyv1.GangStart // the start that the worker reports; nil if it has none
	// startSentTo is the session in which the start was sent.
	startSentTo *session
}

// ready reports whether the worker's current session has reported the lease as
// ready.
func (m *member) ready(sessions map[uint32]*session) bool {
	return m.session != nil && sessions[m.worker] == m.session
}

// secretBytes is the length of a multi-node job's secret.
const secretBytes = 32

// multiNodeJobs is the table of multi-node jobs. Guarded by Dispatcher.mu.
type multiNodeJobs struct {
	byJob   map[uint64]*multiNode
	byLease map[uint64]*multiNode
}

func newMultiNodeJobs() multiNodeJobs {
	return multiNodeJobs{byJob: map[uint64]*multiNode{}, byLease: map[uint64]*multiNode{}}
}

func (t *multiNodeJobs) add(g *multiNode) {
	t.drop(g.job)
	t.byJob[g.job] = g
	for _, m := range g.members {
		t.byLease[m.lease] = g
	}
}

// drop forgets a job, so that it will not be started.
func (t *multiNodeJobs) drop(job uint64) {
	if g := t.byJob[job]; g != nil {
		delete(t.byJob, job)
		for _, m := range g.members {
			delete(t.byLease, m.lease)
		}
	}
}

// addGrant records a lease of a multi-node job. The first lease of a new
// attempt drops those of the previous one.
func (t *multiNodeJobs) addGrant(st *state.State, e state.GrantEffect) {
	id, job, attempt := e.Grant.GetLeaseId(), e.Grant.GetJob(), e.Grant.GetAttempt()
	if t.byLease[id] != nil {
		return
	}
	g := t.byJob[job]
	if g == nil || g.attempt != attempt {
		t.drop(job)
		g = &multiNode{job: job, attempt: attempt, nodes: e.Grant.GetGang().GetNodes()}
		if j := st.Job(job); j != nil {
			g.main = j.Spec.GetMultiNode().GetMainNode()
		}
		t.byJob[job] = g
	}
	g.members = append(g.members, &member{lease: id, worker: e.Worker, numbers: e.Grant.GetGang().GetNumbers()})
	t.byLease[id] = g
}

// dropWorker forgets the jobs that have a lease on a lost worker.
func (t *multiNodeJobs) dropWorker(worker uint32) {
	for job, g := range t.byJob {
		if slices.ContainsFunc(g.members, func(m *member) bool { return m.worker == worker }) {
			t.drop(job)
		}
	}
}

// startIfReady sends the start, once all leases of a job are ready, to each
// member that has not received it. Called under mu.
func (g *multiNode) startIfReady(sessions map[uint32]*session) {
	for _, m := range g.members {
		if !m.ready(sessions) {
			return
		}
	}
	if g.start == nil {
		if g.start = g.newStart(); g.start == nil {
			return
		}
	}
	for _, m := range g.members {
		if m.started != nil || m.startSentTo == m.session {
			continue
		}
		m.startSentTo = m.session
		start := &volleyv1.GangStart{
			LeaseId: m.lease, Nodes: g.start.GetNodes(), MasterAddr: g.start.GetMasterAddr(), MasterPort: g.start.GetMasterPort(), Secret: g.start.GetSecret(),
		}
		m.session.queue(func(r *volleyv1.ConnectResponse) { r.GangStarts = append(r.GangStarts, start) })
	}
}

// newStart builds the start message. It returns nil if a node has ended before
// another has started; the job's hold then expires.
func (g *multiNode) newStart() *volleyv1.GangStart {
	start := &volleyv1.GangStart{Nodes: make([]*volleyv1.GangNode, g.nodes)}
	for _, m := range g.members {
		addr := m.session.addr()
		for _, n := range m.numbers {
			if n >= g.nodes {
				return nil
			}
			start.Nodes[n] = &volleyv1.GangNode{
				Worker: m.session.hello.GetName(), Addr: addr, PeerAddr: m.session.hello.GetPeerAddr(), LeaseId: m.lease,
			}
			if n == g.main {
				start.MasterAddr, start.MasterPort = addr, m.port
			}
		}
	}
	if slices.Contains(start.Nodes, nil) || start.GetMasterAddr() == "" {
		return nil
	}
	for _, m := range g.members {
		if m.started != nil {
			// The previous leader has started some ranks: keep its address and
			// secret.
			start.MasterAddr, start.MasterPort, start.Secret = m.started.GetMasterAddr(), m.started.GetMasterPort(), m.started.GetSecret()
			return start
		}
	}
	start.Secret = make([]byte, secretBytes)
	_, _ = rand.Read(start.Secret) // it never fails
	return start
}

// multiNodeOf rebuilds the entry for a lease that an earlier leader granted. It
// returns nil if the attempt has ended.
func multiNodeOf(st *state.State, lease uint64) *multiNode {
	l := st.Lease(lease)
	if l == nil {
		return nil
	}
	j := st.Job(l.Job)
	if j == nil || j.MultiNode() == nil || !j.MultiNode().Active() {
		return nil
	}
	g := &multiNode{job: j.ID, attempt: j.MultiNode().Attempt, nodes: j.MultiNode().Nodes, main: j.Spec.GetMultiNode().GetMainNode()}
	for _, id := range j.Leases() {
		if l := st.Lease(id); l != nil {
			g.members = append(g.members, &member{lease: id, worker: l.Worker, numbers: slices.Clone(l.Numbers)})
		}
	}
	return g
}
