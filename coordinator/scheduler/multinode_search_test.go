// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMultiNodeIsPlacedWhereverItCanBe: when a multi-node job of groups that need different things is
// not granted, the state refuses every way of giving its nodes to workers.
func TestMultiNodeIsPlacedWhereverItCanBe(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, Options{})
		workers := rapid.IntRange(2, 4).Draw(t, "workers")
		for i := range workers {
			var cards []*volleyv1.Device
			for k := range rapid.IntRange(0, 3).Draw(t, "devices") {
				cards = append(cards, device(fmt.Sprintf("n%d-%d", i, k), rapid.SampledFrom([]string{"NVIDIA H200", "NVIDIA A100"}).Draw(t, "model")))
			}
			c.hello(fmt.Sprintf("n%d", i), int64(rapid.IntRange(1, 8).Draw(t, "cpu")), cards...)
		}
		if rapid.Bool().Draw(t, "busy") {
			c.job(uint64(rapid.IntRange(1, 3).Draw(t, "tasks")), cpus2(1))
			c.plan(true)
		}
		needs := rapid.SliceOfN(rapid.Custom(drawNodeNeed), 2, 3).Draw(t, "needs")
		nodes := rapid.Uint32Range(2, 5).Draw(t, "nodes")
		m := &volleyv1.MultiNode{ShareWorkers: rapid.Bool().Draw(t, "share workers")}
		for n := range nodes {
			m.Groups = append(m.Groups, &volleyv1.NodeGroup{First: n, Count: 1, Resources: rapid.SampledFrom(needs).Draw(t, "group")})
		}
		id := c.multiNode(nodes, rapid.Uint32Range(1, 2).Draw(t, "ranks"), &volleyv1.JobSpec{MultiNode: m, Resources: needs[0]})
		c.plan(true)
		if c.st.Job(id).MultiNode().Phase == state.MultiNodeHeld {
			return
		}
		if c.p.MultiNodeSearchesGivenUp() > 0 {
			t.Fatalf("the search came to its end after %d steps", maxMultiNodeSteps)
		}
		// Nothing that this tries is granted, so nothing changes.
		at := make([]uint32, nodes)
		for {
			op, ok := c.placed(id, at)
			if _, err := c.apply(&journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: op}}); ok && err == nil {
				t.Fatalf("not placed, and this would do: %s", members(op))
			}
			n := 0
			for ; n < len(at); n++ {
				if at[n]++; at[n] < uint32(workers) {
					break
				}
				at[n] = 0
			}
			if n == len(at) {
				return
			}
		}
	})
}

func drawNodeNeed(t *rapid.T) *volleyv1.Resources {
	r := &volleyv1.Resources{
		CpuMilli: int64(rapid.SampledFrom([]int{500, 1000, 2000, 3000}).Draw(t, "need")), Exclusive: rapid.IntRange(0, 5).Draw(t, "exclusive") == 0,
		Gpu: int64(rapid.IntRange(0, 2).Draw(t, "gpu")),
	}
	if r.Gpu > 0 {
		r.GpuRequest = &volleyv1.GpuRequest{
			ShareMilli: rapid.SampledFrom([]uint32{0, 0, 500}).Draw(t, "share"), Model: rapid.SampledFrom([]string{"", "", "H200"}).Draw(t, "need model"),
		}
	}
	return r
}

// placed is the grant of a multi-node job with node n on worker at[n]; not ok: the planner keeps
// it off one of these.
func (c *cluster) placed(id uint64, at []uint32) (op *journalv1.GangGrant, ok bool) {
	j := c.st.Job(id)
	placer := newPlacer(c.st)
	parts := nodeGroupsOf(j, uint32(len(at)))
	op, ok = &journalv1.GangGrant{Job: id, Attempt: 1, Nodes: uint32(len(at))}, true
	for _, w := range c.st.Workers() {
		m := &journalv1.GangMember{NodeId: w.NodeID()}
		room := w.Room()
		for n := range at {
			if at[n]+1 != w.Num {
				continue
			}
			for i := range parts {
				for _, k := range parts[i].numbers {
					ok = ok && (k != uint32(n) || placer.mayHostGroup(j, w, &parts[i]))
				}
			}
			m.Numbers = append(m.Numbers, uint32(n))
			p := nodeGroup{shape: j.NodeShape(uint32(n)), ranksPerNode: j.MultiNode().RanksPerNode()}
			devices, _ := p.allocateNode(&room)
			m.Devices = append(m.Devices, devices...)
		}
		if len(m.Numbers) > 0 {
			op.Members = append(op.Members, m)
		}
	}
	if !ok {
		op.Nodes = 0 // refused
	}
	return op, ok
}

