// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func gpus(n int64, req *volleyv1.GpuRequest) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: n, GpuRequest: req}}
}

func cards(node string, n int) (list []*volleyv1.Device) {
	for i := range n {
		list = append(list, device(fmt.Sprintf("%s-%d", node, i), "NVIDIA H200"))
	}
	return list
}

// TestPlanDevices: a lease for each set of devices, topped up where least is left,
// and taken back from at the end, also for another device of the same node.
func TestPlanDevices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.hello("a", 8, cards("a", 4)...)
	c.job(3, gpus(2, nil))
	c.want(false,
		"a: job 1 attempt 1 lease 1 parallel 1 [0 1] devices [0 1]",
		"a: job 1 attempt 1 lease 2 parallel 1 [1 1] devices [2 3]",
	)
	c.finish("a", 1, 0, 1, time.Second)
	c.want(false, "a: job 1 attempt 1 lease 3 parallel 1 [2 1] devices [0 1]")
	c.finish("a", 2, 1, 1, time.Second)
	c.finish("a", 3, 2, 1, time.Second)
	c.want(false)

	// Short tasks: each lease has its own backlog.
	c.job(100, gpus(2, nil))
	c.want(false,
		"a: job 2 attempt 1 lease 4 parallel 1 [0 1] devices [0 1]",
		"a: job 2 attempt 1 lease 5 parallel 1 [1 1] devices [2 3]",
	)
	c.finish("a", 4, 0, 1, 10*time.Millisecond)
	c.want(false,
		"a: job 2 attempt 1 lease 6 parallel 1 [2 20] devices [0 1]",
		"a: job 2 attempt 1 lease 5 parallel 1 [22 18]",
	)
	c.finish("a", 6, 2, 12, 10*time.Millisecond)
	c.want(false, "a: job 2 attempt 1 lease 6 parallel 1 [40 7]")
}

// TestPlanBusyGPULast: a GPU on which others compute comes after those of other nodes too, and is still used.
func TestPlanBusyGPULast(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{
		Hello:       &volleyv1.Hello{NodeId: "a", Name: "a", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 8000}, Devices: cards("a", 2)},
		ForeignUses: []*volleyv1.ForeignUse{{Uuid: "a-0", Computes: true}},
	}}})
	c.hello("b", 8, cards("b", 2)...)
	c.job(4, gpus(1, nil))
	c.want(false,
		"a: job 1 attempt 1 lease 1 parallel 1 [0 1] devices [1]",
		"b: job 1 attempt 1 lease 2 parallel 1 [1 1] devices [0]",
		"b: job 1 attempt 1 lease 3 parallel 1 [2 1] devices [1]",
		"a: job 1 attempt 1 lease 4 parallel 1 [3 1] devices [0]",
	)
}
