// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/server"
	"github.com/google/go-cmp/cmp"
)

func TestNVMLDevices(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	write(t, root, "sys/bus/pci/devices/0000:1b:00.0/numa_node", "0\n")
	write(t, root, "sys/bus/pci/devices/0000:1c:00.0/numa_node", "-1\n")
	write(t, root, "proc/driver/nvidia/capabilities/gpu1/mig/gi7/access", "DeviceFileMinor: 66\nDeviceFileMode: 292\n")
	write(t, root, "proc/driver/nvidia/capabilities/gpu1/mig/gi7/ci0/access", "DeviceFileMinor: 67\nDeviceFileMode: 292\n")
	m := newMockNVML(t, 2, map[int]int{1: 2})
	s := openMock(t, m, root)
	devices := s.Devices()
	whole, _ := m.Devices[0].GetUUID()
	parent, _ := m.Devices[1].GetUUID()
	want := []Device{
		{
			UUID: whole, Name: "NVIDIA H200 141GB HBM3e", Memory: 144384 << 20, PCI: "00000000:1B:00.0", NUMA: 0, Multiprocessors: 132, CUDA: 12040, Capability: 90,
			Nodes: []string{"/dev/nvidia0"}, Index: 0, GPUInstance: -1, ComputeInstance: -1, Distance: []uint32{0, 3, 3},
		},
		{
			UUID: "MIG-" + parent[4:] + "-0", Name: "NVIDIA H200 MIG 1g.18gb", Memory: 18 * gib, PCI: "00000000:1C:00.0", NUMA: -1,
			Parent: parent, Profile: "1g.18gb", Multiprocessors: 16, CUDA: 12040, Capability: 90, PowerMilli: 121, Index: 1, GPUInstance: 7,
			Nodes:    []string{"/dev/nvidia-caps/nvidia-cap66", "/dev/nvidia-caps/nvidia-cap67", "/dev/nvidia1"},
			Distance: []uint32{3, 0, 3},
		},
		{
			UUID: "MIG-" + parent[4:] + "-1", Name: "NVIDIA H200 MIG 1g.18gb", Memory: 18 * gib, PCI: "00000000:1C:00.0", NUMA: -1,
			Parent: parent, Profile: "1g.18gb", Multiprocessors: 16, CUDA: 12040, Capability: 90, PowerMilli: 121, Index: 1, GPUInstance: 8,
			Nodes: []string{"/dev/nvidia1"}, Distance: []uint32{3, 3, 0},
		},
	}
	if diff := cmp.Diff(want, devices); diff != "" {
		t.Errorf("devices (-want +got):\n%s", diff)
	}
}

func TestNVMLDistances(t *testing.T) {
	t.Parallel()
	s := openMock(t, newMockNVML(t, 8, nil), t.TempDir())
	want := [][]uint32{
		{0, 1, 1, 1, 7, 7, 7, 7},
		{1, 0, 1, 1, 7, 7, 7, 7},
		{1, 1, 0, 1, 7, 7, 7, 7},
		{1, 1, 1, 0, 7, 7, 7, 7},
		{7, 7, 7, 7, 0, 2, 2, 6},
		{7, 7, 7, 7, 2, 0, 2, 6},
		{7, 7, 7, 7, 2, 2, 0, 1},
		{7, 7, 7, 7, 6, 6, 1, 0},
	}
	for i, d := range s.Devices() {
		if diff := cmp.Diff(want[i], d.Distance); diff != "" {
			t.Errorf("of device %d (-want +got):\n%s", i, diff)
		}
	}
}

