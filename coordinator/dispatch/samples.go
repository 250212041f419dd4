// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"fmt"
	"math"
	"sync"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TaskRef is one index under one lease.
type TaskRef struct{ Lease, Index uint64 }

// Activity is the latest that a worker has reported about its devices in this
// session.
type Activity struct {
	// Devices has the latest sample of each device that has one, by UUID.
	Devices map[string]*volleyv1.DeviceSample
	// Idle is how long, up to now, each idle task has not used its devices.
	Idle map[TaskRef]time.Duration
}

// maxIdle bounds the idle tasks kept for a worker that lists more than it can
// have devices for.
const maxIdle = 4096

// samples holds the latest device and task samples of one session, and ends
// with it.
type samples struct {
	// uuids of the devices in the Hello: a copy, since the engine owns the Hello
	// once it is sent.
	uuids []string

	mu sync.Mutex
	// devices is parallel to uuids; nil before the first message.
	devices []sample
	// idle as of idleAt.
	idle   map[TaskRef]time.Duration
	idleAt time.Time
	tasks  map[TaskRef]taskSample
}

func (s *samples) init(h *volleyv1.Hello) {
	for _, d := range h.GetDevices() {
		s.uuids = append(s.uuids, d.GetUuid())
	}
}

// sample is one measurement of a device, with a flag for each optional column.
type sample struct {
	at                                         int64 // 0: none has come
	utilization, power, temperature, clock     uint32
	memory, reasons                            uint64
	smActive, smOccupancy, tensor, dram        uint32
	hasActive, hasOccupancy, hasTensor, hasRAM bool
}

// updateDevices applies one message. One that does not match the Hello is
// rejected as a whole.
func (s *samples) updateDevices(m *volleyv1.DeviceSamples, now time.Time) error {
	devices := len(s.uuids)
	rows := len(m.GetPositions())
	if rows == 0 {
		rows = devices
	}
	for _, p := range m.GetPositions() {
		if int64(p) >= int64(devices) {
			return fmt.Errorf("sample of device %d: the hello has %d", p, devices)
		}
	}
	for _, n := range []int{
		len(m.GetUtilizationMilli()), len(m.GetMemoryMib()), len(m.GetPowerMw()), len(m.GetTemperatureC()), len(m.GetSmActiveMilli()),
		len(m.GetSmOccupancyMilli()), len(m.GetTensorMilli()), len(m.GetDramMilli()), len(m.GetSmClockMhz()), len(m.GetClockReasons()),
	} {
		if n != 0 && n != rows {
			return fmt.Errorf("samples of %d devices: a column has %d", rows, n)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.devices == nil {
		s.devices = make([]sample, devices)
	}
	for row := range rows {
		at := row
		if len(m.GetPositions()) > 0 {
			at = int(m.GetPositions()[row])
		}
		s.devices[at] = sampleOf(m, row, now)
	}
	s.idleAt = now
	s.idle = nil
	for _, t := range m.GetIdle() {
		if t.GetIdleMs() <= 0 || len(s.idle) >= maxIdle {
			continue
		}
		if s.idle == nil {
			s.idle = make(map[TaskRef]time.Duration, len(m.GetIdle()))
		}
		s.idle[TaskRef{t.GetLeaseId(), t.GetIndex()}] = time.Duration(min(t.GetIdleMs(), maxIdleMS)) * time.Millisecond
	}
	return nil
}

// maxIdleMS keeps a duration from overflowing.
const maxIdleMS = 100 * 365 * 24 * 3600 * 1000

func sampleOf(m *volleyv1.DeviceSamples, row int, now time.Time) sample {
	v := func(column []uint32) (uint32, bool) {
		if row < len(column) {
			return column[row], true
		}
		return 0, false
	}
	s := sample{at: now.UnixMilli()}
	s.utilization, _ = v(m.GetUtilizationMilli())
	s.power, _ = v(m.GetPowerMw())
	s.temperature, _ = v(m.GetTemperatureC())
	s.clock, _ = v(m.GetSmClockMhz())
	s.smActive, s.hasActive = v(m.GetSmActiveMilli())
	s.smOccupancy, s.hasOccupancy = v(m.GetSmOccupancyMilli())
	s.tensor, s.hasTensor = v(m.GetTensorMilli())
	s.dram, s.hasRAM = v(m.GetDramMilli())
	mib, _ := v(m.GetMemoryMib())
	s.memory = uint64(mib) << 20
	if row < len(m.GetClockReasons()) {
		s.reasons = m.GetClockReasons()[row]
	}
	return s
}

func (s *sample) proto() *volleyv1.DeviceSample {
	optional := func(v uint32, has bool) *uint32 {
		if !has {
			return nil
		}
		return &v
	}
	return &volleyv1.DeviceSample{
		At: s.at, UtilizationMilli: s.utilization, MemoryUsedBytes: int64(s.memory), PowerMw: s.power, TemperatureC: s.temperature,
		SmActiveMilli: optional(s.smActive, s.hasActive), SmOccupancyMilli: optional(s.smOccupancy, s.hasOccupancy),
		TensorMilli: optional(s.tensor, s.hasTensor), DramMilli: optional(s.dram, s.hasRAM),
		SmClockMhz: s.clock, ClockReasons: s.reasons,
	}
}

func (s *samples) deviceActivity() Activity {
	var a Activity
	s.mu.Lock()
	defer s.mu.Unlock()
	for at := range s.devices {
		uuid := s.uuids[at]
		if s.devices[at].at == 0 || uuid == "" {
			continue
		}
		if a.Devices == nil {
			a.Devices = make(map[string]*volleyv1.DeviceSample, len(s.devices))
		}
		a.Devices[uuid] = s.devices[at].proto()
	}
	since := time.Since(s.idleAt)
	for t, idle := range s.idle {
		if a.Idle == nil {
			a.Idle = make(map[TaskRef]time.Duration, len(s.idle))
		}
		a.Idle[t] = idle + since
	}
	return a
}

func (s *samples) hasIdleTasks() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.idle) > 0
}

