// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPack: the fullest node that has room first; what is empty stays so for large
// tasks.
func TestPack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("x", 8)
	c.node("y", 8)
	c.node("z", 4)
	c.job(1, nil)
	c.want(false, "z: job 1 attempt 1 lease 1 parallel 1 [0 1]")
	c.job(1, cpus2(4))
	c.want(false, "x: job 2 attempt 1 lease 2 parallel 1 [0 1]")
	c.job(2, cpus2(2))
	c.want(false,
		"z: job 3 attempt 1 lease 3 parallel 1 [0 1]",
		"x: job 3 attempt 1 lease 4 parallel 1 [1 1]",
	)
	c.job(1, cpus2(8))
	c.want(false, "y: job 4 attempt 1 lease 5 parallel 1 [0 1]")
}

// TestPackDevices: the node with fewest devices left that are enough.
func TestPackDevices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("x", 8, cards("x", 4)...)
	c.hello("y", 8, cards("y", 4)...)
	c.job(1, gpus(3, nil))
	c.want(false, "x: job 1 attempt 1 lease 1 parallel 1 [0 1] devices [0 1 2]")
	c.job(1, gpus(2, nil))
	c.want(false, "y: job 2 attempt 1 lease 2 parallel 1 [0 1] devices [0 1]")
	c.job(2, gpus(1, &volleyv1.GpuRequest{ShareMilli: 500}))
	c.want(false,
		"x: job 3 attempt 1 lease 3 parallel 1 [0 1] devices [3]",
		"x: job 3 attempt 1 lease 4 parallel 1 [1 1] devices [3]",
	)
	c.job(1, gpus(2, nil))
	c.want(false, "y: job 4 attempt 1 lease 5 parallel 1 [0 1] devices [2 3]")
}

// TestTakeBackPlaced: what is taken back is for nodes that may run it.
func TestTakeBackPlaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("b1", 1) // of pool p
	spec := &volleyv1.JobSpec{Placement: &volleyv1.Placement{Pool: "p"}}
	c.job(20, spec)
	c.plan(false)
	// One that seemed short was given all.
	c.must(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: "b1", Job: 1, LeaseId: 1, Attempt: 1, Parallel: 1, Runs: []uint64{1, 19}}}})
	c.finish("b1", 1, 0, 1, time.Second)
	c.plan(false)
	c.node("a", 1)
	c.hello("g", 8, cards("g", 1)...)
	c.want(true) // neither is of the pool
	c.node("b2", 1)
	if lines := c.plan(true); len(lines) != 1 {
		t.Errorf("decided for a node of the pool: %q", lines)
	}
}

// TestSuspectLast: devices that have failed and are in use all the same are given
// when there are no others, of any node.
func TestSuspectLast(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("x", 8, cards("x", 2)...)
	c.hello("y", 8, cards("y", 2)...)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{NodeId: "x", Epoch: 1, Events: []*volleyv1.DeviceEvent{
		{Uuid: "x-0", Health: volleyv1.DeviceHealth_DEVICE_HEALTH_FAILED, Xid: 48},
	}}}})
	c.job(3, gpus(1, nil))
	c.want(false,
		"x: job 1 attempt 1 lease 1 parallel 1 [0 1] devices [1]",
		"y: job 1 attempt 1 lease 2 parallel 1 [1 1] devices [0]",
		"y: job 1 attempt 1 lease 3 parallel 1 [2 1] devices [1]",
	)
	c.job(1, gpus(1, nil))
	c.want(false, "x: job 2 attempt 1 lease 4 parallel 1 [0 1] devices [0]")
}

// TestSpread: over all nodes before a second to any.
func TestSpread(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("x", 4)
	c.node("y", 4)
	c.node("z", 2)
	spec := cpus2(1)
	spec.Placement = &volleyv1.Placement{Strategy: volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD}
	c.job(3, spec)
	c.plan(false)
	for _, n := range []string{"x", "y", "z"} {
		if used := c.st.WorkerByNode(n).Used.CPUMilli; used > 2000 {
			t.Errorf("node %s has %d of 3 tasks", n, used/1000)
		}
	}
	if c.st.WorkerByNode("x").Used.CPUMilli == 0 || c.st.WorkerByNode("y").Used.CPUMilli == 0 {
		t.Error("one node has none")
	}
	c.job(40, spec)
	c.plan(false)
	for _, n := range []string{"x", "y", "z"} {
		if free := c.st.WorkerByNode(n).Free().CPUMilli; free != 0 {
			t.Errorf("node %s has %d free, and there is work", n, free)
		}
	}
}

// TestKeptForDevices: tasks without devices stay off nodes that have some, unless
// their queue may use them, or no other node could ever hold them.
func TestKeptForDevices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("g", 8, cards("g", 2)...)
	c.node("x", 2)
	c.job(4, nil)
	c.want(false, "x: job 1 attempt 1 lease 1 parallel 2 [0 2]")
	// No other could hold it.
	c.job(1, cpus2(4))
	c.want(false, "g: job 2 attempt 1 lease 2 parallel 1 [0 1]")
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "open", CpuOnGpuNodes: true}}}})
	c.want(false)
	open := cpus2(1)
	open.Queue = "open"
	c.job(1, open)
	c.want(false, "g: job 3 attempt 1 lease 3 parallel 1 [0 1]")
	c.must(&journalv1.Entry{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: "open"}}})
	c.job(1, open)
	c.want(false)
	// The other node leaves.
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "x", Epoch: 1}}})
	c.want(false,
		"g: job 1 attempt 1 lease 4 parallel 3 [0 3]",
	)
	c.finish("g", 2, 0, 1, time.Second)
	c.want(false,
		"g: job 1 attempt 1 lease 4 parallel 4 [3 1]",
		"g: job 4 attempt 1 lease 5 parallel 1 [0 1]",
	)
}

// TestPlacement: only nodes of the pool, zone and labels that the job names.
func TestPlacement(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	for _, h := range []*volleyv1.Hello{
		{Name: "a", Pool: "p", Zone: "z1"},
		{Name: "b", Pool: "p", Zone: "z2", Labels: []*volleyv1.Label{{Key: "disk", Value: "nvme"}, {Key: "rack", Value: "7"}}},
		{Name: "c", Pool: "q", Zone: "z1", Labels: []*volleyv1.Label{{Key: "disk", Value: "hdd"}}},
	} {
		h.NodeId, h.Epoch, h.Capacity = h.Name, 1, &volleyv1.Resources{CpuMilli: 1000}
		c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
	}
	at := func(p *volleyv1.Placement) *volleyv1.JobSpec { return &volleyv1.JobSpec{Placement: p} }
	c.job(3, at(&volleyv1.Placement{Pool: "p", Zone: "z1"}))
	c.job(3, at(&volleyv1.Placement{Labels: []*volleyv1.Label{{Key: "rack", Value: "7"}, {Key: "disk", Value: "nvme"}}}))
	c.job(3, at(&volleyv1.Placement{Pool: "q", Labels: []*volleyv1.Label{{Key: "disk", Value: "nvme"}}}))
	c.want(false,
		"a: job 1 attempt 1 lease 1 parallel 1 [0 1]",
		"b: job 2 attempt 1 lease 2 parallel 1 [0 1]",
	)
}