// TestMultiNodeSearch: what choose does not find, because each part takes the worker that
// is best for it alone.
func TestMultiNodeSearch(t *testing.T) {
	t.Parallel()
	t.Run("a worker for each", func(t *testing.T) {
		t.Parallel()
		// Each kind of node may be on two of three workers, and the first two kinds
		// prefer what the third needs.
		c := newCluster(t, Options{})
		c.hello("a", 2, device("a-0", "x"), device("a-1", "z"))
		c.hello("b", 8, device("b-0", "x"), device("b-1", "y"))
		c.hello("c", 2, device("c-0", "y"), device("c-1", "z"))
		m := &volleyv1.MultiNode{}
		for n, model := range []string{"x", "y", "z"} {
			m.Groups = append(m.Groups, &volleyv1.NodeGroup{
				First: uint32(n), Count: 1, Resources: &volleyv1.Resources{CpuMilli: 1000, Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Model: model}},
			})
		}
		c.multiNode(3, 1, &volleyv1.JobSpec{MultiNode: m})
		c.want(false, "multinode 1 attempt 1: a:[2] on [1], b:[0] on [0], c:[1] on [0]")
	})
	t.Run("shared workers", func(t *testing.T) {
		t.Parallel()
		// 4 CPUs have to be with 3, and 5 prefer the worker where that can be.
		c := newCluster(t, Options{})
		c.node("a", 8)
		c.node("b", 7)
		m := &volleyv1.MultiNode{ShareWorkers: true}
		for n, cpu := range []int64{5, 3, 3, 4} {
			m.Groups = append(m.Groups, &volleyv1.NodeGroup{First: uint32(n), Count: 1, Resources: &volleyv1.Resources{CpuMilli: cpu * 1000}})
		}
		c.multiNode(4, 1, &volleyv1.JobSpec{MultiNode: m})
		c.want(false, "multinode 1 attempt 1: a:[0 2], b:[1 3]")
	})
}

// TestMultiNodeOfPartsThatNeedTheSameWorker: it is said that it can never start, and it
// holds up nobody; one that only has to wait gets a reservation.
func TestMultiNodeOfPartsThatNeedTheSameWorker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 8)
	c.node("b", 2)
	spec := func() *volleyv1.JobSpec {
		s := estimated(cpus2(6), 1000)
		s.MultiNode = &volleyv1.MultiNode{Groups: []*volleyv1.NodeGroup{{First: 1, Count: 1, Resources: &volleyv1.Resources{CpuMilli: 5000}}}}
		return s
	}
	never := c.st.Job(c.multiNode(2, 1, spec()))
	c.job(1, estimated(cpus2(7), 60_000))
	c.want(false, "a: job 2 attempt 1 lease 1 parallel 1 [0 1]")
	r := Explain(c.st, never, nil)
	if r.GetTier() != volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED || !strings.Contains(r.GetReason(), "each of these, and not all together") {
		t.Errorf("%s: %s", r.GetTier(), r.GetReason())
	}
	c.node("c", 5)
	c.want(false)
	if l := c.p.reservations.multiNode; l == nil || l.job != never.ID || l.at != c.st.Now()+60_000 || len(l.spareRoom) != 2 {
		t.Errorf("reserved is %+v", l)
	}
	c.finish("a", 1, 0, 1, time.Minute)
	c.want(false, "multinode 1 attempt 1: a:[0], c:[1]")
}

// TestMultiNodeIsReservedWherePartsCollide: the reservation finds the time at which all
// parts have room, where each for itself would take the worker of another.
func TestMultiNodeIsReservedWherePartsCollide(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("a", 2, device("a-0", "x"), device("a-1", "z"))
	c.hello("b", 8, device("b-0", "x"), device("b-1", "y"))
	c.hello("c", 2, device("c-0", "y"), device("c-1", "z"))
	m := &volleyv1.MultiNode{}
	for n, model := range []string{"x", "y", "z"} {
		m.Groups = append(m.Groups, &volleyv1.NodeGroup{
			First: uint32(n), Count: 1, Resources: &volleyv1.Resources{CpuMilli: 1000, Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Model: model}},
		})
	}
	busy := estimated(gpus(2, nil), 60_000)
	c.job(3, busy)
	c.plan(false)
	c.multiNode(3, 1, &volleyv1.JobSpec{MultiNode: m})
	c.want(false)
	if l := c.p.reservations.multiNode; l == nil || l.job != 2 || l.at != c.st.Now()+60_000 || len(l.spareRoom) != 3 {
		t.Fatalf("reserved is %+v", l)
	}
}