func TestNVMLReading(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, nil)
	m.with(0, func(c *mockCard) {
		c.util = nvml.Utilization{Gpu: 97, Memory: 31}
		c.fields = map[uint32]uint64{
			nvml.FI_DEV_MEMORY_TEMP: 52, nvml.FI_DEV_ECC_SBE_VOL_TOTAL: 3, nvml.FI_DEV_ECC_DBE_VOL_TOTAL: 0,
			nvml.FI_DEV_PCIE_REPLAY_COUNTER: 4, nvml.FI_DEV_GET_GPU_RECOVERY_ACTION: 0,
			nvml.FI_DEV_NVLINK_CRC_FLIT_ERROR_COUNT_TOTAL: 1, nvml.FI_DEV_NVLINK_REPLAY_ERROR_COUNT_TOTAL: 2,
		}
		c.gpm = map[nvml.GpmMetricId]float64{
			nvml.GPM_METRIC_GRAPHICS_UTIL: 96.54, nvml.GPM_METRIC_SM_UTIL: 50, nvml.GPM_METRIC_SM_OCCUPANCY: 25,
			nvml.GPM_METRIC_ANY_TENSOR_UTIL: 12.5, nvml.GPM_METRIC_DRAM_BW_UTIL: 31.25,
			nvml.GPM_METRIC_PCIE_TX_PER_SEC: 2, nvml.GPM_METRIC_NVLINK_TOTAL_RX_PER_SEC: 1.5,
		}
	})
	s := openMock(t, m, t.TempDir())
	var got Sample
	read(t, s, &got)
	// GPM tells what happened between two samples: the first has none.
	if v, ok := got.Readings[0].Get(SMActive); ok {
		t.Errorf("the first sample has SM active %d", v)
	}
	read(t, s, &got)
	want := map[Field]uint64{
		Utilization: 970, MemoryUtilization: 310, MemoryUsed: 2 * gib, MemoryFree: 144384<<20 - 3*gib, MemoryReserved: gib,
		Power: 100_000, PowerLimit: 700_000, Energy: 5_000_000, Temperature: 41, MemoryTemperature: 52, SMClock: 1980, MemoryClock: 3201,
		ClockReasons: 4, ECCCorrected: 3, ECCUncorrected: 0, RowsCorrected: 2, RowsUncorrected: 1, RowPending: 1, RowFailure: 0,
		PCIeReplays: 4, Recovery: 0, ComputeMode: ModeDefault, NVLinkErrors: 3,
		GraphicsActive: 965, SMActive: 500, SMOccupancy: 250, Tensor: 125, DRAM: 313, PCIeTx: 2 << 20, NVLinkRx: 3 << 19,
	}
	if diff := cmp.Diff(want, figures(&got.Readings[0])); diff != "" {
		t.Errorf("figures (-want +got):\n%s", diff)
	}
}

// TestNVMLRates wants bytes per second of counters where there is no GPM.
func TestNVMLRates(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, nil)
	m.missing["nvmlGpmQueryDeviceSupport"] = true
	m.with(0, func(c *mockCard) {
		c.fields = map[uint32]uint64{nvml.FI_DEV_PCIE_COUNT_TX_BYTES: 1000, nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_RX: 10}
	})
	s := openMock(t, m, t.TempDir())
	g := s.gpus[0]
	at := time.Now()
	g.read(at)
	if len(g.fields) != 2 {
		t.Errorf("%d fields are asked for after the first reading, want the 2 that it answers", len(g.fields))
	}
	if v, ok := g.shared.Get(PCIeTx); ok {
		t.Errorf("one reading has the rate %d", v)
	}
	m.with(0, func(c *mockCard) {
		c.fields[nvml.FI_DEV_PCIE_COUNT_TX_BYTES], c.fields[nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_RX] = 5000, 30
	})
	g.read(at.Add(2 * time.Second))
	if v, ok := g.shared.Get(PCIeTx); !ok || v != 2000 {
		t.Errorf("4000 bytes in 2 s are the rate %d, %v", v, ok)
	}
	if v, ok := g.shared.Get(NVLinkRx); !ok || v != 10<<10 {
		t.Errorf("20 KiB in 2 s are the rate %d, %v", v, ok)
	}
	// The counter begins anew.
	m.with(0, func(c *mockCard) { c.fields[nvml.FI_DEV_PCIE_COUNT_TX_BYTES] = 10 })
	g.read(at.Add(3 * time.Second))
	if v, ok := g.shared.Get(PCIeTx); ok {
		t.Errorf("a counter that went back has the rate %d", v)
	}
}

