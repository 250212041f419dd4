// SPDX-License-Identifier: Apache-2.0

package dispatch_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNodeJob submits a job of some nodes of one rank each, for workers of their own.
func (c *cluster) multiNodeJob(nodes uint32) uint64 {
	c.Helper()
	spec := &volleyv1.JobSpec{
		Name: "gang", Queue: "default", Command: []string{"true"}, MultiNode: &volleyv1.MultiNode{Nodes: nodes, MainNode: 1, HoldMs: 600_000},
	}
	return c.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: uint64(nodes)}}}).Job
}

// held gives the job its workers, if the scheduler has not done it yet, and answers
// the lease of each of its nodes.
func (c *cluster) held(job uint64, nodes ...string) []uint64 {
	c.Helper()
	grant := &journalv1.GangGrant{Job: job, Attempt: 1, Nodes: uint32(len(nodes))}
	for n, node := range nodes {
		grant.Members = append(grant.Members, &journalv1.GangMember{NodeId: node, Numbers: []uint32{uint32(n)}})
	}
	if _, err := c.Engine.Do(c.Ctx, &journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: grant}}); err != nil && !errors.Is(err, state.ErrConflict) {
		c.Fatal(err)
	}
	var leases []uint64
	c.Until("the gang is granted", func(s *state.State) bool {
		g := s.Job(job).MultiNode()
		if g == nil || !g.Active() {
			return false
		}
		leases = make([]uint64, g.Nodes)
		for _, id := range s.Job(job).Leases() {
			for _, n := range s.Lease(id).Numbers {
				leases[n] = id
			}
		}
		return true
	})
	return leases
}

func (c *cluster) started(w *workertest.Worker, lease uint64) *volleyv1.GangStart {
	c.Helper()
	var found *volleyv1.GangStart
	c.message(w, fmt.Sprintf("start of lease %d", lease), func(m *volleyv1.ConnectResponse) bool {
		for _, g := range m.GetGangStarts() {
			if g.GetLeaseId() == lease {
				found = g
			}
		}
		return found != nil
	})
	return found
}

// starts counts those that a worker was told.
func starts(w *workertest.Worker) (n int) {
	for _, m := range w.Trace() {
		n += len(m.GetGangStarts())
	}
	return n
}

// worker that has the lease.
func holder(t *testing.T, lease uint64, workers ...*workertest.Worker) *workertest.Worker {
	t.Helper()
	for _, w := range workers {
		if slices.ContainsFunc(w.Hello().GetHeld(), func(h *volleyv1.HeldLease) bool { return h.GetLeaseId() == lease }) {
			return w
		}
	}
	t.Fatalf("nobody has lease %d", lease)
	return nil
}

