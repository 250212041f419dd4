// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/spot"
)

// MaxPrice is more than anybody pays for an hour.
const MaxPrice = 1e9

// Machine is what the operator says about the machine. What its cloud says is added to that.
type Machine struct {
	// Spot: the cloud may take the machine away.
	Spot bool
	// Price for an hour, in whatever currency; 0: not known. No metadata service tells
	// it, and a price list would need credentials and a network.
	Price float64
}

// labelledSpot says whether the worker has the label spot, which marked such machines before
// there was a flag for it.
func labelledSpot(labels []*volleyv1.Label) bool {
	return slices.ContainsFunc(labels, func(l *volleyv1.Label) bool { return l.GetKey() == "spot" && l.GetValue() != "false" })
}

// machine is what is known about the machine apart from its capacity. Guarded by Agent.mu.
type machine struct {
	spot.Machine
	end   time.Time // zero: nobody knows of one
	going bool      // its cloud has said that it takes it away
	// unreported: the next message has to describe the machine.
	unreported bool
	reportedAt time.Time
}

// reportEndEvery is how often the coordinator is told the machine's end although nothing has
// changed: it counts by its own clock, which may have been set since.
const reportEndEvery = 10 * time.Minute

// longest is as good as for ever. Clouds write the year 9999 for a time that they do not
// know, and the coordinator refuses nonsense.
const longest = 10 * 365 * 24 * time.Hour

// describeMachine asks the cloud about the machine. The start of the worker does not wait for
// that.
func (a *Agent) describeMachine(ctx context.Context) {
	m, ok := spot.Describe(ctx, *a.cfg.Notices)
	if !ok {
		return
	}
	a.log.Info("the cloud has said what machine this is", "spot", m.Spot, "type", m.InstanceType, "zone", m.Zone)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.machine.Machine = m
	a.reportMachine()
}

// reportMachine has the next message describe the machine. Called under mu.
func (a *Agent) reportMachine() {
	a.machine.unreported = true
	if s := a.session; s != nil {
		s.nudge()
	}
}

// setMachineEnd notes when the machine ends (zero: it does not), and whether its cloud has said
// that. Called under mu.
func (a *Agent) setMachineEnd(end time.Time, going bool) {
	m := &a.machine
	if end.IsZero() && a.cfg.Notices != nil {
		end = a.cfg.Notices.End // of which there is no notice yet
	}
	near := m.end.IsZero() == end.IsZero() && end.Sub(m.end).Abs() < time.Second
	if near && going == m.going && (end.IsZero() || time.Since(m.reportedAt) < reportEndEvery) {
		return
	}
	m.end, m.going = end, going
	a.reportMachine()
}

// takeMachineReport returns the description of the machine for the next message; nil: nothing has
// changed.
func (a *Agent) takeMachineReport() *volleyv1.Machine {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.machine.unreported {
		return nil
	}
	return cmp.Or(a.machineMessage(), &volleyv1.Machine{}) // there is nothing to say any more
}

// machineMessage describes the machine; nil: nothing is known. Called under mu.
func (a *Agent) machineMessage() *volleyv1.Machine {
	m := &a.machine
	m.unreported, m.reportedAt = false, time.Now()
	if !m.Spot && !a.cfg.Machine.Spot && m.InstanceType+m.Zone == "" && a.cfg.Machine.Price == 0 && m.end.IsZero() {
		return nil
	}
	said := &volleyv1.Machine{
		Spot: m.Spot || a.cfg.Machine.Spot, InstanceType: m.InstanceType, Zone: m.Zone, PricePerHour: a.cfg.Machine.Price, Going: m.going,
	}
	if !m.end.IsZero() {
		// Until then tasks run that have no checkpoints and the usual grace, see handleNotices.
		stays := time.Until(m.end)
		left := max(min(stays-runner.DefaultGrace-endMargin, longest), 0)
		said.LeftMs = left.Milliseconds() + 1
		said.StoppingMs = min(max(stays-left, 0), runner.DefaultGrace+endMargin).Milliseconds()
	}
	return said
}

// takenAway says that the machine is taken away, and neither its operator nor its time
// limit ends it. Files and commands speak for clouds that we do not know: they set an end,
// and whether the machine is a Spot one is for the coordinator to look at.
func (n *notices) takenAway() bool {
	for _, m := range n.hold {
		if m.ByOwner || m.Source == operator || m.Source == spot.LimitSource {
			continue
		}
		if m.Kind == spot.Preempt || m.Kind == spot.Deadline {
			return true
		}
	}
	return false
}
