// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const gib = 1 << 30

// onGPU asks for a part of a device for each task.
func onGPU(spec *volleyv1.JobSpec, n int64, share uint32) *volleyv1.JobSpec {
	spec.Resources = &volleyv1.Resources{CpuMilli: 100, Gpu: n}
	if share > 0 {
		spec.Resources.GpuRequest = &volleyv1.GpuRequest{ShareMilli: share}
	}
	return spec
}

func (c *cluster) devices(node string) []*volleyv1.DeviceInfo {
	c.Helper()
	r, err := c.cluster.ListDevices(c.Ctx, &volleyv1.ListDevicesRequest{Node: node})
	if err != nil {
		c.Fatal(err)
	}
	return r.GetDevices()
}

func (c *cluster) tasks(req *volleyv1.ListTasksRequest) *volleyv1.ListTasksResponse {
	c.Helper()
	r, err := c.cluster.ListTasks(c.Ctx, req)
	if err != nil {
		c.Fatal(err)
	}
	return r
}

// sampled waits until the worker's samples have come.
func (c *cluster) sampled(node string, ok func(dispatch.Activity) bool) {
	c.Helper()
	c.Until("samples of "+node, func(st *state.State) bool { return ok(c.Dispatch.Activity(st.WorkerByNode(node).Num)) })
}

