// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func needing(cpus, gpus, memory int64) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Resources: &volleyv1.Resources{CpuMilli: cpus * 1000, Gpu: gpus, MemoryBytes: memory}}
}

// A kept worker gives a later array the CPUs that the waiting task cannot use, and no more: that task still
// starts as soon as enough of those before it have ended.
func TestSpareCPUsOfKeptWorker(t *testing.T) {
	t.Parallel()
	const half = 1 << 33 // of the memory of a node
	for name, tt := range map[string]struct {
		// Two tasks run, on a node with 8 CPUs and 2 GPUs.
		running, waiting *volleyv1.JobSpec
		spare            uint64
		// ends is how many of the two must end for the waiting task.
		ends int
	}{
		"equal tasks with a GPU":  {needing(2, 1, 0), needing(2, 1, 0), 4, 1},
		"it needs more CPUs":      {needing(1, 1, 0), needing(4, 1, 0), 3, 1},
		"it needs both GPUs":      {needing(2, 1, 0), needing(5, 2, 0), 3, 2},
		"it needs the whole node": {needing(2, 1, 0), needing(8, 2, 0), 0, 2},
		"memory is scarce":        {needing(2, 0, half), needing(2, 0, half), 4, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newPreemptCluster(t)
			c.hello("a", 8, cards("a", 2)...)
			running := c.submit("ann", "", 2, tt.running)
			c.run(time.Second)
			waiting := c.submit("ann", "", 1, tt.waiting)
			c.run(time.Second)
			later := c.submit("ann", "", 100, needing(1, 0, 0))
			c.run(time.Second)
			if got := c.st.Job(later).Slots(); got != tt.spare {
				t.Fatalf("%d CPUs of the later array, want %d", got, tt.spare)
			}
			for range tt.ends {
				for task := range c.st.TasksOf(c.st.Lease(c.st.Job(running).Leases()[0])) {
					c.end(task, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
					break
				}
				c.run(time.Second)
			}
			if j := c.st.Job(waiting); j.Ready() > 0 {
				t.Errorf("it waits: %s", ExplainWith(c.st, j, nil, Hints{}).GetReason())
			}
		})
	}
}