func TestNVMLOldDriver(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 2, nil)
	for _, name := range symbols {
		m.missing[name] = true
	}
	for _, name := range []string{"nvmlGpmQueryDeviceSupport", "nvmlDeviceGetNumGpuCores", "nvmlDeviceGetMigMode", "nvmlDeviceGetNvLinkRemoteDeviceType"} {
		m.missing[name] = true
	}
	for _, d := range m.Devices {
		d := d.(*server.Device)
		d.GetNumGpuCoresFunc, d.GetMigModeFunc, d.GetNvLinkRemoteDeviceTypeFunc, d.GpmQueryDeviceSupportFunc = nil, nil, nil, nil // calls panic
	}
	s := openMock(t, m, t.TempDir())
	if n := s.Devices()[0].Multiprocessors; n != 0 {
		t.Errorf("%d multiprocessors, which this driver does not tell", n)
	}
	var got Sample
	read(t, s, &got)
	m.with(0, func(c *mockCard) {
		for _, call := range []string{"energy", "reasons", "rows", "fields", "processes", "memory", "gpm"} {
			if n := c.asked[call]; n > 0 {
				t.Errorf("%s was called %d times, which this driver does not have", call, n)
			}
		}
	})
	have := figures(&got.Readings[0])
	for _, f := range []Field{Energy, ClockReasons, RowFailure, MemoryReserved, SMActive} {
		if v, ok := have[f]; ok {
			t.Errorf("field %d is %d, want: not measured", f, v)
		}
	}
	for _, f := range []Field{Power, Utilization, MemoryUsed, Temperature} {
		if _, ok := have[f]; !ok {
			t.Errorf("field %d was not measured", f)
		}
	}
}

// TestNVMLRefused wants nothing for what a device does not support, and no
// second question.
func TestNVMLRefused(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, nil)
	calls := []string{"power", "utilization", "temperature", "compute", "graphics", "limit", "energy", "reasons", "rows", "fields"}
	m.with(0, func(c *mockCard) {
		for _, call := range calls {
			c.refuse[call] = nvml.ERROR_NOT_SUPPORTED
		}
	})
	s := openMock(t, m, t.TempDir())
	var got Sample
	for range 3 {
		read(t, s, &got)
	}
	m.with(0, func(c *mockCard) {
		for _, call := range calls {
			if n := c.asked[call]; n != 1 {
				t.Errorf("%s was called %d times, want once", call, n)
			}
		}
	})
	for _, f := range []Field{Power, Utilization, Temperature} {
		if v, ok := got.Readings[0].Get(f); ok {
			t.Errorf("field %d is %d, want: not measured", f, v)
		}
	}
	// An error that may pass is no refusal.
	m.with(0, func(c *mockCard) { c.refuse["clock"] = nvml.ERROR_UNKNOWN })
	read(t, s, &got)
	m.with(0, func(c *mockCard) { delete(c.refuse, "clock") })
	read(t, s, &got)
	if v, ok := got.Readings[0].Get(SMClock); !ok || v != 1980 {
		t.Errorf("after an error that has passed the clock is %d, %v", v, ok)
	}
}

func TestNVMLProcesses(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 2, map[int]int{1: 2})
	m.with(0, func(c *mockCard) {
		c.compute = []nvml.ProcessInfo{{Pid: 10, UsedGpuMemory: 4 * gib}, {Pid: 11, UsedGpuMemory: 2 * gib}, {Pid: 12, UsedGpuMemory: ^uint64(0)}}
		c.graphics = []nvml.ProcessInfo{{Pid: 11, UsedGpuMemory: 3 * gib}, {Pid: 13, UsedGpuMemory: gib}}
		c.samples = []nvml.ProcessUtilizationSample{
			{Pid: 10, TimeStamp: 100, SmUtil: 60},
			{Pid: 11, TimeStamp: 101, SmUtil: 7},
			{Pid: 12, TimeStamp: 102, SmUtil: 4000},
			{Pid: 0, TimeStamp: 103, SmUtil: 50},
		}
	})
	s := openMock(t, m, t.TempDir())
	var got Sample
	read(t, s, &got)
	want := []Process{
		{Device: 0, PID: 10, Memory: 4 * gib, HasMemory: true, SMMilli: 600, HasSM: true},
		{Device: 0, PID: 11, Memory: 3 * gib, HasMemory: true, SMMilli: 70, HasSM: true},
		{Device: 0, PID: 12, HasSM: true},
		{Device: 0, PID: 13, Memory: gib, HasMemory: true, HasSM: true, Kind: GraphicsProcess},
		{Device: 1, PID: 1000, Memory: gib, HasMemory: true},
		{Device: 2, PID: 1001, Memory: 2 * gib, HasMemory: true},
	}
	if diff := cmp.Diff(want, got.Processes); diff != "" {
		t.Errorf("processes (-want +got):\n%s", diff)
	}
	// The same samples again are old: nobody has done anything since.
	read(t, s, &got)
	if p := got.Processes[0]; p.SMMilli != 0 || !p.HasSM {
		t.Errorf("without a new sample: %+v", p)
	}
	m.with(0, func(c *mockCard) { c.noSample = true })
	read(t, s, &got)
	if p := got.Processes[0]; p.SMMilli != 0 || !p.HasSM {
		t.Errorf("with no sample at all: %+v", p)
	}
}

