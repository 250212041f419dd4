// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMultiNodePlanProperties: multi-node jobs of all kinds beside small jobs on all kinds of nodes.
// Nothing is decided that the state refuses, which would be the end of the engine; a
// plan ends; and everything ends when what runs does.
func TestMultiNodePlanProperties(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, Options{})
		names := []string{"a", "b", "c", "d", "e"}[:rapid.IntRange(1, 5).Draw(t, "nodes")]
		for _, n := range names {
			h := &volleyv1.Hello{
				NodeId: n, Name: n, Epoch: 1, Zone: rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "zone"),
				Capacity: &volleyv1.Resources{CpuMilli: int64(rapid.IntRange(1, 8).Draw(t, "cpu")) * 1000, MemoryBytes: 1 << 34},
			}
			switch rapid.IntRange(0, 3).Draw(t, "devices") {
			case 0:
				h.Capacity.Gpu = int64(rapid.IntRange(1, 4).Draw(t, "unnamed"))
			case 1, 2:
				for i := range rapid.IntRange(1, 4).Draw(t, "named") {
					h.Devices = append(h.Devices, &volleyv1.Device{Uuid: fmt.Sprint(n, i), Name: "NVIDIA H200", MemoryBytes: 1 << 30, NumaNode: -1})
				}
			}
			c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
		}
		resources := func() *volleyv1.Resources {
			r := &volleyv1.Resources{CpuMilli: int64(rapid.SampledFrom([]int{250, 500, 1000, 2000}).Draw(t, "need")), Exclusive: rapid.IntRange(0, 5).Draw(t, "exclusive") == 0}
			switch rapid.IntRange(0, 4).Draw(t, "gpu") {
			case 0:
				r.Gpu = int64(rapid.IntRange(1, 2).Draw(t, "gpus"))
			case 1:
				r.Gpu = int64(rapid.IntRange(1, 2).Draw(t, "gpus"))
				r.GpuRequest = &volleyv1.GpuRequest{ShareMilli: uint32(rapid.SampledFrom([]int{200, 300, 500, 700}).Draw(t, "share"))}
			}
			return r
		}
		users := rapid.SampledFrom([][]string{{""}, {"ann", "bob", "cy"}}).Draw(t, "users")
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			c.user = rapid.SampledFrom(users).Draw(t, "user")
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0, 1:
				nodes := rapid.Uint32Range(1, 5).Draw(t, "multinode")
				m := &volleyv1.MultiNode{ShareWorkers: rapid.Bool().Draw(t, "share workers"), MinNodes: rapid.Uint32Range(0, nodes).Draw(t, "min")}
				if rapid.IntRange(0, 2).Draw(t, "groups") == 0 {
					first := rapid.Uint32Range(0, nodes-1).Draw(t, "first")
					m.Groups = []*volleyv1.NodeGroup{{First: first, Count: rapid.Uint32Range(1, nodes-first).Draw(t, "count"), Resources: resources()}}
				}
				c.multiNode(nodes, rapid.Uint32Range(1, 3).Draw(t, "ranks"), &volleyv1.JobSpec{
					MultiNode: m, Resources: resources(), Priority: int32(rapid.IntRange(0, 1).Draw(t, "priority")),
					EstimateMs: int64(rapid.SampledFrom([]int{0, 1000, 60_000}).Draw(t, "estimate")), Retry: &volleyv1.Retry{Attempts: 2},
				})
			case 2:
				c.job(uint64(rapid.IntRange(1, 9).Draw(t, "size")), &volleyv1.JobSpec{Resources: resources(), EstimateMs: int64(rapid.SampledFrom([]int{0, 500, 90_000}).Draw(t, "estimate"))})
			case 3, 4:
				c.endSome(rapid.SampledFrom(names).Draw(t, "node"), func() bool { return rapid.Bool().Draw(t, "ends") })
			default:
				w := c.st.WorkerByNode(rapid.SampledFrom(names).Draw(t, "node"))
				h := w.Hello
				c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: h.GetNodeId(), Epoch: 1}}})
				c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
			}
			c.plan(rapid.IntRange(0, 3).Draw(t, "full") == 0)
		}
		// What could ever start comes to its end, when nothing else does.
		for range 300 {
			for _, n := range names {
				c.endSome(n, func() bool { return true })
			}
			if len(c.plan(true)) == 0 && c.idle() {
				break
			}
		}
		if !c.idle() {
			t.Fatal("something runs for ever")
		}
		for _, id := range c.st.JobIDs() {
			j := c.st.Job(id)
			r := Explain(c.st, j, nil)
			if !j.Terminal() && r.GetTier() != volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED && !strings.Contains(r.GetReason(), "GPU") {
				for _, id := range c.st.JobIDs() {
					if o := c.st.Job(id); !o.Terminal() {
						t.Logf("job %d: %v %v: %s", id, o.Spec.GetResources(), o.Spec.GetMultiNode(), Explain(c.st, o, nil).GetReason())
					}
				}
				for _, w := range c.st.Workers() {
					t.Logf("worker %s: %+v", w.Name(), w.Hello)
				}
				t.Logf("kept %+v, reserved %+v", c.p.reservations.kept, c.p.reservations.multiNode)
				t.Fatalf("nothing runs, and job %d waits: %s", id, r.GetReason())
			}
		}
	})
}

func (c *cluster) idle() bool {
	for _, w := range c.st.Workers() {
		if len(w.Leases()) > 0 {
			return false
		}
	}
	return true
}

// endSome starts and ends tasks of a node.
func (c *cluster) endSome(node string, ends func() bool) {
	for _, id := range append([]uint64(nil), c.st.WorkerByNode(node).Leases()...) {
		l := c.st.Lease(id)
		lr := &volleyv1.LeaseReport{LeaseId: id}
		for i := range c.st.Job(l.Job).Size {
			if l.Holds(i) {
				lr.Started = append(lr.Started, i, 1)
			}
		}
		c.report(node, lr)
		lr = &volleyv1.LeaseReport{LeaseId: id}
		for i := range c.st.Job(l.Job).Size {
			if l.Holds(i) && ends() {
				lr.Finished = append(lr.Finished, i, 1)
				lr.DurationUs = append(lr.DurationUs, 1_000_000)
			}
		}
		c.report(node, lr)
	}
}
