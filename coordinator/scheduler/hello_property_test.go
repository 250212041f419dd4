// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPlanAfterHellos: workers come back with their tasks and with other devices: with
// fewer, with less memory, with names where there were none and the other way round;
// devices fail and are taken out of use, and coordinators start anew from a snapshot.
// Nothing is decided that the state refuses, and every snapshot can be read.
func TestPlanAfterHellos(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t, Options{})
		names := []string{"a", "b", "c"}[:rapid.IntRange(1, 3).Draw(t, "nodes")]
		for _, n := range names {
			c.must(hello(drawHello(t, n)))
		}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			n := rapid.SampledFrom(names).Draw(t, "node")
			switch rapid.IntRange(0, 8).Draw(t, "step") {
			case 0:
				c.job(uint64(rapid.IntRange(1, 12).Draw(t, "size")), &volleyv1.JobSpec{Resources: drawNeed(t), Retry: &volleyv1.Retry{Attempts: 3}})
			case 1:
				nodes := rapid.Uint32Range(1, 3).Draw(t, "multinode")
				m := &volleyv1.MultiNode{ShareWorkers: rapid.Bool().Draw(t, "share workers")}
				need := func() *volleyv1.Resources {
					r := drawNeed(t)
					r.GpuRequest.Auto = false
					return r
				}
				if rapid.Bool().Draw(t, "groups") {
					m.Groups = []*volleyv1.NodeGroup{{Count: 1, Resources: need()}}
				}
				c.multiNode(nodes, rapid.Uint32Range(1, 2).Draw(t, "ranks"), &volleyv1.JobSpec{MultiNode: m, Resources: need(), Retry: &volleyv1.Retry{Attempts: 3}})
			case 2:
				c.endSome(n, func() bool { return rapid.IntRange(0, 2).Draw(t, "ends") == 0 })
			case 3, 4, 5:
				h := drawHello(t, n)
				for _, id := range c.st.WorkerByNode(n).Leases() {
					l := c.st.Lease(id)
					held := &volleyv1.HeldLease{LeaseId: id}
					for i := range c.st.Job(l.Job).Size {
						if l.Holds(i) && rapid.IntRange(0, 9).Draw(t, "kept") > 0 {
							held.Unfinished = append(held.Unfinished, i, 1)
						}
					}
					h.Held = append(h.Held, held)
				}
				c.must(hello(h))
			case 6:
				c.deviceEvent(t, n)
			case 7:
				c.preempt(t, n)
			default:
				var b bytes.Buffer
				if err := c.st.Freeze().Write(&b); err != nil {
					t.Fatal(err)
				}
				st, err := state.Read(&b)
				if err != nil {
					t.Fatal(err)
				}
				c.st, c.p = st, New(Options{})
			}
			c.plan(rapid.IntRange(0, 3).Draw(t, "full") == 0)
		}
	})
}

func hello(h *volleyv1.Hello) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}}
}

// drawHello is a worker with none to four devices, of which it knows the names or not.
func drawHello(t *rapid.T, node string) *volleyv1.Hello {
	h := &volleyv1.Hello{NodeId: node, Name: node, Epoch: 1, Capacity: &volleyv1.Resources{
		CpuMilli: int64(rapid.IntRange(1, 8).Draw(t, "cpu")) * 1000, MemoryBytes: 1 << 34,
	}}
	if rapid.IntRange(0, 2).Draw(t, "unnamed") == 0 {
		h.Capacity.Gpu = int64(rapid.IntRange(0, 4).Draw(t, "count"))
		return h
	}
	gib := int64(rapid.IntRange(20, 24).Draw(t, "memory"))
	for _, d := range rapid.Permutation([]int{0, 1, 2, 3}).Draw(t, "order")[:rapid.IntRange(0, 4).Draw(t, "count")] {
		d := device(fmt.Sprintf("%s-%d", node, d), rapid.SampledFrom([]string{"NVIDIA H200", "NVIDIA A100"}).Draw(t, "model"))
		d.MemoryBytes = gib << 30
		d.Health = volleyv1.DeviceHealth(max(rapid.IntRange(-6, 2).Draw(t, "health"), 0))
		h.Devices = append(h.Devices, d)
	}
	return h
}
