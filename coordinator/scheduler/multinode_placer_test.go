// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// multiNode submits a multi-node job; spec may be nil.
func (c *cluster) multiNode(nodes, ranks uint32, spec *volleyv1.JobSpec) uint64 {
	c.tb.Helper()
	if spec == nil {
		spec = &volleyv1.JobSpec{}
	}
	if spec.MultiNode == nil {
		spec.MultiNode = &volleyv1.MultiNode{}
	}
	spec.Name, spec.Command = "j", []string{"train"}
	spec.MultiNode.Nodes, spec.MultiNode.RanksPerNode = nodes, ranks
	return c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: sharding.Ranks(spec.MultiNode), Spec: spec, User: c.user}}}).Job
}

// host is node with a zone.
func (c *cluster) host(name string, cpu int64, zone string) {
	c.tb.Helper()
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
		NodeId: name, Name: name, Epoch: 1, Zone: zone, Capacity: &volleyv1.Resources{CpuMilli: cpu * 1000, MemoryBytes: 1 << 34},
	}}}})
}

// members writes where the nodes of a multi-node job are.
func members(op *journalv1.GangGrant) string {
	var parts []string
	for _, m := range op.GetMembers() {
		text := fmt.Sprintf("%s:%v", m.GetNodeId(), m.GetNumbers())
		if len(m.GetDevices()) > 0 {
			text += fmt.Sprintf(" on %v", m.GetDevices())
		}
		parts = append(parts, text)
	}
	return fmt.Sprintf("multinode %d attempt %d: %s", op.GetJob(), op.GetAttempt(), strings.Join(parts, ", "))
}

func shared(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	spec.MultiNode = &volleyv1.MultiNode{ShareWorkers: true}
	return spec
}

// TestMultiNodePlacement: which workers a multi-node job gets.
func TestMultiNodePlacement(t *testing.T) {
	t.Parallel()
	t.Run("one zone, the tightest", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		for i, zone := range []string{"x", "y", "z", "y", "z", "z"} {
			c.host(fmt.Sprintf("n%d", i), 2, zone)
		}
		c.multiNode(2, 1, cpus2(2))
		c.want(false, "multinode 1 attempt 1: n1:[0], n3:[1]")
	})
	t.Run("over zones only where it must", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		for i, zone := range []string{"x", "y", "z", "z"} {
			c.host(fmt.Sprintf("n%d", i), 2, zone)
		}
		c.multiNode(3, 1, cpus2(2))
		c.want(false, "multinode 1 attempt 1: n0:[0], n2:[1], n3:[2]")
	})
	t.Run("the fullest, or the emptiest", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.node("a", 8)
		c.node("b", 4)
		c.node("c", 6)
		c.multiNode(2, 1, cpus2(2))
		c.want(false, "multinode 1 attempt 1: b:[0], c:[1]")
		spec := cpus2(2)
		spec.Placement = &volleyv1.Placement{Strategy: volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD}
		c.multiNode(2, 1, spec)
		c.want(false, "multinode 2 attempt 1: a:[0], c:[1]")
	})
	t.Run("the fewest", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.node("a", 2)
		c.node("b", 6)
		c.node("c", 4)
		c.multiNode(4, 2, shared(cpus2(1)))
		c.want(false, "multinode 1 attempt 1: b:[0 1 2], c:[3]")
	})
	t.Run("the pool that it names", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.host("a", 2, "x")
		c.host("b", 2, "y")
		spec := cpus2(1)
		spec.Placement = &volleyv1.Placement{Zone: "y"}
		c.multiNode(2, 1, spec)
		c.want(false)
		c.host("c", 2, "y")
		c.want(false, "multinode 1 attempt 1: b:[0], c:[1]")
	})
	t.Run("those avoided last", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.node("a", 2)
		c.node("b", 2)
		c.node("c", 2)
		c.p.Avoid(map[uint32]bool{1: true})
		c.multiNode(2, 1, cpus2(2))
		c.want(false, "multinode 1 attempt 1: b:[0], c:[1]")
		c = newCluster(t, Options{})
		c.node("a", 2)
		c.node("b", 2)
		c.p.Avoid(map[uint32]bool{1: true})
		c.multiNode(2, 1, cpus2(2))
		c.want(false, "multinode 1 attempt 1: a:[0], b:[1]")
	})
	t.Run("devices, rank by rank", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.hello("a", 16, cards("a", 4)...)
		c.hello("b", 16, cards("b", 4)...)
		c.multiNode(2, 2, gpus(2, nil))
		c.want(false, "multinode 1 attempt 1: a:[0] on [0 1 2 3], b:[1] on [0 1 2 3]")
	})
	t.Run("groups that need different things", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.node("a", 8) // the only one for node 0
		c.node("b", 2)
		c.node("c", 2)
		spec := cpus2(1)
		spec.MultiNode = &volleyv1.MultiNode{Groups: []*volleyv1.NodeGroup{{First: 0, Count: 1, Resources: &volleyv1.Resources{CpuMilli: 8000}}}}
		c.multiNode(3, 1, spec)
		c.want(false, "multinode 1 attempt 1: a:[0], b:[1], c:[2]")
	})
	t.Run("as many as there is room for", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, Options{})
		c.node("a", 2)
		c.node("b", 2)
		c.node("c", 2)
		spec := cpus2(2)
		spec.MultiNode = &volleyv1.MultiNode{MinNodes: 2}
		c.multiNode(5, 1, spec)
		c.want(false, "multinode 1 attempt 1: a:[0], b:[1], c:[2]")
	})
}

