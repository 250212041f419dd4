// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// autoCordonPercent is how much of a pool's devices is taken out of use automatically. When
// more fail at once, a driver or a rack is more likely at fault than the devices, and a pool
// without any helps nobody. The others are suspect: tasks get them last.
const autoCordonPercent = 20

// updateDevices applies what the worker's Hello says of its devices. It returns the positions
// of those that were healthy before and are not now.
func (s *State) updateDevices(w *Worker, restarted bool) (failed []int) {
	w.Capacity.GPU = countDevices(w.Hello)
	if w.Capacity.GPU == 0 && len(w.devices) == 0 {
		return nil
	}
	failed = w.deviceTable.update(w.Hello, restarted, s.now)
	// A share may stand for another amount of memory now.
	for i := range w.devices {
		w.devices[i].UsedMilli, w.devices[i].UsedMemory = 0, 0
	}
	for _, id := range w.leases {
		w.deviceTable.charge(s.leases[id], 1)
	}
	w.deviceTable.updateOvercommitted()
	w.updateFreeDevices()
	return failed
}

// updateFreeDevices updates what is derived from the worker's devices and their leases.
func (w *Worker) updateFreeDevices() {
	w.deviceTable.updateFree()
	w.Used.GPU = w.deviceTable.inUse()
}

// chargeDevices takes what the lease has of the worker's devices (sign 1), or gives it back
// (-1).
func (w *Worker) chargeDevices(l *Lease, sign int64) {
	if len(l.devices) > 0 {
		w.deviceTable.charge(l, sign)
		w.updateFreeDevices()
	}
}

// restoreDevices reads the worker's devices from a snapshot, or from its Hello if that says
// all about them.
func (s *State) restoreDevices(w *Worker, list []*journalv1.SnapshotDevice) error {
	if len(list) == 0 {
		if err := checkDevices(w.Hello); err != nil {
			return err
		}
		s.updateDevices(w, false)
		return nil
	}
	w.Capacity.GPU = countDevices(w.Hello)
	return w.deviceTable.restore(list)
}

// deviceChange applies what a worker says of the health of its devices.
func (s *State) deviceChange(op *journalv1.DeviceChange) (Result, error) {
	w := s.WorkerByNode(op.GetNodeId())
	if w == nil || w.isAway() || w.Epoch != op.GetEpoch() {
		return Result{}, fmt.Errorf("devices of %q, epoch %d: %w", op.GetNodeId(), op.GetEpoch(), ErrNotFound)
	}
	changed := false
	for _, e := range op.GetEvents() {
		i := w.deviceTable.position(e.GetUuid())
		if i < 0 || !slices.ContainsFunc(w.Hello.GetDevices(), func(d *volleyv1.Device) bool { return d.GetUuid() == e.GetUuid() }) {
			continue // the worker has said meanwhile that it has no such device
		}
		switch e.GetHealth() {
		case failedHealth, goneHealth:
			changed = s.deviceFailed(w, i, e) || changed
		default:
			changed = w.devices[i].recover(e, s.now) || changed
		}
	}
	if !changed {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	s.devicesChanged(w)
	return Result{Worker: w.Num}, nil
}

// devicesChanged updates what is derived from the worker's devices, and has the scheduler
// look at the worker again.
func (s *State) devicesChanged(w *Worker) {
	w.updateFreeDevices()
	s.updateOrder(w)
	s.dirtyWorkers.add(w.Num)
}

// deviceFailed records the failure of a device, and stops its tasks, which run again on
// others. It reports whether anything has changed.
func (s *State) deviceFailed(w *Worker, i int, e *volleyv1.DeviceEvent) bool {
	changed := w.devices[i].fail(e, s.now)
	if changed {
		s.autoCordon(w, i)
	}
	stopped := s.stopDevice(w, i)
	for _, l := range stopped {
		s.sendHalt(l)
	}
	return changed || len(stopped) > 0
}

// autoCordon takes a device that failed out of use, unless that is too much of its pool.
func (s *State) autoCordon(w *Worker, i int) {
	d := &w.devices[i]
	if d.Auto || d.Cordoned || d.Info.GetHealth() != failedHealth {
		return
	}
	all, out := 0, 0
	for _, o := range s.activeWorkers {
		if o.isAway() || o.Pool() != w.Pool() {
			continue
		}
		for i := range o.devices {
			if o.devices[i].State() == goneState {
				continue
			}
			all++
			out += b2i(o.devices[i].Auto)
		}
	}
	d.Auto = (out+1)*100 <= all*autoCordonPercent
}

// stopDevice halts the leases that have the device, and returns them.
func (s *State) stopDevice(w *Worker, i int) (stopped []*Lease) {
	for _, id := range slices.Clone(w.leases) {
		l := s.leases[id]
		if l == nil || !l.hasDevice(i) || l.halt != nil && l.halt.set == nil {
			continue
		}
		s.stopLease(l, halt{cause: haltDevice, status: w.deviceFailure(i)})
		stopped = append(stopped, l)
	}
	return stopped
}

// deviceFailure is the status reason of tasks that were stopped because the device failed.
func (w *Worker) deviceFailure(i int) string {
	d := &w.devices[i]
	name := d.Info.GetUuid()
	if name == "" {
		name = fmt.Sprint(i)
	}
	what := "failed"
	if d.Info.GetHealth() == goneHealth && d.XID == 0 {
		what = "is gone"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Device %s of node %s %s", name, w.Name(), what)
	if d.XID != 0 {
		fmt.Fprintf(&b, ": XID %d", d.XID)
	}
	if d.Reason != "" && !d.Cordoned {
		b.WriteString(": " + d.Reason)
	}
	return b.String()
}

// deviceCordon takes a device out of use for an operator, or back into it. What runs on it
// is not stopped.
func (s *State) deviceCordon(op *journalv1.DeviceCordon) (Result, error) {
	w, err := s.findNode(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	i := w.deviceTable.position(op.GetUuid())
	if i < 0 {
		return Result{}, fmt.Errorf("device %q of node %q: %w", op.GetUuid(), w.Name(), ErrNotFound)
	}
	if !w.devices[i].cordon(op, s.now) {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	s.devicesChanged(w)
	for _, id := range w.leases {
		if l := s.leases[id]; l.hasDevice(i) {
			s.recallLease(w, l)
		}
	}
	s.updateMultiNodeJobsOn(w)
	return Result{Worker: w.Num}, nil
}