func TestMultiNodeBarrier(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	var workers []*workertest.Worker
	for i := range 3 {
		workers = append(workers, c.Worker(workertest.Options{
			NodeID: fmt.Sprintf("n%d", i), Run: dispatchtest.Hold, Unready: true, PeerAddr: fmt.Sprintf("10.0.0.%d:7482", i),
		}))
	}
	job := c.multiNodeJob(3)
	leases := c.held(job, "n0", "n1", "n2")
	for _, w := range workers {
		c.message(w, "grant", func(m *volleyv1.ConnectResponse) bool {
			return len(m.GetGrants()) > 0 && m.GetGrants()[0].GetGang() != nil
		})
	}
	main := holder(t, leases[1], workers...)
	first, last := holder(t, leases[0], workers...), holder(t, leases[2], workers...)
	main.Ready()
	first.Ready()
	// Who is lost to sight is not ready any more, and says it again.
	main.Cut()
	c.Until("the session is over", func(s *state.State) bool {
		return !c.connected(s, main) && slices.Contains(c.Dispatch.NotReady(job), s.WorkerByNode(main.Hello().GetNodeId()).Num)
	})
	last.Ready()
	c.Until("only one is missing", func(*state.State) bool { return len(c.Dispatch.NotReady(job)) == 1 })
	for _, w := range workers {
		if n := starts(w); n != 0 {
			t.Fatalf("%d starts before all were ready", n)
		}
	}
	c.Connect(main)
	a, b, d := c.started(first, leases[0]), c.started(main, leases[1]), c.started(last, leases[2])
	if len(a.GetSecret()) != 32 || !bytes.Equal(a.GetSecret(), b.GetSecret()) || !bytes.Equal(a.GetSecret(), d.GetSecret()) {
		t.Errorf("secrets: %x %x %x", a.GetSecret(), b.GetSecret(), d.GetSecret())
	}
	at := main.Hello().GetPeerAddr()
	if want := at[:len(at)-len(":7482")]; a.GetMasterAddr() != want || a.GetMasterPort() != uint32(20000+leases[1]) {
		t.Errorf("they meet at %s:%d, want that of node 1, %s", a.GetMasterAddr(), a.GetMasterPort(), want)
	}
	for n, node := range a.GetNodes() {
		if w := holder(t, leases[n], workers...); node.GetLeaseId() != leases[n] || node.GetWorker() != w.Hello().GetName() || node.GetPeerAddr() != w.Hello().GetPeerAddr() {
			t.Errorf("node %d is %v", n, node)
		}
	}
	c.Until("all run", func(s *state.State) bool { return s.Job(job).MultiNode().Phase == state.MultiNodeRunning })
	// A worker that comes back with running ranks is not started again.
	first.Cut()
	c.Connect(first)
	for i := range uint64(3) {
		holder(t, leases[i], workers...).Finish(job, i, workertest.Result{})
	}
	if j := c.ended(job); j.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("the job is %v: %s", j.GetState(), j.GetStatusReason())
	}
	for i := range uint64(3) {
		runs := 0
		for _, w := range workers {
			runs += w.Runs(job, i)
		}
		if runs != 1 {
			t.Errorf("rank %d ran %d times", i, runs)
		}
	}
	if again := starts(first); again != 1 {
		t.Errorf("%d starts for a worker", again)
	}
}

func (c *cluster) connected(s *state.State, w *workertest.Worker) bool {
	ok, _ := c.Dispatch.LastHeard(s.WorkerByNode(w.Hello().GetNodeId()).Num)
	return ok
}

// TestMultiNodeLostStart: a start that did not arrive is said again, the same.
func TestMultiNodeLostStart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	x := c.Worker(workertest.Options{NodeID: "x", Run: dispatchtest.Hold, Unready: true})
	y := c.Worker(workertest.Options{NodeID: "y", Run: dispatchtest.Hold, Unready: true})
	job := c.multiNodeJob(2)
	leases := c.held(job, "x", "y")
	for _, w := range []*workertest.Worker{x, y} {
		c.message(w, "grant", func(m *volleyv1.ConnectResponse) bool { return len(m.GetGrants()) > 0 })
	}
	first, second := holder(t, leases[0], x, y), holder(t, leases[1], x, y)
	first.Ready()
	c.Until("one is missing", func(*state.State) bool { return len(c.Dispatch.NotReady(job)) == 1 })
	second.Deaf(true)
	second.Ready()
	want := c.started(first, leases[0])
	second.Cut()
	second.Deaf(false)
	c.Connect(second)
	c.Until("it has started", func(*state.State) bool { return second.MultiNodeStart(leases[1]) != nil })
	got := second.MultiNodeStart(leases[1])
	if diff := cmp.Diff(want.GetSecret(), got.GetSecret()); diff != "" || want.GetMasterPort() != got.GetMasterPort() {
		t.Errorf("another start: %v, before %v", got, want)
	}
}

