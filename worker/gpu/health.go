// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"log/slog"
	"sync"
	"time"
)

// faultCause is why a device is not healthy. Several may hold at a time.
type faultCause uint8

const (
	// The health at startup and XIDs hold for the life of the process. After a repair the operator
	// restarts the worker.
	causeStart faultCause = iota
	causeXID
	// The other causes clear when the symptom does.
	causeRecovery
	causeRows
	causeHang
	causeLost

	numCauses
)

// deviceHealth is the health of one device, by cause.
type deviceHealth struct {
	byCause [numCauses]struct {
		health Health
		reason string
	}
	// reported is the health in the last event.
	reported Health
	// goodReadings counts consecutive good readings since the device was lost. Only the sampling goroutine
	// uses it.
	goodReadings int
	// xids counts XIDs by class. lastXID is the most recent code, and lastReportedXID the most recent one
	// of each class that was emitted.
	xids            [Hardware + 1]uint64
	lastXID         uint32
	lastReportedXID [Hardware + 1]struct {
		code uint32
		at   time.Time
	}
}

func (v *deviceHealth) set(c faultCause, health Health, reason string) {
	v.byCause[c].health, v.byCause[c].reason = health, reason
	if v.reported < health {
		v.reported = health
	}
}

// worst returns the worst health of all causes with its reason; ties go to the first cause.
func (v *deviceHealth) worst() (Health, string) {
	health, reason := Healthy, ""
	for _, b := range v.byCause {
		if b.health > health {
			health, reason = b.health, b.reason
		}
	}
	return health, reason
}

// healthTracker derives the health of devices from samples and XIDs, and emits an Event for each
// change. It is safe for concurrent use.
type healthTracker struct {
	log     *slog.Logger
	onEvent func(Event)

	// emitMu is held while an event is emitted, which keeps events in order.
	emitMu sync.Mutex

	// mu guards states, and Health and Reason of devices.
	mu      sync.Mutex
	devices []Device
	states  []deviceHealth
}

func newHealthTracker(devices []Device, log *slog.Logger, onEvent func(Event)) *healthTracker {
	h := &healthTracker{log: log, onEvent: onEvent, devices: devices, states: make([]deviceHealth, len(devices))}
	for i, d := range devices {
		if d.Health != Healthy {
			h.states[i].set(causeStart, d.Health, d.Reason)
		}
	}
	return h
}

// snapshot returns a copy of the devices with their current health.
func (h *healthTracker) snapshot() []Device {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Device{}, h.devices...)
}

// raiseFault records a cause for which a device is unhealthy. It emits the event if that makes its
// health worse, or if force is set.
func (h *healthTracker) raiseFault(d int, c faultCause, health Health, reason string, e Event, force bool) {
	h.emitMu.Lock()
	defer h.emitMu.Unlock()
	h.mu.Lock()
	v := &h.states[d]
	if v.byCause[c].health < health {
		v.byCause[c].health, v.byCause[c].reason = health, reason
	}
	before := v.reported
	v.reported, h.devices[d].Reason = v.worst()
	h.devices[d].Health = v.reported
	now := v.reported
	h.mu.Unlock()
	if now == before && !force {
		return
	}
	e.Device, e.UUID, e.Health, e.Class, e.Reason = d, h.devices[d].UUID, now, Hardware, reason
	h.emitEvent(e)
}

// clearFault removes a cause. The device is healthy when none is left.
func (h *healthTracker) clearFault(d int, c faultCause, reason string) {
	h.emitMu.Lock()
	defer h.emitMu.Unlock()
	h.mu.Lock()
	v := &h.states[d]
	if v.byCause[c].health == Healthy {
		h.mu.Unlock()
		return
	}
	v.byCause[c].health, v.byCause[c].reason = Healthy, ""
	before := v.reported
	v.reported, h.devices[d].Reason = v.worst()
	h.devices[d].Health = v.reported
	now := v.reported
	if now != Healthy {
		reason = h.devices[d].Reason
	}
	h.mu.Unlock()
	if now != before {
		h.emitEvent(Event{Device: d, UUID: h.devices[d].UUID, Health: now, Reason: reason})
	}
}