// TestMultiNodeJobsAndTheFirstInLine: what may pass a multi-node job that waits.
func TestMultiNodeJobsAndTheFirstInLine(t *testing.T) {
	t.Parallel()
	const minute = 60_000
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.node("b", 4)
	c.node("c", 4)
	c.job(1, estimated(cpus2(4), 10*minute))
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	// It gets a at 10 min, and b or c now.
	c.multiNode(3, 1, estimated(cpus2(3), minute))
	c.want(false)
	if l := c.p.reservations.multiNode; l == nil || l.job != 2 || l.at != c.st.Now()+10*minute {
		t.Fatalf("reserved is %+v", l)
	}
	// Too long, and too large for what the multi-node job leaves.
	c.job(1, estimated(cpus2(2), 11*minute))
	c.want(false)
	// Long, and small enough to run beside it; the second of them is not any more.
	c.job(4, estimated(cpus2(1), 60*minute))
	c.want(false,
		"b: job 4 attempt 1 lease 2 parallel 1 [0 1]",
		"c: job 4 attempt 1 lease 3 parallel 1 [1 1]",
	)
	// It ends before.
	c.job(1, estimated(cpus2(3), 9*minute))
	c.want(false, "b: job 5 attempt 1 lease 4 parallel 1 [0 1]")
	// Nobody knows how long it takes.
	c.job(1, cpus2(3))
	c.want(false)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 6}}})
	// A smaller multi-node job that ends in time.
	c.multiNode(1, 1, estimated(cpus2(3), 10*minute))
	c.want(false, "multinode 7 attempt 1: c:[0]")
	// Room for the one that waits, and beside it.
	c.finish("a", 1, 0, 1, 10*time.Minute)
	c.want(false, "a: job 4 attempt 1 lease 6 parallel 1 [2 1]")
	c.finish("b", 4, 0, 1, 9*time.Minute)
	c.want(false)
	c.finish("c", 5, 0, 1, 10*time.Minute)
	c.want(false, "multinode 2 attempt 1: a:[0], b:[1], c:[2]")
}

