// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkRoom refuses a grant that the worker or the job's own limit has no room for.
func checkRoom(j *Job, w *Worker, l *Lease, op *journalv1.Grant, n uint64) error {
	have, parallel := l.slots, uint64(op.GetParallel())
	// A smaller number stops no task, and the room of those that run would be granted a
	// second time.
	if parallel < have {
		return fmt.Errorf("grant to lease %d: %w: parallel %d is less than the %d tasks that may run under it", l.ID, ErrConflict, op.GetParallel(), have)
	}
	fresh := op.GetLeaseId() == 0
	switch {
	case !fresh && l.need != j.Shape:
		return fmt.Errorf("grant to lease %d: %w: the job's tasks need other resources now", l.ID, ErrConflict)
	case !fresh && len(op.GetDevices()) > 0:
		return fmt.Errorf("grant to lease %d: %w: the devices of a lease do not change", l.ID, ErrInvalid)
	case !fresh && !w.DevicesUsable(l):
		return fmt.Errorf("grant to lease %d: %w: a device of it is out of use", l.ID, ErrConflict)
	case len(l.devices) > 0 && parallel != 1:
		return fmt.Errorf("grant to lease %d: %w: parallel %d with devices", l.ID, ErrInvalid, parallel)
	case len(l.devices) == 0 && l.need.GPU > 0 && !l.need.plain():
		return fmt.Errorf("grant of job %d to %q: %w: it names no devices", j.ID, w.NodeID(), ErrInvalid)
	}
	slots := min(parallel, l.remaining.Len()+n)
	more := slots - min(have, slots)
	if more == 0 || j.IsCompanion() {
		return nil
	}
	room := w.roomForEntries()
	if l.waitingForPermits > 0 && parallel <= l.Parallel && more <= j.ConcurrencyLeft() {
		return nil // it uses no more than before
	}
	if more > j.ConcurrencyLeft() || more > room.Fits(l.need) {
		return fmt.Errorf("grant of job %d to %q: %w: no room for %d more tasks", j.ID, w.NodeID(), ErrConflict, more)
	}
	if len(l.devices) > 0 && !room.takeAt(l.need, l.devices) {
		return fmt.Errorf("grant of job %d to %q: %w: devices %v are not free for it", j.ID, w.NodeID(), ErrConflict, l.devices)
	}
	return nil
}

// multiNodeNeed is what the ranks of some nodes need together.
//
// The lease is charged with all of it until its last rank has ended: no other rank could use
// the room that one leaves early, and the attempt may fail yet and need it again.
func multiNodeNeed(j *Job, numbers []uint32) (need Shape, err error) {
	for _, n := range numbers {
		t := j.NodeShape(n)
		if t.GPU > 0 {
			if need.GPU > 0 && !sameDevices(&need, &t) {
				return need, fmt.Errorf("nodes %d and %d of it need different devices and cannot share a worker", numbers[0], n)
			}
			need.Share, need.DeviceMemory, need.Model, need.Profile = t.Share, t.DeviceMemory, t.Model, t.Profile
		}
		ranks := int64(j.multiNode.RanksPerNode())
		need = need.add(t, ranks)
		need.GPU += ranks * t.GPU
		need.Exclusive = need.Exclusive || t.Exclusive
	}
	return need, nil
}

// multiNodeFits returns an error unless the worker has room for all ranks of a member, and for
// each rank on the devices that are named for it.
func multiNodeFits(j *Job, w *Worker, m *journalv1.GangMember, need *Shape) error {
	room := w.roomForEntries()
	devices := m.GetDevices()
	if need.Exclusive && room.Fits(Shape{Exclusive: true}) == 0 {
		return errors.New("it runs other tasks, and the job needs it exclusively")
	}
	for _, n := range m.GetNumbers() {
		t := j.NodeShape(n)
		t.Exclusive = false // exclusive to the job, not to each rank
		for range j.multiNode.RanksPerNode() {
			if int64(len(devices)) < t.GPU || !room.takeAt(t, devices[:t.GPU]) {
				return fmt.Errorf("there is no room for node %d of the job", n)
			}
			devices = devices[t.GPU:]
		}
	}
	if len(devices) > 0 {
		return fmt.Errorf("%d devices more than are needed", len(devices))
	}
	return nil
}

// sameDevices reports whether both need the same share of the same kind of device.
func sameDevices(a, b *Shape) bool {
	return a.Share == b.Share && a.DeviceMemory == b.DeviceMemory && a.Model == b.Model && a.Profile == b.Profile
}

func multiNodeLease(j *Job, w *Worker, m *journalv1.GangMember, need Shape) *Lease {
	per := j.multiNode.RanksPerNode()
	l := &Lease{
		Job: j.ID, Worker: w.Num, Numbers: m.GetNumbers(), devices: m.GetDevices(), need: need,
		Parallel: uint64(len(m.GetNumbers())) * per, remaining: new(sharding.Set), running: new(sharding.Set), returnRequested: new(sharding.Set),
	}
	for _, n := range m.GetNumbers() {
		l.remaining.AddRange(uint64(n)*per, per)
	}
	return l
}
