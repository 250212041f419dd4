// SPDX-License-Identifier: Apache-2.0

//go:build linux && cgo

package gpu

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/dgxh200"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/server"
)

// mockNVML is go-nvml's DGX with what it leaves out: figures, processes,
// topology, GPM and events, as the driver gives them.
type mockNVML struct {
	*server.Server
	mu      sync.Mutex
	cards   []*mockCard
	missing map[string]bool
	events  chan nvml.EventData
	// Reads wait for it when it is not nil.
	hang chan struct{}
}

type mockCard struct {
	lost     bool
	mode     nvml.ComputeMode
	util     nvml.Utilization
	memory   nvml.Memory_v2
	watts    uint32
	energy   uint64
	compute  []nvml.ProcessInfo
	graphics []nvml.ProcessInfo
	samples  []nvml.ProcessUtilizationSample
	fields   map[uint32]uint64
	gpm      map[nvml.GpmMetricId]float64
	rowsBad  bool
	noSample bool
	refuse   map[string]nvml.Return
	asked    map[string]int
}

// newMockNVML has n GPUs; those in mig have that many instances of 1g.18gb.
func newMockNVML(t testing.TB, n int, mig map[int]int) *mockNVML {
	t.Helper()
	m := &mockNVML{Server: dgxh200.New(), missing: make(map[string]bool), events: make(chan nvml.EventData, 16)}
	m.Devices = m.Devices[:n]
	m.LookupSymbolFunc = func(name string) error {
		if m.missing[name] {
			return fmt.Errorf("undefined symbol: %s", name)
		}
		return nil
	}
	for i := range m.Devices {
		d := m.Devices[i].(*server.Device)
		c := &mockCard{
			memory: nvml.Memory_v2{Total: 144384 << 20, Reserved: 1 * gib, Used: 2 * gib, Free: 144384<<20 - 3*gib},
			watts:  100_000, energy: 5_000_000, fields: make(map[uint32]uint64), gpm: make(map[nvml.GpmMetricId]float64),
			refuse: make(map[string]nvml.Return), asked: make(map[string]int),
		}
		m.cards = append(m.cards, c)
		m.fill(i, d, c)
		if k := mig[i]; k > 0 {
			d.MigMode = nvml.DEVICE_MIG_ENABLE
			m.instances(d, c, k)
		}
	}
	m.fillLibrary()
	return m
}

// with changes a card as a driver would, between two calls.
func (m *mockNVML) with(i int, change func(c *mockCard)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(m.cards[i])
}