// TestMultiNodeIsNotPassedWhenItsTimeHasCome: what ends this very moment, and has not been
// reported, is no reason to let others pass.
func TestMultiNodeIsNotPassedWhenItsTimeHasCome(t *testing.T) {
	t.Parallel()
	const minute = 60_000
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.node("b", 4)
	c.job(1, estimated(cpus2(4), minute))
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	c.report("a", &volleyv1.LeaseReport{LeaseId: 1, Started: []uint64{0, 1}})
	c.multiNode(2, 1, estimated(cpus2(3), minute))
	c.want(false)
	at := c.st.Now() + minute
	next := estimated(cpus2(3), 10*minute)
	next.Name, next.Command = "next", []string{"true"}
	c.must(&journalv1.Entry{TimeMs: at, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: next}}})
	if c.st.Now() != at || c.p.reservations.multiNode == nil || c.p.reservations.multiNode.at != at {
		t.Fatalf("at %d, reserved is %+v", c.st.Now(), c.p.reservations.multiNode)
	}
	c.want(true)
	c.finish("a", 1, 0, 1, minute*time.Millisecond)
	c.want(false, "multinode 2 attempt 1: a:[0], b:[1]")
}

// TestMultiNodeIsNotPassedByYounger: older jobs of a kind do not take younger ones of the
// same kind with them past a multi-node job.
func TestMultiNodeIsNotPassedByYounger(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.node("b", 4)
	c.job(2, nil)
	c.multiNode(2, 1, cpus2(4))
	c.job(6, nil)
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 2 [0 2]")
	c.finish("a", 1, 0, 2, time.Second)
	c.want(false, "multinode 2 attempt 1: a:[0], b:[1]")
}

// TestMultiNodeOfNoClusterHoldsUpNobody: one that can never start keeps nothing from
// others.
func TestMultiNodeOfNoClusterHoldsUpNobody(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.multiNode(2, 1, nil)
	c.job(6, nil)
	c.want(false, "a: job 2 attempt 1 lease 1 parallel 4 [0 4]")
}

// TestMultiNodeJobsKeepWorkersOnlyWhileTheyWait: what was reserved is free again when the
// multi-node job is cancelled, at once.
func TestMultiNodeJobsKeepWorkersOnlyWhileTheyWait(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 4)
	c.node("b", 4)
	c.job(1, cpus2(1))
	c.multiNode(2, 1, cpus2(4))
	c.job(3, cpus2(2))
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: 2}}})
	c.want(false,
		"a: job 3 attempt 1 lease 2 parallel 1 [0 1]",
		"b: job 3 attempt 1 lease 3 parallel 2 [1 2]",
	)
}

// BenchmarkPlanMultiNode: a multi-node job of 512 waits as the first in line of a full cluster of
// 10,000 workers, on which a task ends.
func BenchmarkPlanMultiNode(b *testing.B) {
	c := newCluster(b, Options{})
	const workers = 10_000
	for i := range workers {
		c.node(fmt.Sprintf("n%d", i), 8)
	}
	c.job(workers, estimated(cpus2(8), 1000_000))
	for c.st.Job(1).Ready() > 0 {
		c.p.Plan(c.st, false, func(e *journalv1.Entry) { c.must(e) })
	}
	c.multiNode(512, 1, estimated(cpus2(8), 1000_000))
	for range 100 {
		c.multiNode(512, 1, estimated(cpus2(8), int64(1000_000+c.st.LastJob())))
	}
	c.job(1_000_000, estimated(cpus2(8), 2000_000))
	c.p.Plan(c.st, true, func(e *journalv1.Entry) { c.must(e) })
	for _, all := range []bool{false, true} {
		b.Run(fmt.Sprintf("all=%v", all), func(b *testing.B) {
			for b.Loop() {
				c.p.Plan(c.st, all, func(e *journalv1.Entry) { c.must(e) })
			}
		})
	}
}

// TestExplainNamesWhoIsNotReady: what dispatch knows of the start.
func TestExplainNamesWhoIsNotReady(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	for _, n := range []string{"a", "b", "c"} {
		c.node(n, 2)
	}
	job := c.st.Job(c.multiNode(3, 1, cpus2(2)))
	c.plan(false)
	job = c.st.Job(job.ID)
	for ready, want := range map[int]string{0: "not ready: a, b, c", 2: "not ready: c", 3: "all are"} {
		r := ExplainWith(c.st, job, nil, Hints{MultiNodeReady: func(lease uint64) bool { return lease <= uint64(ready) }})
		if !strings.HasSuffix(r.GetReason(), want) {
			t.Errorf("%d are ready: %s, want %q", ready, r.GetReason(), want)
		}
	}
}