// emitEvent is called with emitMu held, so that events come in the order of the changes.
func (h *healthTracker) emitEvent(e Event) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	log := h.log.Info
	if e.Health != Healthy {
		log = h.log.Warn
	}
	log("GPU event", "uuid", e.UUID, "xid", e.XID, "class", e.Class.String(), "health", e.Health.String(), "reason", e.Reason)
	h.onEvent(e)
}

// xidRepeatGap is how long the same XID is not reported again: a program that faults in a loop, or a
// link that flaps, causes hundreds a second.
const xidRepeatGap = time.Second

// handleXID counts an XID from the source and emits it, unless it is a repeat.
func (h *healthTracker) handleXID(s Signal) {
	if s.Device < 0 || s.Device >= len(h.devices) || s.XID == 0 {
		return
	}
	x := LookupXID(s.XID)
	now := time.Now()
	h.mu.Lock()
	v := &h.states[s.Device]
	v.xids[x.Class]++
	v.lastXID = s.XID
	previous := &v.lastReportedXID[x.Class]
	// Hardware XIDs are throttled as a class, but not dropped for good: an operator may have put the
	// device back in service since.
	repeat := now.Sub(previous.at) < xidRepeatGap && (previous.code == s.XID || x.Class == Hardware)
	if !repeat {
		previous.code, previous.at = s.XID, now
	}
	h.mu.Unlock()
	reason := x.String()
	if s.Detail != "" {
		reason += " (" + s.Detail + ")"
	}
	e := Event{XID: s.XID, At: s.At}
	if x.Class == Hardware {
		h.raiseFault(s.Device, causeXID, Failed, reason, e, !repeat)
		return
	}
	if repeat {
		return
	}
	h.emitMu.Lock()
	defer h.emitMu.Unlock()
	h.mu.Lock()
	e.Device, e.UUID, e.Class, e.Reason = s.Device, h.devices[s.Device].UUID, x.Class, reason
	e.Health = h.devices[s.Device].Health
	h.mu.Unlock()
	h.emitEvent(e)
}

// readingsToRecover is how many consecutive good readings clear a lost device. One that is being reset
// responds intermittently.
const readingsToRecover = 3

// deviceStatus is what metrics show of the health of a device.
type deviceStatus struct {
	healthy float64
	xids    [Hardware + 1]uint64
	last    uint32
}

func (h *healthTracker) status() []deviceStatus {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := make([]deviceStatus, len(h.devices))
	for i := range list {
		v := &h.states[i]
		list[i] = deviceStatus{xids: v.xids, last: v.lastXID}
		if h.devices[i].Health == Healthy {
			list[i].healthy = 1
		}
	}
	return list
}

// checkSample raises and clears the faults that a sample shows.
func (h *healthTracker) checkSample(s *Sample) {
	for d := range min(len(h.devices), len(s.Readings)) {
		r := &s.Readings[d]
		if r.Lost {
			h.states[d].goodReadings = 0
			h.raiseFault(d, causeLost, Gone, "it does not answer: it has fallen off the bus", Event{}, false)
			continue
		}
		if h.states[d].goodReadings++; h.states[d].goodReadings >= readingsToRecover {
			h.clearFault(d, causeLost, "it answers again")
		}
		h.checkField(d, r, Recovery, causeRecovery, func(v uint64) string { return "the driver asks for " + RecoveryText(v) }, "the driver asks for nothing any more")
		h.checkField(d, r, RowFailure, causeRows, func(uint64) string { return "a bad row of memory could not be replaced" }, "the rows of memory are good again")
	}
}

func (h *healthTracker) checkField(d int, r *Reading, f Field, c faultCause, reason func(uint64) string, cleared string) {
	switch v, ok := r.Get(f); {
	case !ok:
	case v == 0:
		h.clearFault(d, c, cleared)
	default:
		h.raiseFault(d, c, Failed, reason(v), Event{}, false)
	}
}
