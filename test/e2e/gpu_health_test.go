// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Codes of NVIDIA's driver: those that a program causes, and those after which a
// device is of no use.
var (
	programXIDs  = []int{8, 11, 13, 25, 31, 32, 43, 45, 68, 69, 80, 126, 137, 139}
	hardwareXIDs = []int{46, 48, 54, 57, 58, 59, 61, 62, 64, 74, 78, 79, 94, 95, 109, 110, 119, 120, 136, 140, 143, 151, 155, 156, 158, 159}
)

// TestXIDs: each of 40 codes comes to a device that runs a task. A device that has
// failed is taken out of use, and its task runs elsewhere, uncharged; a fault of a
// program changes nothing.
func TestXIDs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	// Two nodes have a device of a model of its own for each code, so that the test
	// knows where a task runs and where it runs next. The devices of the third one
	// are many enough for 26 others to fail without a doubt whether it is they.
	codes := slices.Concat(programXIDs, hardwareXIDs)
	scripts := map[string]string{"w3": "devices: [{count: 64, name: Spare, memory: 16GiB}]\n"}
	for _, node := range []string{"w1", "w2"} {
		var devices, events strings.Builder
		for i, code := range codes {
			fmt.Fprintf(&devices, "  - {name: NVIDIA M%d, memory: 16GiB}\n", code)
			fmt.Fprintf(&events, "  - {device: %d, xid: %d, trigger: %s}\n", i, code, c.trigger(node, code))
		}
		scripts[node] = "devices:\n" + devices.String() + "events:\n" + events.String()
	}
	c.startGPUs(scripts)
	cl := c.client(ctx)
	nodes := map[string]string{}
	for _, d := range c.devices(ctx, 2*len(codes)+64) {
		nodes[d.GetUuid()] = d.GetNode()
	}
	record, goal := filepath.Join(c.dir, "record"), filepath.Join(c.dir, "goal")
	line := `"$VOLLEY_JOB_NAME/$VOLLEY_ATTEMPT $CUDA_VISIBLE_DEVICES 1 0"`
	jobs := map[int]string{}
	for _, code := range codes {
		r, err := cl.Submit(ctx, client.Submission{Spec: &volleyv1.JobSpec{
			Name: fmt.Sprint("xid", code),
			Run:  fmt.Sprintf(`echo + %s >> %s; while [ ! -e %s ]; do sleep 1; done`, line, record, goal),
			Resources: &volleyv1.Resources{
				CpuMilli: 500, Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Model: fmt.Sprint("M", code)},
			},
		}})
		if err != nil {
			t.Fatal(err)
		}
		jobs[code] = r.GetJobId()
	}
	// starts are the devices on which the task of a code has been started.
	starts := func(code int) (uuids []string) {
		for _, r := range c.records("record") {
			if strings.HasPrefix(r.task, fmt.Sprintf("xid%d/", code)) {
				uuids = append(uuids, r.uuids[0])
			}
		}
		return uuids
	}

	fire := func(code int) (uuid string) {
		uuid = starts(code)[0]
		if err := os.WriteFile(c.trigger(nodes[uuid], code), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return uuid
	}
	for _, code := range codes {
		waittest.UntilContext(ctx, t, fmt.Sprintf("the task of XID %d starts", code), func() bool { return len(starts(code)) == 1 })
	}
	failed := map[string]int{}
	// They come before the others, in the order of the script: what they do is done
	// when the last of those has been seen to.
	for _, code := range programXIDs {
		fire(code)
	}
	var slowest time.Duration
	for _, code := range hardwareXIDs {
		begin := time.Now()
		uuid := fire(code)
		failed[uuid] = code
		waittest.UntilContext(ctx, t, fmt.Sprintf("the task of XID %d starts elsewhere", code), func() bool { return len(starts(code)) == 2 })
		took := time.Since(begin)
		slowest = max(slowest, took)
		if again := starts(code)[1]; again == uuid {
			t.Errorf("after XID %d the task is on the same device again", code)
		}
	}
	t.Logf("from the event to the task's start on another device: %v at most (of which a script takes up to 50 ms to see its trigger)", slowest)
	if *timing && slowest > 2*time.Second {
		t.Errorf("%v are more than 2 s", slowest)
	}
	for _, d := range c.devices(ctx, len(nodes)) {
		code, want := failed[d.GetUuid()], volleyv1.DeviceState_DEVICE_STATE_READY
		if code != 0 {
			want = volleyv1.DeviceState_DEVICE_STATE_FAILED
		}
		if d.GetState() != want || code != 0 && (d.GetXid() != uint32(code) || !strings.Contains(d.GetReason(), fmt.Sprintf("XID %d", code))) {
			t.Errorf("after XID %d: %v", code, d)
		}
	}
	if err := os.WriteFile(goal, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, code := range codes {
		var last *volleyv1.Job
		for j, err := range cl.Watch(ctx, jobs[code], 20*time.Millisecond) {
			if err != nil {
				t.Fatal(err)
			}
			last = j
		}
		// It had one attempt, and has succeeded: none was charged.
		if last.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
			t.Errorf("XID %d: the job is %v", code, last)
		}
		runs := 1
		if slices.Contains(hardwareXIDs, code) {
			runs = 2
		}
		if n := len(starts(code)); n != runs {
			t.Errorf("XID %d: the task ran %d times, want %d", code, n, runs)
		}
		for task, err := range cl.Children(ctx, &volleyv1.ListChildrenRequest{JobId: jobs[code]}) {
			if err != nil {
				t.Fatal(err)
			}
			if a := task.GetAttempts(); len(a) != runs || runs == 2 && !strings.Contains(a[0].GetReason()+a[0].GetStatusReason(), fmt.Sprintf("XID %d", code)) {
				t.Errorf("XID %d: attempts %v", code, a)
			}
		}
	}
}

// trigger is the file that makes a device of a node say an XID.
func (c *cluster) trigger(node string, code int) string {
	return filepath.Join(c.dir, fmt.Sprintf("%s-xid-%d", node, code))
}
