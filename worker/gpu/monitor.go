// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Options of a Monitor.
type Options struct {
	// How often to sample. Default: 1s.
	Interval time.Duration
	// After how long without an answer of the driver all devices count as
	// failed, until it answers. Default: 1m.
	Hang time.Duration
	// Called for each event, in order, from one goroutine at a time. It must not
	// block: the devices are not read meanwhile.
	Event func(Event)
	// Called once in an interval, after a sample, which is valid until it returns.
	// It must not block.
	Sampled func(*Sample)
	// Default: discarded.
	Log *slog.Logger
}

// Monitor reads a source and keeps account of the tasks. Its methods are safe
// for concurrent use.
type Monitor struct {
	*Tracker

	src Source
	opt Options
	// A process of a task has started.
	kick chan struct{}
	// emitMu is held while an event is emitted, which keeps events in order.
	emitMu sync.Mutex

	mu      sync.Mutex
	devices []Device
	health  []deviceHealth
	last    Sample
	asked   time.Time // since when the driver owes an answer; zero: it does not
}

// NewMonitor reads nothing yet: see Run.
func NewMonitor(src Source, o Options) *Monitor {
	if o.Interval <= 0 {
		o.Interval = time.Second
	}
	if o.Hang <= 0 {
		o.Hang = time.Minute
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	m := &Monitor{src: src, opt: o, kick: make(chan struct{}, 1), devices: src.Devices()}
	m.Tracker = NewTracker(m.devices)
	m.health = make([]deviceHealth, len(m.devices))
	for i, d := range m.devices {
		if d.Health != Healthy {
			m.health[i].set(causeStart, d.Health, d.Reason)
		}
	}
	return m
}

// Source is the name of its source.
func (m *Monitor) Source() string { return m.src.Name() }

// Devices are those of the source, with their present health. The caller keeps
// the slice.
func (m *Monitor) Devices() []Device {
	m.mu.Lock()
	defer m.mu.Unlock()
	devices := make([]Device, len(m.devices))
	copy(devices, m.devices)
	return devices
}

// Start begins the account of a task, see Tracker.
func (m *Monitor) Start(t Task) {
	m.Tracker.Start(t)
	m.noteTaskStarted(t)
}

// Resume goes on with the account of a task, see Tracker.
func (m *Monitor) Resume(t Task, s SavedAccount) {
	m.Tracker.Resume(t, s)
	m.noteTaskStarted(t)
}

func (m *Monitor) noteTaskStarted(t Task) {
	if h, ok := m.src.(taskSimulator); ok {
		h.hold(t)
	}
	if t.PID > 0 || t.Cgroup != "" {
		select {
		case m.kick <- struct{}{}:
		default: // a look is due already
		}
	}
}

// End closes the account of a task, see Tracker.
func (m *Monitor) End(key Key) (Usage, bool) {
	if h, ok := m.src.(taskSimulator); ok {
		h.release(key)
	}
	return m.Tracker.End(key)
}

// Latest copies the last sample. False: there is none yet.
func (m *Monitor) Latest(into *Sample) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last.At.IsZero() {
		return false
	}
	m.last.CopyTo(into)
	return true
}

// Stale says how long the current call of the driver has taken, if that is more than three intervals;
// else 0.
func (m *Monitor) Stale() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.overdue()
}

func (m *Monitor) overdue() time.Duration {
	if m.asked.IsZero() {
		return 0
	}
	if d := time.Since(m.asked); d > 3*m.opt.Interval {
		return d
	}
	return 0
}

// Run samples and watches until the context ends. Goroutines that hang in the
// driver by then are left behind. It may be called once.
func (m *Monitor) Run(ctx context.Context) {
	if len(m.devices) == 0 {
		<-ctx.Done()
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { m.sampleLoop(ctx) })
	wg.Go(func() {
		err := m.src.Watch(ctx, m.handleXID)
		if err != nil && ctx.Err() == nil {
			m.opt.Log.Warn("no events of GPUs: failures are seen by their figures alone", "reason", err)
		}
	})
	wg.Go(func() { m.hangWatchLoop(ctx) })
	ended := make(chan struct{})
	go func() {
		wg.Wait()
		close(ended)
	}()
	<-ctx.Done()
	select {
	case <-ended:
	case <-time.After(2 * time.Second):
		m.opt.Log.Warn("the GPU driver does not answer: its calls are left behind")
	}
}

// earlySampleDelay is how long after the start of a process an extra sample is taken, at most one per
// interval. Many tasks end before the next regular one, and their memory decides how many of them will
// share a device. A program needs some tenths of a second to allocate it.
const earlySampleDelay = 400 * time.Millisecond

// sampleLoop is the only goroutine that reads the source.
func (m *Monitor) sampleLoop(ctx context.Context) {
	tick := time.NewTicker(m.opt.Interval)
	defer tick.Stop()
	var s Sample
	var soon <-chan time.Time
	failing := false
	for {
		failing = m.sampleOnce(&s, failing, true)
		for due, looked := false, false; !due; {
			kick := m.kick
			if soon != nil || looked {
				kick = nil
			}
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				due = true
			case <-kick:
				soon = time.After(earlySampleDelay)
			case <-soon:
				soon, looked = nil, true
				failing = m.sampleOnce(&s, failing, false)
			}
		}
	}
}

// sampleOnce takes one sample. It returns whether that has failed.
func (m *Monitor) sampleOnce(s *Sample, failing, tell bool) bool {
	m.mu.Lock()
	m.asked = time.Now()
	m.mu.Unlock()
	err := m.src.Read(s)
	m.mu.Lock()
	m.asked = time.Time{}
	if err == nil {
		s.CopyTo(&m.last)
	}
	m.mu.Unlock()
	if err != nil {
		if !failing {
			m.opt.Log.Warn("cannot read the GPUs", "reason", err)
		}
		return true
	}
	m.Observe(s)
	m.checkHealth(s)
	if tell && m.opt.Sampled != nil {
		m.opt.Sampled(s)
	}
	return false
}

// hangWatchLoop notices a driver that hangs, which sampleLoop cannot.
func (m *Monitor) hangWatchLoop(ctx context.Context) {
	tick := time.NewTicker(m.opt.Interval)
	defer tick.Stop()
	said := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		m.mu.Lock()
		owed := m.overdue()
		m.mu.Unlock()
		switch {
		case owed > 0 && !said:
			said = true
			m.opt.Log.Warn("the GPU driver does not answer", "for", owed.Round(time.Millisecond))
		case owed == 0 && said:
			said = false
			m.opt.Log.Info("the GPU driver answers again")
		}
		for i := range m.devices {
			if owed >= m.opt.Hang {
				m.raiseFault(i, causeHang, Failed, fmt.Sprintf("the driver has not answered for %s", m.opt.Hang), Event{}, false)
			} else if owed == 0 {
				m.clearFault(i, causeHang, "the driver answers again")
			}
		}
	}
}
