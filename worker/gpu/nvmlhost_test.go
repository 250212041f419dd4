// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import (
	"slices"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/server"
)

func TestNVMLWithoutOwnMemory(t *testing.T) {
	t.Parallel()
	for _, answer := range []nvml.Return{nvml.ERROR_NOT_SUPPORTED, nvml.SUCCESS} {
		root := t.TempDir()
		write(t, root, "proc/meminfo", "MemTotal:       125829120 kB\nMemFree: 1 kB\n")
		m := newMockNVML(t, 1, nil)
		m.Devices[0].(*server.Device).GetMemoryInfoFunc = func() (nvml.Memory, nvml.Return) { return nvml.Memory{}, answer }
		m.cards[0].refuse["memory"] = nvml.ERROR_NOT_SUPPORTED
		m.cards[0].compute = []nvml.ProcessInfo{{Pid: 7, UsedGpuMemory: 70 * gib}}
		source := openMock(t, m, root)
		var s Sample
		if err := source.Read(&s); err != nil {
			t.Fatal(err)
		}
		if used, _ := s.Readings[0].Get(MemoryUsed); used != 70*gib || source.Devices()[0].Memory != 120*gib {
			t.Errorf("answer %d: %d of %d bytes are used", answer, used, source.Devices()[0].Memory)
		}
	}
}

func TestNVMLComputeModeAndKinds(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	m := newMockNVML(t, 1, nil)
	m.cards[0].mode = nvml.COMPUTEMODE_EXCLUSIVE_PROCESS
	m.cards[0].compute = []nvml.ProcessInfo{{Pid: 7}}
	m.cards[0].graphics = []nvml.ProcessInfo{{Pid: 7}, {Pid: 8}}
	source := openMock(t, m, root)
	want := func(mode uint64, kinds ...ProcessKind) {
		t.Helper()
		var s Sample
		if err := source.Read(&s); err != nil {
			t.Fatal(err)
		}
		got, _ := s.Readings[0].Get(ComputeMode)
		if got != mode || !slices.EqualFunc(s.Processes, kinds, func(p Process, k ProcessKind) bool { return p.Kind == k }) {
			t.Errorf("mode %d and %+v, want %d and the kinds %v", got, s.Processes, mode, kinds)
		}
	}
	want(ModeExclusive, ComputeProcess, GraphicsProcess)
	write(t, root, "tmp/nvidia-mps/control", "")
	write(t, root, "proc/7/comm", "nvidia-cuda-mps\n")
	want(ModeDefault, MPSServer, GraphicsProcess)
}
