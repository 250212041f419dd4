// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/peer"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNode is an attempt of a multi-node job until it has started, and after that
// for workers that come back without having heard of it. It is in memory only: a
// new leader hears from every worker what it holds and has started.
type multiNode struct {
	job     uint64
	attempt uint32
	nodes   uint32
	main    uint32
	members []*member
	// start is what was sent, without the lease; nil: nothing yet.
	start *volleyv1.GangStart
}

// member is one lease of a multi-node job.
type member struct {
	lease   uint64
	worker  uint32
	numbers []uint32
	// session that has said that it is ready. It counts while it is the worker's.
	session *session
	port    uint32
	started *volleyv1.GangStart // as its worker has it; nil: it has not started
	// told is the session that the start was sent in.
	told *session
}

// secretBytes is how long the secret of a multi-node job is.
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

// drop forgets the multi-node job of a job: it starts no more.
func (t *multiNodeJobs) drop(job uint64) {
	if g := t.byJob[job]; g != nil {
		delete(t.byJob, job)
		for _, m := range g.members {
			delete(t.byLease, m.lease)
		}
	}
}

// granted notes a lease of a multi-node job. Those of an earlier attempt go with the first of
// another one. Called under mu.
func (t *multiNodeJobs) granted(st *state.State, e state.GrantEffect) {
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

// lost forgets the multi-node jobs that a worker was of: they end. Called under mu.
func (t *multiNodeJobs) lost(worker uint32) {
	for job, g := range t.byJob {
		if slices.ContainsFunc(g.members, func(m *member) bool { return m.worker == worker }) {
			t.drop(job)
		}
	}
}

// handleMultiNodeReady takes what a worker says of its leases of multi-node jobs.
func (s *session) handleMultiNodeReady(ctx context.Context, list []*volleyv1.GangReady) error {
	for _, r := range list {
		// So that it is not blamed when the multi-node job does not start in time.
		if err := s.d.engine.MultiNodeReady(ctx, r.GetLeaseId()); err != nil {
			return s.d.unavailable(err)
		}
	}
	var unknown []uint64
	s.d.mu.Lock()
	for _, r := range list {
		if s.d.multiNodeJobs.byLease[r.GetLeaseId()] == nil {
			unknown = append(unknown, r.GetLeaseId())
		}
	}
	s.d.mu.Unlock()
	var found []*multiNode
	if len(unknown) > 0 {
		// Granted by an earlier leader.
		err := s.d.engine.View(ctx, func(st *state.State) {
			for _, id := range unknown {
				if g := multiNodeOf(st, id); g != nil {
					found = append(found, g)
				}
			}
		})
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.d.sessions[s.worker] != s {
		return nil // replaced: the next session says it again
	}
	for _, g := range found {
		// Another session may have found it too, or its next attempt been granted.
		if t := &s.d.multiNodeJobs; t.byJob[g.job] == nil || t.byJob[g.job].attempt < g.attempt {
			t.add(g)
		}
	}
	for _, r := range list {
		g := s.d.multiNodeJobs.byLease[r.GetLeaseId()]
		if g == nil {
			continue // over: it hears, or has heard, that its lease is
		}
		for _, m := range g.members {
			if m.lease == r.GetLeaseId() && m.worker == s.worker {
				m.session, m.port, m.started = s, r.GetPort(), r.GetStarted()
			}
		}
		s.d.startMultiNode(g)
	}
	return nil
}

// startMultiNode starts a multi-node job all of whose leases are ready, and those of it that are
// ready again and have not heard of it. Called under mu.
func (d *Dispatcher) startMultiNode(g *multiNode) {
	for _, m := range g.members {
		if m.session == nil || d.sessions[m.worker] != m.session {
			return
		}
	}
	if g.start == nil {
		if g.start = g.begin(); g.start == nil {
			return
		}
	}
	for _, m := range g.members {
		if m.started != nil || m.told == m.session {
			continue
		}
		m.told = m.session
		start := &volleyv1.GangStart{
			LeaseId: m.lease, Nodes: g.start.GetNodes(), MasterAddr: g.start.GetMasterAddr(), MasterPort: g.start.GetMasterPort(), Secret: g.start.GetSecret(),
		}
		m.session.queue(func(r *volleyv1.ConnectResponse) { r.GangStarts = append(r.GangStarts, start) })
	}
}

// begin makes the start of a multi-node job; nil: it cannot be, as one of its nodes has
// ended before another one has started. Then its hold runs out.
func (g *multiNode) begin() *volleyv1.GangStart {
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
			// The leader before this one has started a part of it.
			start.MasterAddr, start.MasterPort, start.Secret = m.started.GetMasterAddr(), m.started.GetMasterPort(), m.started.GetSecret()
			return start
		}
	}
	start.Secret = make([]byte, secretBytes)
	_, _ = rand.Read(start.Secret) // it never fails
	return start
}

// NotReady are the workers that a multi-node job waits for at its start; none when it has
// started, or is not known here.
func (d *Dispatcher) NotReady(job uint64) []uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.multiNodeJobs.byJob[job]
	if g == nil || g.start != nil {
		return nil
	}
	var list []uint32
	for _, m := range g.members {
		if m.session == nil || d.sessions[m.worker] != m.session {
			list = append(list, m.worker)
		}
	}
	return list
}

// addr is by what other nodes reach the worker: where it listens for them, or
// what its session comes from.
func (s *session) addr() string {
	for _, at := range []string{s.hello.GetPeerAddr(), s.hello.GetGossipAddr()} {
		if host, _, err := net.SplitHostPort(at); err == nil && host != "" && !strings.HasPrefix(at, "unix:") {
			return host
		}
	}
	if p, ok := peer.FromContext(s.stream.Context()); ok && p.Addr != nil {
		if at, err := netip.ParseAddrPort(p.Addr.String()); err == nil {
			return at.Addr().Unmap().String()
		}
	}
	return "127.0.0.1" // a unix socket, or this process
}

// multiNodeOf is the multi-node job of a lease that an earlier leader has granted; nil: it is
// over.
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
