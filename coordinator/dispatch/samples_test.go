// SPDX-License-Identifier: Apache-2.0

package dispatch_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// activity waits for what a worker is said to do.
func (c *cluster) activity(node, what string, ok func(dispatch.Activity) bool) (a dispatch.Activity) {
	c.Helper()
	c.Until(what, func(s *state.State) bool {
		w := s.WorkerByNode(node)
		if w == nil {
			return false
		}
		a = c.Dispatch.Activity(w.Num)
		return ok(a)
	})
	return a
}

func TestSamples(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	w := c.Worker(workertest.Options{NodeID: "a", Devices: workertest.Devices("a", "NVIDIA H200", 3, 1<<30)})
	begin := time.Now()
	if a := c.activity("a", "it is known", func(dispatch.Activity) bool { return true }); a.Devices != nil || a.Idle != nil {
		t.Errorf("before the first sample: %v", a)
	}
	w.Send(&volleyv1.ConnectRequest{Samples: &volleyv1.DeviceSamples{
		UtilizationMilli: []uint32{100, 200, 300}, MemoryMib: []uint32{1, 2, 3}, PowerMw: []uint32{10, 20, 30}, TemperatureC: []uint32{40, 41, 42},
		SmActiveMilli: []uint32{1, 2, 0}, SmClockMhz: []uint32{1980, 1980, 345}, ClockReasons: []uint64{0, 4, 1},
		Idle: []*volleyv1.IdleTask{{LeaseId: 7, Index: 3, IdleMs: 60_000}, {LeaseId: 8, IdleMs: 0}},
	}})
	seen := func(uuid string, milli uint32) func(dispatch.Activity) bool {
		return func(a dispatch.Activity) bool { return a.Devices[uuid].GetUtilizationMilli() == milli }
	}
	a := c.activity("a", "the first sample", seen("GPU-a-0", 100))
	want := map[string]*volleyv1.DeviceSample{
		"GPU-a-0": {UtilizationMilli: 100, MemoryUsedBytes: 1 << 20, PowerMw: 10, TemperatureC: 40, SmActiveMilli: proto.Uint32(1), SmClockMhz: 1980},
		"GPU-a-1": {UtilizationMilli: 200, MemoryUsedBytes: 2 << 20, PowerMw: 20, TemperatureC: 41, SmActiveMilli: proto.Uint32(2), SmClockMhz: 1980, ClockReasons: 4},
		"GPU-a-2": {UtilizationMilli: 300, MemoryUsedBytes: 3 << 20, PowerMw: 30, TemperatureC: 42, SmActiveMilli: proto.Uint32(0), SmClockMhz: 345, ClockReasons: 1},
	}
	if diff := cmp.Diff(want, a.Devices, protocmp.Transform(), protocmp.IgnoreFields(&volleyv1.DeviceSample{}, "at")); diff != "" {
		t.Error(diff)
	}
	for uuid, s := range a.Devices {
		if s.GetAt() < begin.UnixMilli() || s.GetAt() > time.Now().UnixMilli() {
			t.Errorf("%s came at %d", uuid, s.GetAt())
		}
	}
	idle := a.Idle[dispatch.TaskRef{Lease: 7, Index: 3}]
	if len(a.Idle) != 1 || idle < time.Minute || idle > time.Minute+time.Since(begin) {
		t.Errorf("idle: %v", a.Idle)
	}

	// Only what has changed, and nobody is idle any more.
	w.Send(&volleyv1.ConnectRequest{Samples: &volleyv1.DeviceSamples{Positions: []uint32{1}, UtilizationMilli: []uint32{950}}})
	a = c.activity("a", "the second sample", seen("GPU-a-1", 950))
	if a.Devices["GPU-a-0"].GetUtilizationMilli() != 100 || a.Devices["GPU-a-1"].SmActiveMilli != nil || len(a.Idle) != 0 {
		t.Errorf("after a part: %v", a)
	}

	// What does not fit is passed over, and the session goes on.
	for _, bad := range []*volleyv1.DeviceSamples{
		{Positions: []uint32{3}, UtilizationMilli: []uint32{1}},
		{Positions: []uint32{0, 1}, UtilizationMilli: []uint32{1}},
		{UtilizationMilli: []uint32{1}},
		{Positions: []uint32{0}, UtilizationMilli: []uint32{1}, ClockReasons: []uint64{1, 2}},
	} {
		w.Send(&volleyv1.ConnectRequest{Samples: bad})
	}
	w.Send(&volleyv1.ConnectRequest{Samples: &volleyv1.DeviceSamples{Positions: []uint32{2}, UtilizationMilli: []uint32{1}}})
	a = c.activity("a", "the last sample", seen("GPU-a-2", 1))
	if a.Devices["GPU-a-0"].GetUtilizationMilli() != 100 || a.Devices["GPU-a-1"].GetUtilizationMilli() != 950 {
		t.Errorf("bad samples were taken: %v", a)
	}

	// They go with the session.
	w.Cut()
	c.activity("a", "nothing is known of one that is away", func(a dispatch.Activity) bool { return a.Devices == nil })
	c.Connect(w)
	if a := c.activity("a", "it is back", func(dispatch.Activity) bool { return true }); a.Devices != nil {
		t.Errorf("samples of an earlier session: %v", a)
	}
}