func TestListDevices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	if got := c.devices(""); len(got) != 0 {
		t.Errorf("without nodes: %v", got)
	}
	mig := workertest.Devices("b", "NVIDIA H100", 1, 18*gib)
	mig[0].MigProfile = "1g.18gb"
	w := c.Worker(workertest.Options{NodeID: "id-a", Name: "a", Pool: "lab", Devices: workertest.Devices("a", "NVIDIA H200", 2, 141*gib), Run: dispatchtest.Hold})
	c.Worker(workertest.Options{NodeID: "id-b", Name: "b", Devices: mig, Run: dispatchtest.Hold})
	c.Worker(workertest.Options{NodeID: "id-c", Name: "c", CPUs: 2, Run: dispatchtest.Hold})
	share := c.submit(onGPU(array("share", 2), 1, 250))
	c.running(share, 2)
	whole := c.submit(onGPU(single("whole"), 1, 0))
	c.running(whole, 1)
	cpu := c.submit(array("cpu", 2))
	c.running(cpu, 2)

	got := c.devices("")
	if len(got) != 3 || got[2].GetMigProfile() != "1g.18gb" || got[2].GetNode() != "b" || len(got[2].GetTasks()) != 0 {
		t.Fatalf("%v", got)
	}
	// Both shares are on one device, so that the other is left whole.
	shared, other := got[0], got[1]
	if len(shared.GetTasks()) != 2 {
		shared, other = other, shared
	}
	want := &volleyv1.DeviceInfo{
		Uuid: shared.GetUuid(), Name: "NVIDIA H200", Node: "a", NodeId: "id-a", Position: shared.GetPosition(), MemoryBytes: 141 * gib, PciBusId: shared.GetPciBusId(),
		State: volleyv1.DeviceState_DEVICE_STATE_READY, UsedMilli: 500, UsedMemoryBytes: shared.GetUsedMemoryBytes(), Pool: "lab",
		Tasks: []*volleyv1.DeviceTask{
			{Task: share + ":0", JobName: "share", ShareMilli: 250}, {Task: share + ":1", JobName: "share", ShareMilli: 250},
		},
	}
	byTask := protocmp.SortRepeated(func(a, b *volleyv1.DeviceTask) bool { return a.GetTask() < b.GetTask() })
	if diff := cmp.Diff(want, shared, protocmp.Transform(), byTask, protocmp.IgnoreFields(&volleyv1.DeviceTask{}, "started_at")); diff != "" {
		t.Error(diff)
	}
	if used := shared.GetUsedMemoryBytes(); used < 70*gib || used > 71*gib {
		t.Errorf("half of a device of 141 GiB is %d bytes", used)
	}
	if len(other.GetTasks()) != 1 || other.GetTasks()[0].GetTask() != whole || other.GetUsedMilli() != 1000 || other.GetTasks()[0].GetStartedAt() == 0 {
		t.Errorf("the whole one: %v", other)
	}

	// What the worker says of the last second is there, and who is idle.
	var lease uint64
	n := c.number(whole)
	c.View(func(st *state.State) { lease = st.Job(n).Leases()[0] })
	w.Send(&volleyv1.ConnectRequest{Samples: &volleyv1.DeviceSamples{
		UtilizationMilli: []uint32{10, 20}, MemoryMib: []uint32{1024, 2048}, SmActiveMilli: []uint32{5, 6},
		Idle: []*volleyv1.IdleTask{{LeaseId: lease, Index: 0, IdleMs: 3_600_000}},
	}})
	c.sampled("id-a", func(a dispatch.Activity) bool { return len(a.Devices) == 2 })
	got = c.devices("a")
	if len(got) != 2 {
		t.Fatalf("of one node: %v", got)
	}
	for i, d := range got {
		s := d.GetSample()
		if s.GetUtilizationMilli() != uint32(10+10*i) || s.GetMemoryUsedBytes() != int64(i+1)*gib || s.GetSmActiveMilli() != uint32(5+i) || s.TensorMilli != nil || s.GetAt() == 0 {
			t.Errorf("sample of device %d: %v", i, s)
		}
		for _, k := range d.GetTasks() {
			if idle := k.GetIdleMs() >= 3_600_000; idle != (k.GetTask() == whole) {
				t.Errorf("task %s is idle for %d ms", k.GetTask(), k.GetIdleMs())
			}
		}
	}

	// Who holds a device in vain is part of the answer to why.
	why := func(id string) *volleyv1.ExplainJobResponse {
		t.Helper()
		r, err := c.ExplainJob(c.Ctx, &volleyv1.ExplainJobRequest{JobId: id})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	if r := why(whole); !strings.Contains(r.GetReason(), "; "+whole+" holds 1 GPU of a and has left it idle for 1h00m") || !strings.Contains(r.GetRemedy(), "volley queue set default --gpu-idle-reclaim") {
		t.Errorf("%v", r)
	}
	if r := why(share); strings.Contains(r.GetReason(), "nothing") {
		t.Errorf("%v", r)
	}

	// The same tasks from their side; those with devices first.
	r := c.tasks(&volleyv1.ListTasksRequest{})
	var ids []string
	for _, k := range r.GetTasks() {
		ids = append(ids, k.GetTask())
		switch {
		case k.GetJobName() == "cpu":
			if len(k.GetDevices()) != 0 || k.GetShareMilli() != 0 || k.GetIdleMs() != 0 {
				t.Errorf("%v", k)
			}
		case k.GetNode() != "a" || len(k.GetDevices()) != 1 || k.GetStartedAt() == 0 || k.GetAttempt() != 1 || k.GetResources().GetGpu() != 1:
			t.Errorf("%v", k)
		case k.GetTask() == whole && (k.GetIdleMs() < 3_600_000 || k.GetShareMilli() != 1000 || k.GetDevices()[0] != other.GetUuid()):
			t.Errorf("%v", k)
		}
	}
	if r.GetRunning() != 5 || len(ids) != 5 || !slices.Contains(ids[:3], whole) {
		t.Errorf("%d run: %v", r.GetRunning(), ids)
	}
	if r := c.tasks(&volleyv1.ListTasksRequest{Limit: 2}); r.GetRunning() != 5 || len(r.GetTasks()) != 2 || len(r.GetTasks()[1].GetDevices()) != 1 {
		t.Errorf("two of five: %v", r)
	}
	if r := c.tasks(&volleyv1.ListTasksRequest{Node: "id-b"}); r.GetRunning() != uint64(len(r.GetTasks())) || slices.ContainsFunc(r.GetTasks(), func(k *volleyv1.RunningTask) bool { return k.GetNode() != "b" }) {
		t.Errorf("of one node: %v", r)
	}
	_, err := c.cluster.ListTasks(c.Ctx, &volleyv1.ListTasksRequest{Limit: maxTasks + 1})
	wantStatus(t, err, codes.InvalidArgument, "limit 10001 is not in [1, 10000]")
	_, err = c.cluster.ListTasks(c.Ctx, &volleyv1.ListTasksRequest{Node: "nowhere"})
	wantStatus(t, err, codes.NotFound, `there is no node "nowhere"`)
	_, err = c.cluster.ListDevices(c.Ctx, &volleyv1.ListDevicesRequest{Node: "nowhere"})
	wantStatus(t, err, codes.NotFound, `there is no node "nowhere"`)

	// A worker that is away does nothing that is known.
	w.Cut()
	c.sampled("id-a", func(a dispatch.Activity) bool { return a.Devices == nil })
	for _, d := range c.devices("a") {
		if d.GetSample() != nil {
			t.Errorf("a sample of a worker that is away: %v", d)
		}
	}
}

