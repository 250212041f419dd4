// SPDX-License-Identifier: Apache-2.0

package render

import (
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestGPUVerdict(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		want         string
		seconds      int64
		devices      int
		gpuMs        int64
		busy, active uint32
		more         *volleyv1.GpuUsage // what else was measured
	}{
		{"", 0, 0, 0, 0, 0, nil},
		{"", 1, 1, 1000, 900, 900, nil},  // too short
		{"", 60, 1, 60_000, 900, 0, nil}, // not measured
		{"", 60, 1, 60_000, 900, 300, nil},
		{"idle", 60, 1, 60_000, 0, 0, nil},
		{"idle", 60, 1, 60_000, 10, 1, nil},
		{"waits for the host", 60, 1, 60_000, 300, 100, nil},
		{"waits for the host", 60, 8, 480_000, 300, 0, nil},
		{"compute-bound", 60, 1, 60_000, 950, 800, nil},
		{"compute-bound", 60, 2, 120_000, 950, 800, nil},
		{"compute-bound", 60, 1, 15_000, 240, 200, nil}, // all of its quarter
		{"waits for the host", 60, 1, 15_000, 60, 50, nil},
		{"memory-bound", 60, 1, 60_000, 950, 300, &volleyv1.GpuUsage{DramMilli: proto.Uint32(700)}},
		{"memory-bound", 60, 1, 15_000, 240, 60, &volleyv1.GpuUsage{DramMilli: proto.Uint32(200)}}, // of its quarter
		{"memory-bound", 60, 1, 60_000, 950, 0, &volleyv1.GpuUsage{MemoryBusyMilli: proto.Uint32(900)}},
		{"", 60, 1, 60_000, 950, 0, &volleyv1.GpuUsage{MemoryBusyMilli: proto.Uint32(700)}},
		{"compute-bound, tensor cores idle", 60, 1, 60_000, 950, 800, &volleyv1.GpuUsage{TensorMilli: proto.Uint32(0)}},
		{"compute-bound", 60, 1, 60_000, 950, 800, &volleyv1.GpuUsage{TensorMilli: proto.Uint32(300)}},
		{"", 60, 1, 30_000, 475, 400, &volleyv1.GpuUsage{Split: true}}, // not its own
		{"too short to measure", 0, 1, 100, 0, 0, &volleyv1.GpuUsage{Unmeasured: true}},
	} {
		at := &volleyv1.Attempt{DurationUs: tt.seconds * 1e6, Gpu: &volleyv1.GpuUsage{
			Devices: make([]string, tt.devices), GpuMs: tt.gpuMs, UtilizationMilli: tt.busy, SmActiveMilli: tt.active,
		}}
		if tt.more != nil {
			proto.Merge(at.Gpu, tt.more)
		}
		if got := GPUVerdict(at); got != tt.want {
			t.Errorf("%v is %q, want %q", at, got, tt.want)
		}
	}
	if GPUVerdict(&volleyv1.Attempt{DurationUs: 1e9}) != "" {
		t.Error("a word on no devices")
	}
}

func TestVerdict(t *testing.T) {
	t.Parallel()
	const no = -1
	// Busy, SM, tensor cores, bandwidth, time of memory.
	for _, tt := range []struct {
		g    GPULoad
		want string
	}{
		{GPULoad{no, no, no, no, no}, ""},
		{GPULoad{no, 0.9, 0.9, 0.9, 0.9}, ""},
		{GPULoad{0.01, no, no, no, no}, "idle"},
		{GPULoad{0, 0, 0, 0, 0}, "idle"},
		{GPULoad{0.3, 0.1, no, no, no}, "waits for the host"},
		{GPULoad{0.3, no, no, 0.9, no}, "waits for the host"},
		{GPULoad{0.95, no, no, no, no}, ""},
		{GPULoad{0.95, 0.3, 0.1, 0.3, no}, ""},
		{GPULoad{0.95, 0.8, 0.5, 0.3, no}, "compute-bound"},
		{GPULoad{0.95, 0.8, no, 0.3, no}, "compute-bound"},
		{GPULoad{0.95, 0.8, 0.005, 0.3, no}, "compute-bound, tensor cores idle"},
		{GPULoad{0.95, 0.8, 0, no, 0.1}, "compute-bound, tensor cores idle"},
		{GPULoad{0.95, 0.3, 0, 0.7, no}, "memory-bound"},
		{GPULoad{0.95, 0.7, 0.2, 0.8, no}, "memory-bound"},
		{GPULoad{0.95, 0.8, 0.2, 0.7, no}, "compute-bound"},
		{GPULoad{0.95, no, no, no, 0.85}, "memory-bound"},
		{GPULoad{0.95, no, no, no, 0.7}, ""},
		{GPULoad{0.95, 0.3, no, 0.1, 0.9}, ""}, // the bandwidth says more
	} {
		if got := tt.g.Verdict(); got != tt.want {
			t.Errorf("%+v is %q, want %q", tt.g, got, tt.want)
		}
	}
}