// TestSamplesOfNothing: a worker without devices may say anything.
func TestSamplesOfNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	w := c.Worker(workertest.Options{NodeID: "a"})
	for _, m := range []*volleyv1.DeviceSamples{
		{}, {Positions: []uint32{0}}, {UtilizationMilli: []uint32{1}}, {Idle: []*volleyv1.IdleTask{{LeaseId: 1, IdleMs: 1 << 62}}},
	} {
		w.Send(&volleyv1.ConnectRequest{Samples: m})
	}
	a := c.activity("a", "something is idle", func(a dispatch.Activity) bool { return len(a.Idle) > 0 })
	if len(a.Devices) != 0 || a.Idle[dispatch.TaskRef{Lease: 1}] <= 0 {
		t.Errorf("%v", a)
	}
}

func TestTaskSamples(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	w := c.Worker(workertest.Options{NodeID: "a"})
	task := func(what string, lease uint64, ok func(dispatch.TaskActivity) bool) dispatch.TaskActivity {
		t.Helper()
		var a dispatch.TaskActivity
		c.Until(what, func(s *state.State) bool {
			n := s.WorkerByNode("a")
			if n == nil {
				return false
			}
			a = c.Dispatch.Task(n.Num, dispatch.TaskRef{Lease: lease, Index: 3})
			return ok(a)
		})
		return a
	}
	send := func(m *volleyv1.TaskSamples) { w.Send(&volleyv1.ConnectRequest{TaskSamples: m}) }
	send(&volleyv1.TaskSamples{
		LeaseId: []uint64{1, 2}, Index: []uint64{3, 3}, CpuMilli: []uint32{1501, 1}, MemoryMib: []uint32{0, 11}, GpuUtilizationMilli: []uint32{0, 251}, GpuMemoryMib: []uint32{0, 1}, KeepMs: 60_000,
	})
	one := task("a sample", 1, func(a dispatch.TaskActivity) bool { return a.CPUMilli != nil })
	if *one.CPUMilli != 1500 || one.MemoryBytes != nil || one.GPUMilli != nil || one.GPUMemoryBytes != nil {
		t.Errorf("the first: %+v", one)
	}
	two := task("a sample", 2, func(a dispatch.TaskActivity) bool { return a.CPUMilli != nil })
	if *two.CPUMilli != 0 || *two.MemoryBytes != 10<<20 || *two.GPUMilli != 250 || *two.GPUMemoryBytes != 0 {
		t.Errorf("the second: %+v", two)
	}
	// What makes no sense is passed over, and the next counts; so does one without
	// time to live.
	send(&volleyv1.TaskSamples{LeaseId: []uint64{1}, CpuMilli: []uint32{1}, KeepMs: 60_000})
	send(&volleyv1.TaskSamples{LeaseId: []uint64{1}, Index: []uint64{3}, CpuMilli: []uint32{1, 2}, KeepMs: 60_000})
	send(&volleyv1.TaskSamples{LeaseId: []uint64{2}, Index: []uint64{3}, CpuMilli: []uint32{7}})
	if a := task("the second to be forgotten", 2, func(a dispatch.TaskActivity) bool { return a.CPUMilli == nil }); a != (dispatch.TaskActivity{}) {
		t.Errorf("forgotten: %+v", a)
	}
	if a := task("the first", 1, func(dispatch.TaskActivity) bool { return true }); a.CPUMilli == nil || *a.CPUMilli != 1500 {
		t.Errorf("the first, after nonsense: %+v", a)
	}
}