// TestManyNodes: more than one view looks at.
func TestManyNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	const nodes = nodesPerView + 3
	for n := range nodes {
		id := fmt.Sprintf("n%d", n)
		c.Worker(workertest.Options{NodeID: id, Devices: workertest.Devices(id, "NVIDIA L4", 1, 24*gib), Run: dispatchtest.Hold})
	}
	c.running(c.submit(onGPU(array("all", nodes), 1, 0)), nodes)
	if got := c.devices(""); len(got) != nodes || got[nodes-1].GetUsedMilli() != 1000 {
		t.Errorf("%d devices", len(got))
	}
	if r := c.tasks(&volleyv1.ListTasksRequest{}); r.GetRunning() != nodes || len(r.GetTasks()) != nodes {
		t.Errorf("%d of %d tasks", len(r.GetTasks()), r.GetRunning())
	}
}

func TestCordonDevice(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	nodes := volleyv1.NewNodeServiceClient(c.Conn)
	c.Worker(workertest.Options{NodeID: "a", Devices: workertest.Devices("a", "NVIDIA H200", 2, 141*gib), Run: dispatchtest.Hold})
	c.Worker(workertest.Options{NodeID: "b", Devices: []*volleyv1.Device{{Uuid: "GPU-b-0", Name: "x"}}, Run: dispatchtest.Hold})
	cordon := func(device, reason string) (*volleyv1.DeviceInfo, error) {
		r, err := nodes.CordonDevice(c.Ctx, &volleyv1.CordonDeviceRequest{Device: device, Reason: reason})
		return r.GetDevice(), err
	}
	for _, tt := range []struct {
		device, reason string
		want           codes.Code
		text           string
	}{
		{"", "", codes.InvalidArgument, "want a UUID"},
		{"GPU-", "", codes.InvalidArgument, "at least 5 characters"},
		{"GPU-a", "", codes.FailedPrecondition, `several devices are called "GPU-a": GPU-a-0 on a, GPU-a-1 on a; give more of the UUID`},
		{"GPU-nothing", "", codes.NotFound, "volley gpu ls"},
		{"GPU-a-0", strings.Repeat("x", maxReason+1), codes.InvalidArgument, "reason has 1025 characters"},
	} {
		_, err := cordon(tt.device, tt.reason)
		wantStatus(t, err, tt.want, tt.text)
	}
	d, err := cordon("gpu-A-1", "a loose cable")
	if err != nil || d.GetUuid() != "GPU-a-1" || d.GetState() != volleyv1.DeviceState_DEVICE_STATE_CORDONED || d.GetReason() != "a loose cable" || d.GetSince() == 0 {
		t.Fatalf("%v, %v", d, err)
	}
	// Nobody gets it, whatever waits.
	all := c.submit(onGPU(array("all", 4), 1, 0))
	c.running(all, 2)
	if d := c.devices("a")[1]; d.GetUsedMilli() != 0 || len(d.GetTasks()) != 0 {
		t.Errorf("a task has a device that is out of use: %v", d)
	}
	r, err := nodes.UncordonDevice(c.Ctx, &volleyv1.UncordonDeviceRequest{Device: "GPU-a-1"})
	if err != nil || r.GetDevice().GetState() != volleyv1.DeviceState_DEVICE_STATE_READY || r.GetDevice().GetReason() != "" {
		t.Fatalf("%v, %v", r, err)
	}
	c.running(all, 3)
	// It holds over a restart of the coordinator.
	if _, err := cordon("GPU-b-0", ""); err != nil {
		t.Fatal(err)
	}
	c.Restart()
	if d := c.devices("b")[0]; d.GetState() != volleyv1.DeviceState_DEVICE_STATE_CORDONED {
		t.Errorf("after a restart: %v", d)
	}
}

// TestMovedDevice: a card that has moved is the one that is there.
func TestMovedDevice(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	card := workertest.Devices("x", "NVIDIA H200", 1, 141*gib)
	w := c.Worker(workertest.Options{NodeID: "a", Devices: card})
	w.Cut()
	c.Worker(workertest.Options{NodeID: "a", Epoch: 2, CPUs: 4})
	c.Worker(workertest.Options{NodeID: "b", Devices: card})
	states := map[string]volleyv1.DeviceState{}
	for _, d := range c.devices("") {
		states[d.GetNode()] = d.GetState()
	}
	if states["a"] != volleyv1.DeviceState_DEVICE_STATE_GONE || states["b"] != volleyv1.DeviceState_DEVICE_STATE_READY {
		t.Fatalf("%v", states)
	}
	r, err := volleyv1.NewNodeServiceClient(c.Conn).CordonDevice(c.Ctx, &volleyv1.CordonDeviceRequest{Device: "GPU-x-0"})
	if err != nil || r.GetDevice().GetNode() != "b" {
		t.Errorf("%v, %v", r, err)
	}
}

