// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestGPUsOutliveWorker: a worker, and then the coordinator, is killed and started
// again while tasks hold devices. They go on, each runs once, and nobody else is
// given what they have.
func TestGPUsOutliveWorker(t *testing.T) {
	t.Parallel()
	const tasks = 24
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.args = append(c.args, "--worker-reconnect", "25s") // a busy machine takes seconds to start a worker
	c.startCoordinator()
	script := "devices: [{count: 3, name: NVIDIA H200, memory: 141GiB}]\n"
	c.startGPUs(map[string]string{"w1": script})
	cl := c.client(ctx)
	before := c.devices(ctx, 3)
	record := filepath.Join(c.dir, "record")
	line := `"half/$VOLLEY_INDEX/$VOLLEY_ATTEMPT $CUDA_VISIBLE_DEVICES $VOLLEY_GPU_SHARE ${VOLLEY_GPU_MEMORY:-0}"`
	r, err := cl.Submit(ctx, client.Submission{Spec: &volleyv1.JobSpec{
		Name:      "half",
		Run:       fmt.Sprintf("echo + %s >> %s; sleep 0.5; echo - %s >> %s", line, record, line, record),
		Resources: &volleyv1.Resources{CpuMilli: 1000, Gpu: 1, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 500}},
		Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: tasks}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	begun := func(n int) {
		t.Helper()
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			have := 0
			for _, x := range c.records("record") {
				if x.begins {
					have++
				}
			}
			if have >= n {
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				t.Fatalf("%d tasks have begun, want %d", have, n)
			}
		}
	}
	begun(4)
	c.killWorker("w1")
	c.startGPUs(map[string]string{"w1": script})
	begun(10)
	c.killCoordinator()
	c.startCoordinator()
	begun(16)
	c.killWorker("w1")
	c.startGPUs(map[string]string{"w1": script})
	for j, err := range cl.Watch(ctx, r.GetJobId(), 20*time.Millisecond) {
		if err != nil {
			t.Fatal(err)
		}
		if terminal(j) && (j.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED || j.GetLostAttempts() != 0) {
			t.Errorf("the job is %v", j)
		}
	}
	open, starts := map[string]int{}, map[string]int{}
	for _, x := range c.records("record") {
		if x.begins {
			starts[x.task]++
		}
		for _, uuid := range x.uuids {
			if open[uuid] += x.share; !x.begins {
				open[uuid] -= 2 * x.share
			}
			if open[uuid] > 1000 {
				t.Errorf("with %s, %d thousandths of %s are taken", x.task, open[uuid], uuid)
			}
		}
	}
	if len(open) != 3 || len(starts) != tasks {
		t.Errorf("%d tasks ran on %d devices", len(starts), len(open))
	}
	for task, n := range starts {
		if n != 1 {
			t.Errorf("%s began %d times", task, n)
		}
	}
	after := c.devices(ctx, 3)
	for i, d := range after {
		if d.GetUuid() != before[i].GetUuid() || d.GetUsedMilli() != 0 || d.GetState() != volleyv1.DeviceState_DEVICE_STATE_READY || open[d.GetUuid()] != 0 {
			t.Errorf("device %d was %v and is %v; %d thousandths are open", i, before[i], d, open[d.GetUuid()])
		}
	}
}
