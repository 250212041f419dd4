// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWhatIsAskedFor(t *testing.T) {
	t.Parallel()
	for _, tt := range [][2]string{
		{resourcesText(&volleyv1.Resources{}), "1 CPU"},
		{resourcesText(&volleyv1.Resources{CpuMilli: 500, MemoryBytes: 1 << 30, Gpu: 2}), "0.5 CPU, 1 GiB, 2 GPUs"},
		{gpuRequestText(&volleyv1.Resources{Gpu: 2, GpuRequest: &volleyv1.GpuRequest{Model: "H200", MemoryBytes: 40 << 30}}), "2 GPUs (H200, 40 GiB or more)"},
		{gpuRequestText(&volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{ShareMilli: 250, MemoryBytes: 4 << 30}}), "1 GPU (0.25 of it, 4 GiB of its memory)"},
		{gpuRequestText(&volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{MigProfile: "1g.18gb"}}), "1 GPU (MIG 1g.18gb)"},
		{gpuRequestText(&volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Auto: true}}), "1 GPU (as many tasks per GPU as fit)"},
		{placementText(nil), ""},
		{placementText(&volleyv1.Placement{Pool: "a", Zone: "z", Labels: []*volleyv1.Label{{Key: "k", Value: "v"}}, Strategy: volleyv1.PlacementStrategy_PLACEMENT_STRATEGY_SPREAD}), "pool a, zone z, k=v, spread"},
		{multiNodeText(nil), ""},
		{multiNodeText(&volleyv1.MultiNode{Nodes: 1}), "1 node, 1 rank each"},
		{multiNodeText(&volleyv1.MultiNode{Nodes: 4, MinNodes: 2, RanksPerNode: 8, MainNode: 1, End: volleyv1.GangEnd_GANG_END_MAIN, ShareWorkers: true}), "2 to 4 nodes, 8 ranks each, ends with node 1, may share a worker"},
		{sizeCell(&volleyv1.Job{Size: 7}), "7"},
		{sizeCell(&volleyv1.Job{Size: 32, MultiNode: true, RanksPerNode: 8}), "4×8"},
		{sizeCell(&volleyv1.Job{Size: 32, MultiNode: true, RanksPerNode: 8, Nodes: 2}), "2×8"},
		{render.GPUSummary(nil), ""},
		{
			render.GPUSummary(&volleyv1.Attempt{DurationUs: 60e6, Gpu: &volleyv1.GpuUsage{Devices: []string{"GPU-5f2a1b0c-1"}, UtilizationMilli: 950, SmActiveMilli: 700, PeakMemoryBytes: 3 << 30, GpuMs: 60_000, EnergyMj: 5_000_000}}),
			"GPU-5f2a1b0c: 95% busy, 70% of the SMs, 3 GiB peak, 1m00s, 5 kJ, compute-bound",
		},
		{
			render.GPUSummary(&volleyv1.Attempt{DurationUs: 60e6, Gpu: &volleyv1.GpuUsage{UtilizationMilli: 950, SmActiveMilli: 300, DramMilli: proto.Uint32(810), TensorMilli: proto.Uint32(0), GpuMs: 60_000}}),
			"95% busy, 30% of the SMs, 0% of the tensor cores, 81% of the memory's bandwidth, 0 B peak, 1m00s, 0 J, memory-bound",
		},
		{
			render.GPUSummary(&volleyv1.Attempt{DurationUs: 60e6, Gpu: &volleyv1.GpuUsage{UtilizationMilli: 475, Split: true, MemoryBusyMilli: proto.Uint32(300), GpuMs: 30_000}}),
			"~48% busy, memory used 30% of the time, 0 B peak, 30s, 0 J",
		},
		{
			render.GPUSummary(&volleyv1.Attempt{DurationUs: 1e5, Gpu: &volleyv1.GpuUsage{Unmeasured: true, GpuMs: 100, EnergyMj: 9000}}),
			"100ms, 9 J, too short to measure",
		},
	} {
		if tt[0] != tt[1] {
			t.Errorf("got %q, want %q", tt[0], tt[1])
		}
	}
}

// TestRunningAttempt: of an attempt that runs the time so far is shown, and no
// zeros for what is measured at its end.
func TestRunningAttempt(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_000_000)
	at := &volleyv1.Attempt{Attempt: 1, StartedAt: now.Add(-90 * time.Second).UnixMilli(), Gpu: &volleyv1.GpuUsage{Devices: []string{"GPU-5f2a1b0c-1"}}}
	got := []string{render.AttemptTime(at, true, now), render.AttemptTime(at, false, now), render.GPUBusy(at), render.GPUMemory(at), render.GPUSummary(at)}
	if diff := cmp.Diff([]string{"1m30s", "0s", "-", "-", "GPU-5f2a1b0c"}, got); diff != "" {
		t.Error(diff)
	}
	at.DurationUs = 2_000_000
	if text := render.AttemptTime(at, true, now); text != "2s" {
		t.Errorf("one that was reported took %s", text)
	}
	// An attempt that was lost with its node has a time, and nothing else.
	got = []string{cpuTimeText(at), render.GPUBusy(at), render.GPUMemory(at), render.GPUSummary(at)}
	if diff := cmp.Diff([]string{"-", "-", "-", "GPU-5f2a1b0c"}, got); diff != "" {
		t.Error(diff)
	}
}

// TestAwayGPU: a GPU of a node that is not connected is READY for nobody.
func TestAwayGPU(t *testing.T) {
	t.Parallel()
	l := gpuListing(time.Now(), map[string]bool{"b": true})
	ready, failed := volleyv1.DeviceState_DEVICE_STATE_READY, volleyv1.DeviceState_DEVICE_STATE_FAILED
	var got []string
	for _, d := range []*volleyv1.DeviceInfo{{NodeId: "a", State: ready}, {NodeId: "b", State: ready}, {NodeId: "b", State: failed}} {
		for _, c := range l.Columns {
			if c.Name == "STATE" {
				got = append(got, c.Cell(d))
			}
		}
	}
	if diff := cmp.Diff([]string{"READY", "AWAY", "FAILED"}, got); diff != "" {
		t.Error(diff)
	}
}