// TaskActivity is a task's current resource use. Nil fields are unknown.
type TaskActivity struct {
	CPUMilli    *uint32
	MemoryBytes *int64
	// GPUMilli and GPUMemoryBytes are the task's own part of shared devices.
	GPUMilli       *uint32
	GPUMemoryBytes *int64
	// Saving is set for tasks with checkpoints.
	Saving *volleyv1.Saving
	// Interim is what it has reported so far. It must not be changed.
	Interim *volleyv1.InterimResult
}

// Bounds on the task samples kept for one worker.
const (
	maxTasks        = 4096
	maxTaskKeep     = 10 * time.Minute
	maxInterimBytes = 2 << 10
)

// taskSample stores each measurement plus 1; 0 means not measured.
type taskSample struct {
	until            time.Time
	cpu, mib         uint32
	gpuMilli, gpuMib uint32
	// Of tasks with checkpoints.
	savedAt, unsavedMib, saveSeconds, trouble uint32
	interim                                   *volleyv1.InterimResult
}

// updateTasks applies one message. A malformed one is rejected as a whole.
func (s *samples) updateTasks(m *volleyv1.TaskSamples, now time.Time) error {
	n := len(m.GetLeaseId())
	if len(m.GetIndex()) != n {
		return fmt.Errorf("samples of %d tasks: %d indexes", n, len(m.GetIndex()))
	}
	for _, c := range [][]uint32{m.GetCpuMilli(), m.GetMemoryMib(), m.GetGpuUtilizationMilli(), m.GetGpuMemoryMib(), m.GetSavedAt(), m.GetUnsavedMib(), m.GetSaveSeconds(), m.GetStoreTrouble()} {
		if len(c) != 0 && len(c) != n {
			return fmt.Errorf("samples of %d tasks: a column has %d", n, len(c))
		}
	}
	interim := m.GetInterimResult()
	if len(interim) != 0 && len(interim) != n {
		return fmt.Errorf("samples of %d tasks: %d interim results", n, len(interim))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for ref, t := range s.tasks {
		if now.After(t.until) {
			delete(s.tasks, ref)
		}
	}
	at := func(column []uint32, row int) uint32 {
		if len(column) == 0 {
			return 0
		}
		return column[row]
	}
	until := now.Add(min(time.Duration(m.GetKeepMs())*time.Millisecond, maxTaskKeep))
	for row := range n {
		ref := TaskRef{m.GetLeaseId()[row], m.GetIndex()[row]}
		if _, known := s.tasks[ref]; !known && len(s.tasks) >= maxTasks {
			continue
		}
		if s.tasks == nil {
			s.tasks = make(map[TaskRef]taskSample)
		}
		sample := taskSample{
			until: until, cpu: at(m.GetCpuMilli(), row), mib: at(m.GetMemoryMib(), row),
			gpuMilli: at(m.GetGpuUtilizationMilli(), row), gpuMib: at(m.GetGpuMemoryMib(), row),
			savedAt: at(m.GetSavedAt(), row), unsavedMib: at(m.GetUnsavedMib(), row), saveSeconds: at(m.GetSaveSeconds(), row),
			trouble: at(m.GetStoreTrouble(), row),
		}
		if len(interim) > 0 && len(interim[row].GetOutput()) <= maxInterimBytes {
			sample.interim = interim[row]
		}
		s.tasks[ref] = sample
	}
	return nil
}

func (t *taskSample) activity() TaskActivity {
	milli := func(v uint32) *uint32 {
		if v == 0 {
			return nil
		}
		v--
		return &v
	}
	bytes := func(mib uint32) *int64 {
		if mib == 0 {
			return nil
		}
		v := min(int64(mib-1), math.MaxInt64>>20) << 20
		return &v
	}
	return TaskActivity{milli(t.cpu), bytes(t.mib), milli(t.gpuMilli), bytes(t.gpuMib), t.saving(), t.interim}
}

func (t *taskSample) saving() *volleyv1.Saving {
	if t.unsavedMib == 0 && t.trouble == 0 {
		return nil
	}
	s := &volleyv1.Saving{UnsavedBytes: int64(max(t.unsavedMib, 1)-1) << 20, Trouble: volleyv1.StoreTrouble(min(t.trouble, math.MaxInt32))}
	if t.savedAt > 0 {
		s.SavedAt = int64(t.savedAt-1) * 1000
	}
	if t.saveSeconds > 0 {
		ms := int64(t.saveSeconds-1) * 1000
		s.NeedMs = &ms
	}
	return s
}

func (s *samples) taskActivity(ref TaskRef) TaskActivity {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, ok := s.tasks[ref]
	if !ok || time.Now().After(t.until) {
		return TaskActivity{}
	}
	return t.activity()
}