// TestNVMLInstances wants of an instance its own figures and those of its GPU,
// and none that nobody knows.
func TestNVMLInstances(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 1, map[int]int{0: 2})
	m.with(0, func(c *mockCard) {
		c.fields[nvml.FI_DEV_PCIE_COUNT_TX_BYTES] = 7
		c.gpm = map[nvml.GpmMetricId]float64{nvml.GPM_METRIC_SM_UTIL: 20, nvml.GPM_METRIC_PCIE_TX_PER_SEC: 1}
	})
	s := openMock(t, m, t.TempDir())
	var got Sample
	read(t, s, &got)
	read(t, s, &got)
	for i := range 2 {
		have := figures(&got.Readings[i])
		for f, want := range map[Field]uint64{MemoryUsed: uint64(i+1) * gib, Power: 100_000, SMActive: 200} {
			if have[f] != want {
				t.Errorf("instance %d: field %d is %d, want %d", i, f, have[f], want)
			}
		}
		for _, f := range []Field{Utilization, PCIeTx} {
			if v, ok := have[f]; ok {
				t.Errorf("instance %d: field %d is %d, want: not measured", i, f, v)
			}
		}
	}
}

func TestNVMLLost(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 2, nil)
	s := openMock(t, m, t.TempDir())
	var got Sample
	m.with(1, func(c *mockCard) { c.lost = true })
	read(t, s, &got)
	if got.Readings[0].Lost || !got.Readings[1].Lost {
		t.Errorf("lost: %v, %v; want the second", got.Readings[0].Lost, got.Readings[1].Lost)
	}
	m.with(1, func(c *mockCard) { c.lost = false })
	read(t, s, &got)
	if got.Readings[1].Lost {
		t.Error("it answers, and is lost")
	}
	m.with(0, func(c *mockCard) { c.refuse["power"] = nvml.ERROR_RESET_REQUIRED })
	read(t, s, &got)
	if v, ok := got.Readings[0].Get(Recovery); !ok || v != 1 {
		t.Errorf("a GPU that wants a reset asks for action %d, %v", v, ok)
	}
}

func TestNVMLWatch(t *testing.T) {
	t.Parallel()
	m := newMockNVML(t, 2, map[int]int{1: 3})
	s := openMock(t, m, t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	got := make(chan Signal, 16)
	ended := make(chan error, 1)
	go func() { ended <- s.Watch(ctx, func(e Signal) { got <- e }) }()
	m.xid(0, 31, noInstance)
	m.xid(1, 48, noInstance) // of the whole GPU: of all instances
	m.xid(1, 13, 8)          // of one
	var devices []int
	var codes []uint32
	for range 5 {
		e := <-got
		devices, codes = append(devices, e.Device), append(codes, e.XID)
	}
	if !slices.Equal(devices, []int{0, 1, 2, 3, 2}) || !slices.Equal(codes, []uint32{31, 48, 48, 48, 13}) {
		t.Errorf("XIDs %v of devices %v", codes, devices)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("at its end: %v", err)
	}
}

func TestNVMLConforms(t *testing.T) {
	t.Parallel()
	for name, mig := range map[string]map[int]int{"whole": nil, "instances": {0: 2, 3: 7}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conform(t, func(t *testing.T) Source { return openMock(t, newMockNVML(t, 8, mig), t.TempDir()) })
		})
	}
}

// BenchmarkNVML8 is our part of reading eight devices, and the mock's: the
// driver's own time is measured by bench/gpu.
func BenchmarkNVML8(b *testing.B) {
	m := newMockNVML(b, 8, nil)
	for i := range 8 {
		m.with(i, func(c *mockCard) {
			for _, u := range fieldMappings {
				c.fields[u.id] = 1
			}
			for _, u := range gpmMetrics {
				c.gpm[u.id] = 50
			}
			c.compute = []nvml.ProcessInfo{{Pid: 100, UsedGpuMemory: gib}, {Pid: 200, UsedGpuMemory: gib}}
		})
	}
	measure(b, openMock(b, m, b.TempDir()))
}
