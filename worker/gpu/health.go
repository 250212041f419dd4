// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"time"
)

// faultCause is why a device is not healthy. Several may hold at a time.
type faultCause uint8

const (
	// What the source said when it was opened, and XIDs: both hold for as long
	// as the process lives. Whoever mends the device restarts the worker, which
	// asks the driver anew.
	causeStart faultCause = iota
	causeXID
	// The others hold for as long as they are seen.
	causeRecovery
	causeRows
	causeHang
	causeLost

	numCauses
)

// deviceHealth is the health of one device, by cause.
type deviceHealth struct {
	by [numCauses]struct {
		health Health
		reason string
	}
	// reported is the health in the last event.
	reported Health
	// Readings in a row that it has answered since it was lost.
	answers int
	// XIDs by class, the last one, and the last one told of each class.
	xids            [Hardware + 1]uint64
	last            uint32
	lastReportedXID [Hardware + 1]struct {
		code uint32
		at   time.Time
	}
}

func (v *deviceHealth) set(c faultCause, h Health, reason string) {
	v.by[c].health, v.by[c].reason = h, reason
	if v.reported < h {
		v.reported = h
	}
}

// worst is the health that follows, and its reason: of equals the first.
func (v *deviceHealth) worst() (Health, string) {
	h, reason := Healthy, ""
	for _, b := range v.by {
		if b.health > h {
			h, reason = b.health, b.reason
		}
	}
	return h, reason
}

// raiseFault records a cause for which a device is unhealthy. It emits the event if that makes its
// health worse, or with must.
func (m *Monitor) raiseFault(d int, c faultCause, h Health, reason string, e Event, must bool) {
	m.emitMu.Lock()
	defer m.emitMu.Unlock()
	m.mu.Lock()
	v := &m.health[d]
	if v.by[c].health < h {
		v.by[c].health, v.by[c].reason = h, reason
	}
	before := v.reported
	v.reported, m.devices[d].Reason = v.worst()
	m.devices[d].Health = v.reported
	now := v.reported
	m.mu.Unlock()
	if now == before && !must {
		return
	}
	e.Device, e.UUID, e.Health, e.Class, e.Reason = d, m.devices[d].UUID, now, Hardware, reason
	m.emitEvent(e)
}

// clearFault removes a cause. The device is healthy when none is left.
func (m *Monitor) clearFault(d int, c faultCause, reason string) {
	m.emitMu.Lock()
	defer m.emitMu.Unlock()
	m.mu.Lock()
	v := &m.health[d]
	if v.by[c].health == Healthy {
		m.mu.Unlock()
		return
	}
	v.by[c].health, v.by[c].reason = Healthy, ""
	before := v.reported
	v.reported, m.devices[d].Reason = v.worst()
	m.devices[d].Health = v.reported
	now := v.reported
	if now != Healthy {
		reason = m.devices[d].Reason
	}
	m.mu.Unlock()
	if now != before {
		m.emitEvent(Event{Device: d, UUID: m.devices[d].UUID, Health: now, Reason: reason})
	}
}

// emitEvent is called with emitMu held, so that events come in the order of the changes.
func (m *Monitor) emitEvent(e Event) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	m.Tracker.RecordEvent(e)
	log := m.opt.Log.Info
	if e.Health != Healthy {
		log = m.opt.Log.Warn
	}
	log("event of a GPU", "uuid", e.UUID, "xid", e.XID, "class", e.Class.String(), "health", e.Health.String(), "reason", e.Reason)
	if m.opt.Event != nil {
		m.opt.Event(e)
	}
}

// xidRepeatGap is how long the same XID is not reported again: a program that faults in a loop, or a
// link that flaps, causes hundreds a second.
const xidRepeatGap = time.Second

// handleXID is called by the source.
func (m *Monitor) handleXID(s Signal) {
	if s.Device < 0 || s.Device >= len(m.devices) || s.XID == 0 {
		return
	}
	x := LookupXID(s.XID)
	now := time.Now()
	m.mu.Lock()
	v := &m.health[s.Device]
	v.xids[x.Class]++
	v.last = s.XID
	said := &v.lastReportedXID[x.Class]
	// Of hardware any will do: an operator may have taken the device back since.
	quiet := now.Sub(said.at) < xidRepeatGap && (said.code == s.XID || x.Class == Hardware)
	if !quiet {
		said.code, said.at = s.XID, now
	}
	m.mu.Unlock()
	reason := x.String()
	if s.Detail != "" {
		reason += " (" + s.Detail + ")"
	}
	e := Event{XID: s.XID, At: s.At}
	if x.Class == Hardware {
		m.raiseFault(s.Device, causeXID, Failed, reason, e, !quiet)
		return
	}
	if quiet {
		return
	}
	m.emitMu.Lock()
	defer m.emitMu.Unlock()
	m.mu.Lock()
	e.Device, e.UUID, e.Class, e.Reason = s.Device, m.devices[s.Device].UUID, x.Class, reason
	e.Health = m.devices[s.Device].Health
	m.mu.Unlock()
	m.emitEvent(e)
}

// answersAgain is how many readings in a row a lost device must answer: one that
// is being reset answers now and then.
const answersAgain = 3

// deviceStatus is what metrics show of the health of a device.
type deviceStatus struct {
	healthy float64
	xids    [Hardware + 1]uint64
	last    uint32
}

func (m *Monitor) status() []deviceStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := make([]deviceStatus, len(m.devices))
	for i := range list {
		v := &m.health[i]
		list[i] = deviceStatus{xids: v.xids, last: v.last}
		if m.devices[i].Health == Healthy {
			list[i].healthy = 1
		}
	}
	return list
}

// checkHealth raises and clears the faults that a sample shows.
func (m *Monitor) checkHealth(s *Sample) {
	for d := range min(len(m.devices), len(s.Readings)) {
		r := &s.Readings[d]
		if r.Lost {
			m.health[d].answers = 0
			m.raiseFault(d, causeLost, Gone, "it does not answer: it has fallen off the bus", Event{}, false)
			continue
		}
		if m.health[d].answers++; m.health[d].answers >= answersAgain {
			m.clearFault(d, causeLost, "it answers again")
		}
		m.checkField(d, r, Recovery, causeRecovery, func(v uint64) string { return "the driver asks for " + RecoveryText(v) }, "the driver asks for nothing any more")
		m.checkField(d, r, RowFailure, causeRows, func(uint64) string { return "a bad row of memory could not be replaced" }, "the rows of memory are good again")
	}
}

func (m *Monitor) checkField(d int, r *Reading, f Field, c faultCause, reason func(uint64) string, over string) {
	switch v, ok := r.Get(f); {
	case !ok:
	case v == 0:
		m.clearFault(d, c, over)
	default:
		m.raiseFault(d, c, Failed, reason(v), Event{}, false)
	}
}