// TestMultiNodeNewLeader: a coordinator that finds a multi-node job started in part starts the
// rest in the same way; one that finds it held begins anew.
func TestMultiNodeNewLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	x := c.Worker(workertest.Options{NodeID: "x", Run: dispatchtest.Hold, Unready: true})
	y := c.Worker(workertest.Options{NodeID: "y", Run: dispatchtest.Hold, Unready: true})
	job := c.multiNodeJob(2)
	leases := c.held(job, "x", "y")
	for _, w := range []*workertest.Worker{x, y} {
		c.message(w, "grant", func(m *volleyv1.ConnectResponse) bool { return len(m.GetGrants()) > 0 })
	}
	first, second := holder(t, leases[0], x, y), holder(t, leases[1], x, y)
	first.Ready()
	c.Until("one is missing", func(*state.State) bool { return len(c.Dispatch.NotReady(job)) == 1 })
	second.Deaf(true)
	second.Ready()
	want := c.started(first, leases[0])
	second.Cut()
	before := starts(second)
	c.Restart()
	second.Deaf(false)
	c.Connect(second)
	c.Until("the other is missing", func(*state.State) bool { return len(c.Dispatch.NotReady(job)) == 1 })
	if n := starts(second); n != before {
		t.Fatalf("%d starts before the other is here", n-before)
	}
	c.Connect(first)
	c.Until("it has started", func(*state.State) bool { return second.MultiNodeStart(leases[1]) != nil })
	got := second.MultiNodeStart(leases[1])
	if !bytes.Equal(want.GetSecret(), got.GetSecret()) || want.GetMasterPort() != got.GetMasterPort() || want.GetMasterAddr() != got.GetMasterAddr() {
		t.Errorf("another start: %v, before %v", got, want)
	}
	if len(got.GetNodes()) != 2 || got.GetNodes()[0].GetLeaseId() != leases[0] {
		t.Errorf("nodes: %v", got.GetNodes())
	}
	c.Until("all run", func(s *state.State) bool { return s.Job(job).MultiNode().Phase == state.MultiNodeRunning })
}

// TestMultiNodeNewAttempt: a coordinator that has found the rest of an attempt starts the
// next one anew, and not as the one before.
func TestMultiNodeNewAttempt(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	x := c.Worker(workertest.Options{NodeID: "x", Run: dispatchtest.Hold})
	y := c.Worker(workertest.Options{NodeID: "y", Run: dispatchtest.Hold})
	job := c.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 2, Spec: &volleyv1.JobSpec{
		Name: "gang", Command: []string{"true"}, Retry: &volleyv1.Retry{Attempts: 2},
		MultiNode: &volleyv1.MultiNode{Nodes: 2, MainNode: 1, HoldMs: 600_000},
	}}}}).Job
	leases := c.held(job, "x", "y")
	c.Until("all run", func(s *state.State) bool { return s.Job(job).MultiNode().Phase == state.MultiNodeRunning })
	first, second := holder(t, leases[0], x, y), holder(t, leases[1], x, y)
	old := second.MultiNodeStart(leases[1])
	// Node 0 has done its work, and a new leader hears of node 1 only.
	first.Finish(job, 0, workertest.Result{})
	c.Until("node 0 has ended", func(s *state.State) bool { return s.Lease(leases[0]) == nil })
	first.Cut()
	second.Cut()
	c.Restart()
	c.Connect(second)
	c.Connect(first)
	second.Finish(job, 1, workertest.Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, Exit: 1})
	c.Until("the next attempt runs", func(s *state.State) bool {
		g := s.Job(job).MultiNode()
		return g.Attempt == 2 && g.Phase == state.MultiNodeRunning
	})
	again := c.held(job, "x", "y")
	for _, lease := range again {
		start := holder(t, lease, x, y).MultiNodeStart(lease)
		if start == nil || bytes.Equal(start.GetSecret(), old.GetSecret()) || start.GetMasterPort() != uint32(20000+again[1]) {
			t.Errorf("lease %d starts with %v, the attempt before with %v", lease, start, old)
		}
	}
}
