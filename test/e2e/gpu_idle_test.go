// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestIdleGPUs: a task that holds a GPU and does nothing with it is named by why,
// show and top; once its queue takes idle GPUs back, it is queued again, and fails the
// second time. One that works beside it goes on.
func TestIdleGPUs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	c.startGPUs(map[string]string{"w1": `
devices:
  - {count: 2, name: NVIDIA H200, memory: 141GiB}
tasks:
  - {match: "1:*", utilization: 0, sm: 0, occupancy: 0, tensor: 0, dram: 0, memory: 20GiB}
`})
	cl := c.client(ctx)
	c.devices(ctx, 2)
	submit := func(name string) string {
		t.Helper()
		r, err := cl.Submit(ctx, client.Submission{Spec: &volleyv1.JobSpec{
			Name: name, Queue: "notebooks", Run: "while [ ! -e " + c.dir + "/goal ]; do sleep 0.2; done",
			Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 1}},
			Resources: &volleyv1.Resources{CpuMilli: 100, Gpu: 1}, Retry: &volleyv1.Retry{Attempts: 1},
		}})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetJobId()
	}
	idle, busy := submit("idle"), submit("busy")
	if idle != "1" {
		t.Fatalf("the first job is %s: the script is for job 1", idle)
	}

	waittest.UntilContext(ctx, t, "why names the idle task", func() bool {
		r, err := cl.Explain(ctx, client.Ref{ID: idle})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(r.GetReason(), idle+":0 holds 1 GPU of w1 and has left it idle for ") &&
			strings.Contains(r.GetRemedy(), "volley queue set notebooks")
	})
	out, stderr, code := c.run(nil, "top", "--once")
	if code != 0 || !strings.Contains(out, "idle") {
		t.Errorf("top, %d: %s%s", code, out, stderr)
	}
	if out, stderr, code = c.run(nil, "show", idle); code != 0 || !strings.Contains(out, "has left it idle for ") {
		t.Errorf("show, %d: %s%s", code, out, stderr)
	}
	out, stderr, code = c.run(nil, "queue", "set", "notebooks", "--gpu-idle-reclaim", "6s")
	if code != 0 {
		t.Fatalf("queue set, %d: %s%s", code, out, stderr)
	}
	j := c.waitFor(ctx, idle, func(j *volleyv1.Job) bool { return j.GetStoppedAt() > 0 })
	tasks := func(id string) []*volleyv1.Attempt {
		t.Helper()
		d, err := cl.Describe(ctx, false, id+":0")
		if err != nil || len(d) != 1 {
			t.Fatalf("%v, %v", d, err)
		}
		return d[0].GetChild().GetAttempts()
	}
	if a := tasks(idle); j.GetState() != volleyv1.JobState_JOB_STATE_FAILED || len(a) != 2 ||
		!strings.Contains(a[0].GetStatusReason(), "it held 1 GPU for ") || !strings.HasSuffix(a[1].GetStatusReason(), "for the second time") {
		t.Errorf("%v\n%v", j, a)
	}
	if a := tasks(busy); len(a) != 1 || a[0].GetStatusReason() != "" {
		t.Errorf("the task that works: %v", a)
	}
	c.write("goal", "")
	if j := c.waitFor(ctx, busy, func(j *volleyv1.Job) bool { return j.GetStoppedAt() > 0 }); j.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("%v", j)
	}
}
