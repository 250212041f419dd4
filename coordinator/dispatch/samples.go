// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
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
	of []sample
	// idle as of idleAt.
	idle   map[TaskRef]time.Duration
	idleAt time.Time
	tasks  map[TaskRef]taskSample
}

func (s *samples) begin(h *volleyv1.Hello) {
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
func (s *samples) update(m *volleyv1.DeviceSamples, now time.Time) error {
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
	if s.of == nil {
		s.of = make([]sample, devices)
	}
	for row := range rows {
		at := row
		if len(m.GetPositions()) > 0 {
			at = int(m.GetPositions()[row])
		}
		s.of[at] = sampleOf(m, row, now)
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

// Activity returns what the worker's devices are doing. It is empty for a
// disconnected worker.
func (d *Dispatcher) Activity(worker uint32) Activity {
	d.mu.Lock()
	s := d.sessions[worker]
	d.mu.Unlock()
	if s == nil {
		return Activity{}
	}
	var a Activity
	s.samples.mu.Lock()
	defer s.samples.mu.Unlock()
	for at := range s.samples.of {
		uuid := s.samples.uuids[at]
		if s.samples.of[at].at == 0 || uuid == "" {
			continue
		}
		if a.Devices == nil {
			a.Devices = make(map[string]*volleyv1.DeviceSample, len(s.samples.of))
		}
		a.Devices[uuid] = s.samples.of[at].proto()
	}
	since := time.Since(s.samples.idleAt)
	for t, idle := range s.samples.idle {
		if a.Idle == nil {
			a.Idle = make(map[TaskRef]time.Duration, len(s.samples.idle))
		}
		a.Idle[t] = idle + since
	}
	return a
}

// handleSamples stores device samples. A malformed message is ignored, because
// ending the session would cost tasks.
func (s *session) handleSamples(m *volleyv1.DeviceSamples) {
	if err := s.samples.update(m, time.Now()); err != nil && !s.samplesRefused {
		s.samplesRefused = true
		s.d.log.Warn("ignoring malformed device samples", "worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "error", err)
	}
}

// Bounds of one message about the health of devices.
const (
	maxEvents      = 1024
	maxEventReason = 1024
)

// handleDeviceEvents journals changes of device health in order with the
// session's reports, so that results from before a failure count as such.
func (s *session) handleDeviceEvents(ctx context.Context, events []*volleyv1.DeviceEvent) error {
	if !s.isCurrent() {
		return nil // the Hello of the newer session has the devices' health
	}
	if len(events) > maxEvents {
		events = events[len(events)-maxEvents:]
	}
	for _, e := range events {
		if len(e.GetReason()) > maxEventReason {
			e.Reason = strings.ToValidUTF8(e.GetReason()[:maxEventReason], "") + "…"
		}
	}
	err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{
		NodeId: s.hello.GetNodeId(), Epoch: s.hello.GetEpoch(), Events: events,
	}}}, s.logDeviceChangeError)
	if err != nil {
		return s.d.unavailable(err)
	}
	for _, e := range events {
		s.logEvent(e)
	}
	return nil
}

// logDeviceEvent logs an event for operators. Errors caused by programs are
// logged at debug level only: users see them with the task.
func (s *session) logEvent(e *volleyv1.DeviceEvent) {
	log := s.d.log.With("worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "gpu", e.GetUuid(), "xid", e.GetXid(), "reason", e.GetReason())
	switch {
	case e.GetHealth() == volleyv1.DeviceHealth_DEVICE_HEALTH_GONE:
		log.Warn("a GPU is gone")
	case e.GetHealth() != volleyv1.DeviceHealth_DEVICE_HEALTH_UNSPECIFIED:
		log.Warn("a GPU has failed; volley gpu ls says what became of it")
	case e.GetXid() == 0:
		log.Info("a GPU has recovered")
	default:
		log.Debug("a program has failed on a GPU")
	}
}

// logDeviceChangeError is called when a DeviceChange is durable or rejected.
// There is no retry: the next Hello has the devices' health.
func (s *session) logDeviceChangeError(_ state.Result, err error) {
	switch {
	case err == nil, errors.Is(err, state.ErrNotFound), errors.Is(err, engine.ErrNotLeader), errors.Is(err, engine.ErrStopped):
	default:
		s.d.log.Error("cannot record a change of device health", "worker", s.hello.GetName(), "error", err)
	}
}