// say is how each call of a card answers: nothing while the driver hangs, an
// error when the card is lost or refuses, else the value.
func say[T any](m *mockNVML, c *mockCard, name string, value func() (T, nvml.Return)) (T, nvml.Return) {
	m.mu.Lock()
	hang := m.hang
	m.mu.Unlock()
	if hang != nil {
		<-hang
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c.asked[name]++
	var zero T
	if c.lost {
		return zero, nvml.ERROR_GPU_IS_LOST
	}
	if ret, ok := c.refuse[name]; ok {
		return zero, ret
	}
	return value()
}

func (m *mockNVML) fill(i int, d *server.Device, c *mockCard) {
	d.GetPciInfoFunc = func() (nvml.PciInfo, nvml.Return) { return pciInfo(i), nvml.SUCCESS }
	d.GetNumGpuCoresFunc = func() (int, nvml.Return) { return 16896, nvml.SUCCESS }
	// As in NVIDIA's mock of the library, a lost card still tells its mode.
	d.GetComputeModeFunc = func() (nvml.ComputeMode, nvml.Return) { return c.mode, nvml.SUCCESS }
	d.GetPowerUsageFunc = func() (uint32, nvml.Return) {
		return say(m, c, "power", func() (uint32, nvml.Return) { return c.watts, nvml.SUCCESS })
	}
	d.GetEnforcedPowerLimitFunc = func() (uint32, nvml.Return) {
		return say(m, c, "limit", func() (uint32, nvml.Return) { return 700_000, nvml.SUCCESS })
	}
	d.GetTotalEnergyConsumptionFunc = func() (uint64, nvml.Return) {
		return say(m, c, "energy", func() (uint64, nvml.Return) { return c.energy, nvml.SUCCESS })
	}
	d.GetTemperatureFunc = func(nvml.TemperatureSensors) (uint32, nvml.Return) {
		return say(m, c, "temperature", func() (uint32, nvml.Return) { return 41, nvml.SUCCESS })
	}
	d.GetClockInfoFunc = func(k nvml.ClockType) (uint32, nvml.Return) {
		return say(m, c, "clock", func() (uint32, nvml.Return) {
			if k == nvml.CLOCK_MEM {
				return 3201, nvml.SUCCESS
			}
			return 1980, nvml.SUCCESS
		})
	}
	d.GetCurrentClocksEventReasonsFunc = func() (uint64, nvml.Return) {
		return say(m, c, "reasons", func() (uint64, nvml.Return) { return 4, nvml.SUCCESS })
	}
	d.GetRemappedRowsFunc = func() (int, int, bool, bool, nvml.Return) {
		_, ret := say(m, c, "rows", func() (int, nvml.Return) { return 0, nvml.SUCCESS })
		return 2, 1, true, c.rowsBad, ret
	}
	d.GetUtilizationRatesFunc = func() (nvml.Utilization, nvml.Return) {
		return say(m, c, "utilization", func() (nvml.Utilization, nvml.Return) { return c.util, nvml.SUCCESS })
	}
	d.GetMemoryInfo_v2Func = func() (nvml.Memory_v2, nvml.Return) {
		return say(m, c, "memory", func() (nvml.Memory_v2, nvml.Return) { return c.memory, nvml.SUCCESS })
	}
	d.GetFieldValuesFunc = func(values []nvml.FieldValue) nvml.Return {
		_, ret := say(m, c, "fields", func() (int, nvml.Return) {
			for i := range values {
				v, ok := c.fields[values[i].FieldId]
				values[i].NvmlReturn = uint32(nvml.SUCCESS)
				if !ok {
					values[i].NvmlReturn = uint32(nvml.ERROR_NOT_SUPPORTED)
				}
				values[i].ValueType = uint32(nvml.VALUE_TYPE_UNSIGNED_LONG_LONG)
				binary.NativeEndian.PutUint64(values[i].Value[:], v)
			}
			return 0, nvml.SUCCESS
		})
		return ret
	}
	d.GetComputeRunningProcessesFunc = func() ([]nvml.ProcessInfo, nvml.Return) {
		return say(m, c, "compute", func() ([]nvml.ProcessInfo, nvml.Return) { return c.compute, nvml.SUCCESS })
	}
	d.GetGraphicsRunningProcessesFunc = func() ([]nvml.ProcessInfo, nvml.Return) {
		return say(m, c, "graphics", func() ([]nvml.ProcessInfo, nvml.Return) { return c.graphics, nvml.SUCCESS })
	}
	d.GetProcessUtilizationFunc = func(since uint64) ([]nvml.ProcessUtilizationSample, nvml.Return) {
		return say(m, c, "processes", func() ([]nvml.ProcessUtilizationSample, nvml.Return) {
			if c.noSample {
				return nil, nvml.ERROR_NOT_FOUND
			}
			return c.samples, nvml.SUCCESS
		})
	}
	d.GpmQueryDeviceSupportFunc = func() (nvml.GpmSupport, nvml.Return) {
		return nvml.GpmSupport{IsSupportedDevice: 1}, nvml.SUCCESS
	}
	d.GetSupportedEventTypesFunc = func() (uint64, nvml.Return) {
		return say(m, c, "events", func() (uint64, nvml.Return) { return nvml.EventTypeXidCriticalError, nvml.SUCCESS })
	}
	d.RegisterEventsFunc = func(_ uint64, set nvml.EventSet) nvml.Return {
		_, ret := say(m, c, "register", func() (int, nvml.Return) {
			set.(*mockSet).cards[c] = true
			return 0, nvml.SUCCESS
		})
		return ret
	}
	// Four with switches, four with links to one neighbour each.
	d.GetNvLinkStateFunc = func(link int) (nvml.EnableState, nvml.Return) {
		if link >= 18 {
			return nvml.FEATURE_DISABLED, nvml.ERROR_INVALID_ARGUMENT
		}
		if i >= 4 && link >= 4 {
			return nvml.FEATURE_DISABLED, nvml.SUCCESS
		}
		return nvml.FEATURE_ENABLED, nvml.SUCCESS
	}
	d.GetNvLinkRemoteDeviceTypeFunc = func(int) (nvml.IntNvLinkDeviceType, nvml.Return) {
		if i < 4 {
			return nvml.NVLINK_DEVICE_TYPE_SWITCH, nvml.SUCCESS
		}
		return nvml.NVLINK_DEVICE_TYPE_GPU, nvml.SUCCESS
	}
	// 4-5 with three links, 6-7 with four, and one from 4 and 5 to 6.
	d.GetNvLinkRemotePciInfoFunc = func(link int) (nvml.PciInfo, nvml.Return) {
		remote := i ^ 1
		if i < 6 && link == 3 {
			remote = 6
		}
		return pciInfo(remote), nvml.SUCCESS
	}
	d.GetTopologyCommonAncestorFunc = func(o nvml.Device) (nvml.GpuTopologyLevel, nvml.Return) {
		j := o.(*server.Device).Index
		switch {
		case i/2 == j/2:
			return nvml.TOPOLOGY_SINGLE, nvml.SUCCESS
		case i/4 == j/4:
			return nvml.TOPOLOGY_NODE, nvml.SUCCESS
		}
		return nvml.TOPOLOGY_SYSTEM, nvml.SUCCESS
	}
}

func pciInfo(i int) nvml.PciInfo {
	var p nvml.PciInfo
	for k, c := range fmt.Sprintf("00000000:%02X:00.0", 0x1b+i) {
		p.BusId[k] = int8(c)
	}
	return p
}

// instances gives a card in MIG mode k of them, with a gap in their handles.
func (m *mockNVML) instances(d *server.Device, c *mockCard, k int) {
	d.GetMaxMigDeviceCountFunc = func() (int, nvml.Return) { return 7, nvml.SUCCESS }
	list := make([]*mock.Device, k)
	for j := range k {
		list[j] = &mock.Device{
			GetUUIDFunc:              func() (string, nvml.Return) { return fmt.Sprintf("MIG-%s-%d", d.UUID[4:], j), nvml.SUCCESS },
			GetNameFunc:              func() (string, nvml.Return) { return "NVIDIA H200 MIG 1g.18gb", nvml.SUCCESS },
			GetMemoryInfoFunc:        func() (nvml.Memory, nvml.Return) { return nvml.Memory{Total: 18 * gib}, nvml.SUCCESS },
			GetGpuInstanceIdFunc:     func() (int, nvml.Return) { return 7 + j, nvml.SUCCESS },
			GetComputeInstanceIdFunc: func() (int, nvml.Return) { return 0, nvml.SUCCESS },
			GetAttributesFunc: func() (nvml.DeviceAttributes, nvml.Return) {
				return nvml.DeviceAttributes{MultiprocessorCount: 16, MemorySizeMB: 18 << 10}, nvml.SUCCESS
			},
			GetMemoryInfo_v2Func: func() (nvml.Memory_v2, nvml.Return) {
				return say(m, c, "instance memory", func() (nvml.Memory_v2, nvml.Return) {
					return nvml.Memory_v2{Total: 18 * gib, Used: uint64(j+1) * gib, Free: uint64(17-j) * gib}, nvml.SUCCESS
				})
			},
			GetComputeRunningProcessesFunc: func() ([]nvml.ProcessInfo, nvml.Return) {
				return []nvml.ProcessInfo{{Pid: uint32(1000 + j), UsedGpuMemory: uint64(j+1) * gib}}, nvml.SUCCESS
			},
			GetGraphicsRunningProcessesFunc: func() ([]nvml.ProcessInfo, nvml.Return) { return nil, nvml.ERROR_NOT_SUPPORTED },
		}
	}
	d.GetMigDeviceHandleByIndexFunc = func(at int) (nvml.Device, nvml.Return) {
		if at == 0 || at > k {
			return nil, nvml.ERROR_NOT_FOUND
		}
		return list[at-1], nvml.SUCCESS
	}
}

func (m *mockNVML) fillLibrary() {
	m.GpmSampleAllocFunc = func() (nvml.GpmSample, nvml.Return) {
		s := &mockSample{}
		s.FreeFunc = func() nvml.Return { return nvml.SUCCESS }
		get := func(d nvml.Device, instance int) nvml.Return {
			c := m.cards[d.(*server.Device).Index]
			_, ret := say(m, c, "gpm", func() (int, nvml.Return) {
				s.taken, s.instance, s.gpm = true, instance, maps.Clone(c.gpm)
				return 0, nvml.SUCCESS
			})
			return ret
		}
		s.GetFunc = func(d nvml.Device) nvml.Return { return get(d, -1) }
		s.MigGetFunc = get
		return s, nvml.SUCCESS
	}
	m.GpmMetricsGetFunc = func(g *nvml.GpmMetricsGetType) nvml.Return {
		was, now := g.Sample1.(*mockSample), g.Sample2.(*mockSample)
		if was == now || !was.taken || !now.taken || was.instance != now.instance {
			return nvml.ERROR_INVALID_ARGUMENT
		}
		for i := range g.NumMetrics {
			x := &g.Metrics[i]
			v, ok := now.gpm[nvml.GpmMetricId(x.MetricId)]
			x.Value, x.NvmlReturn = v, uint32(nvml.SUCCESS)
			if !ok {
				x.NvmlReturn = uint32(nvml.ERROR_NOT_SUPPORTED)
			}
		}
		return nvml.SUCCESS
	}
	m.EventSetCreateFunc = func() (nvml.EventSet, nvml.Return) {
		s := &mockSet{cards: make(map[*mockCard]bool)}
		s.FreeFunc = func() nvml.Return { return nvml.SUCCESS }
		s.WaitFunc = func(ms uint32) (nvml.EventData, nvml.Return) { return m.wait(s, ms) }
		return s, nvml.SUCCESS
	}
}

type mockSet struct {
	mock.EventSet
	cards map[*mockCard]bool
}

// wait has the events of the cards of a set. As the driver, it waits for none
// when one of them is lost.
func (m *mockNVML) wait(s *mockSet, ms uint32) (nvml.EventData, nvml.Return) {
	m.mu.Lock()
	for c := range s.cards {
		if c.lost {
			m.mu.Unlock()
			return nvml.EventData{}, nvml.ERROR_GPU_IS_LOST
		}
	}
	m.mu.Unlock()
	timer := time.NewTimer(time.Duration(ms) * time.Millisecond)
	defer timer.Stop()
	for {
		select {
		case e := <-m.events:
			m.mu.Lock()
			ours := s.cards[m.cards[e.Device.(*server.Device).Index]]
			m.mu.Unlock()
			if ours {
				return e, nvml.SUCCESS
			}
		case <-timer.C:
			return nvml.EventData{}, nvml.ERROR_TIMEOUT
		}
	}
}

type mockSample struct {
	mock.GpmSample
	taken    bool
	instance int
	gpm      map[nvml.GpmMetricId]float64
}

// xid lets the driver tell one.
func (m *mockNVML) xid(i int, code uint64, instance uint32) {
	m.events <- nvml.EventData{
		Device: m.Devices[i], EventType: nvml.EventTypeXidCriticalError, EventData: code,
		GpuInstanceId: instance, ComputeInstanceId: noInstance,
	}
}

func openMock(t testing.TB, m *mockNVML, root string) *nvmlSource {
	t.Helper()
	s, err := newNVML(m, root, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}