// TestDeviceFails: an event of a worker takes the device out of use and the task
// elsewhere.
func TestDeviceFails(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	// Six devices: one of them out of use is less than a fifth.
	bad := c.Worker(workertest.Options{NodeID: "bad", Devices: workertest.Devices("bad", "NVIDIA H200", 1, 141*gib), Run: dispatchtest.Hold})
	job := c.submit(onGPU(single("train"), 1, 0))
	c.running(job, 1)
	c.Worker(workertest.Options{NodeID: "good", Devices: workertest.Devices("good", "NVIDIA H200", 5, 141*gib), Run: dispatchtest.Hold})
	bad.Send(&volleyv1.ConnectRequest{DeviceEvents: []*volleyv1.DeviceEvent{{
		Uuid: "GPU-bad-0", Health: volleyv1.DeviceHealth_DEVICE_HEALTH_FAILED, Xid: 79, Reason: "GPU has fallen off the bus" + strings.Repeat("!", 2000), AtMs: 1,
	}}})
	n := c.number(job)
	c.Until("the task runs elsewhere", func(st *state.State) bool {
		good := st.WorkerByNode("good")
		return st.Job(n).Counts().GetRunning() == 1 && len(good.Leases()) == 1
	})
	d := c.devices("bad")[0]
	if d.GetState() != volleyv1.DeviceState_DEVICE_STATE_FAILED || d.GetXid() != 79 || !strings.Contains(d.GetReason(), "fallen off the bus") || len(d.GetReason()) > 1100 {
		t.Errorf("%v", d)
	}
	task := c.describe(job).GetChild()
	if len(task.GetAttempts()) != 2 || !strings.Contains(task.GetAttempts()[0].GetStatusReason()+task.GetAttempts()[0].GetReason(), "79") {
		t.Errorf("%v", task)
	}
}

func TestQueues(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	queues := volleyv1.NewQueueServiceClient(c.Conn)
	put := func(q *volleyv1.Queue) error {
		r, err := queues.PutQueue(c.Ctx, &volleyv1.PutQueueRequest{Queue: q})
		if err == nil && !proto.Equal(r.GetQueue(), q) {
			t.Errorf("%v became %v", q, r.GetQueue())
		}
		return err
	}
	for _, q := range []*volleyv1.Queue{nil, {}, {Name: "a b"}, {Name: strings.Repeat("x", 129)}, {Name: "q", GpuIdleReclaimMs: -1}, {Name: "q", GpuIdleReclaimMs: 999}, {Name: "q", GpuIdleReclaimMs: maxQueueTimeoutMS + 1}} {
		wantStatus(t, put(q), codes.InvalidArgument, "queue.")
	}
	for range 2 { // again is no error
		if err := put(&volleyv1.Queue{Name: "night", CpuOnGpuNodes: true, GpuIdleReclaimMs: 600_000}); err != nil {
			t.Fatal(err)
		}
	}
	c.Worker(workertest.Options{NodeID: "a", CPUs: 1, Run: dispatchtest.Hold})
	spec := array("wait", 5)
	spec.Queue = "day"
	c.running(c.submit(spec), 1)
	list := func() []*volleyv1.QueueInfo {
		t.Helper()
		r, err := queues.ListQueues(c.Ctx, &volleyv1.ListQueuesRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetQueues()
	}
	got := list()
	if len(got) != 2 || got[0].GetQueue().GetName() != "day" || got[0].GetJobs() != 1 || got[0].GetRunning()+got[0].GetRunnable() != 5 || got[0].GetRunning() == 0 {
		t.Errorf("%v", got)
	}
	want := &volleyv1.QueueInfo{Queue: &volleyv1.Queue{Name: "night", CpuOnGpuNodes: true, GpuIdleReclaimMs: 600_000}, Configured: true}
	if diff := cmp.Diff(want, got[len(got)-1], protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	c.Restart()
	queues = volleyv1.NewQueueServiceClient(c.Conn)
	if diff := cmp.Diff(want, list()[1], protocmp.Transform()); diff != "" {
		t.Errorf("after a restart: %s", diff)
	}
	del := func(name string) error {
		_, err := queues.DeleteQueue(c.Ctx, &volleyv1.DeleteQueueRequest{Name: name})
		return err
	}
	wantStatus(t, del(""), codes.InvalidArgument, "name is empty")
	wantStatus(t, del("day"), codes.NotFound, `queue "day"`)
	if err := del("night"); err != nil {
		t.Error(err)
	}
	wantStatus(t, del("night"), codes.NotFound, "nothing was set")
}
