// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// nodeLifecycle applies what happens to workers and their machines: they connect, are drained,
// lose devices, leave or are lost, and are forgotten.
type nodeLifecycle struct {
	// ending counts the workers with endsAt set.
	ending int
	spot   spotAccount

	step      *applyContext
	jobs      *jobTable
	workers   *workerTable
	leases    *leaseTable
	lifecycle *jobLifecycle
	results   *resultRecorder
}

// hello applies the first message of a worker's session, which lists all that the worker
// holds. Tasks that it was granted and does not hold are queued again; tasks that it
// should not hold are revoked.
func (nl *nodeLifecycle) hello(h *volleyv1.Hello, launch *volleyv1.Launch) (Result, error) {
	if h.GetNodeId() == "" || h.GetEpoch() == 0 {
		return Result{}, fmt.Errorf("hello: %w: node id %q, epoch %d", ErrInvalid, h.GetNodeId(), h.GetEpoch())
	}
	held := make(map[uint64]*heldLease, len(h.GetHeld()))
	for _, hl := range h.GetHeld() {
		p, err := parseHeld(hl)
		if err != nil {
			return Result{}, fmt.Errorf("hello of %q: lease %d: %w: %w", h.GetName(), hl.GetLeaseId(), ErrInvalid, err)
		}
		held[hl.GetLeaseId()] = p
	}
	if err := checkDevices(h); err != nil {
		return Result{}, fmt.Errorf("hello of %q: %w: %w", h.GetName(), ErrInvalid, err)
	}
	if err := checkMachine(h.GetMachine()); err != nil {
		return Result{}, fmt.Errorf("hello of %q: %w: %w", h.GetName(), ErrInvalid, err)
	}
	w := nl.workers.byNodeID(h.GetNodeId())
	if w != nil && h.GetEpoch() < w.Epoch {
		return Result{}, fmt.Errorf("hello of %q: %w: epoch %d is older than %d: another worker process uses this node id",
			h.GetName(), ErrConflict, h.GetEpoch(), w.Epoch)
	}
	if w != nil && h.GetEpoch() == w.Epoch && h.GetNumber() != 0 && h.GetNumber() <= w.Hello.GetNumber() {
		return Result{}, fmt.Errorf("hello of %q: %w: number %d comes after %d", h.GetName(), ErrOvertaken, h.GetNumber(), w.Hello.GetNumber())
	}
	if w == nil {
		w = &Worker{Status: NodeLost}
		nl.workers.add(w, h.GetNodeId())
	}
	nl.workers.addListed(w)
	restarted := w.Epoch != h.GetEpoch()
	if restarted {
		w.unixAccounts = nodeAccounts{}
		w.userOutcomes = nil
	}
	if restarted || w.isAway() {
		w.leaving = false
		w.fault = ""
	}
	w.goneAt = 0
	nl.spot.addUptime(w, nl.step.now)
	nl.spot.returned(w, restarted, nl.step.now)
	nl.workers.setStatus(w, w.connectedStatus())
	w.Epoch = h.GetEpoch()
	w.Connected = nl.step.now
	w.Hello = helloAsStarted(proto.CloneOf(h), launch)
	w.Hello.Held = nil
	w.Hello.Interrupted = nil
	w.Hello.ForeignUses = nil
	w.Capacity = Shape{CPUMilli: h.GetCapacity().GetCpuMilli(), Memory: h.GetCapacity().GetMemoryBytes()}
	nl.updateMachine(w)
	failed := nl.updateDevices(w, restarted)
	nl.workers.updateOrder(w)
	nl.workers.dirty.add(w.Num)
	w.Session++
	w.hasFullDisk = false
	w.diskRoom = nil
	nl.step.emit(HelloEffect{Worker: w.Num, Hello: h, Session: w.Session})
	nl.announceDrain(w)
	for _, i := range failed {
		nl.workers.autoCordon(w, i)
		nl.stopDevice(w, i)
	}
	if len(failed) > 0 {
		nl.workers.devicesChanged(w)
	}

	for _, id := range slices.Clone(w.leases) {
		hl := held[id]
		if hl == nil {
			hl = &heldLease{new(sharding.Set), new(sharding.Set), new(sharding.Set)}
		}
		nl.reconcile(w, nl.leases.byID[id], hl, h.GetInterrupted())
	}
	nl.results.usage.forgetOutage(w)
	if restarted {
		nl.leases.slotQueues.workerRestarted(w.Num)
	}
	for _, hl := range h.GetHeld() { // in the order of the message, not of a map
		if l := nl.leases.byID[hl.GetLeaseId()]; l == nil || l.Worker != w.Num {
			if len(hl.GetUnfinished()) > 0 {
				nl.step.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: hl.GetLeaseId(), Drop: true}})
			}
		}
	}
	return Result{Worker: w.Num}, nil
}

// heldLease is what a worker's Hello says of one lease.
type heldLease struct{ unfinished, running, finished *sharding.Set }

func parseHeld(h *volleyv1.HeldLease) (*heldLease, error) {
	var p heldLease
	var err error
	if p.unfinished, err = sharding.ParsePacked(h.GetUnfinished()); err != nil {
		return nil, fmt.Errorf("unfinished: %w", err)
	}
	if p.running, err = sharding.ParsePacked(h.GetRunning()); err != nil {
		return nil, fmt.Errorf("running: %w", err)
	}
	if p.finished, err = sharding.ParsePacked(h.GetFinished()); err != nil {
		return nil, fmt.Errorf("finished: %w", err)
	}
	return &p, nil
}

// reconcile makes a lease agree with what its worker says it holds.
func (nl *nodeLifecycle) reconcile(w *Worker, l *Lease, h *heldLease, interrupted []*volleyv1.InterruptedAttempt) {
	j := nl.jobs.writable(l.Job)
	l.returnRequested.Reset()
	j.setWaitingForPermits(l, 0) // the worker reports it again
	j.setLoan(l, 0, false)
	nl.step.faultinject.hello(h)

	// Held by the worker, but not by the lease any more: a newer Hello overtook an
	// older one. Stop these tasks; their results are skipped. Revoke.drop would be
	// wrong: the worker would forget the whole lease, and the rest of it would wait
	// for ever.
	extra := h.unfinished.Clone()
	extra.Subtract(l.remaining)
	if !extra.Empty() {
		nl.step.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: extra.AppendPacked(nil), Kill: true}})
	}
	// Granted, but not held by the worker: the grant never arrived, or the worker's
	// process died with the tasks.
	gone := l.remaining.Clone()
	gone.Subtract(h.unfinished)
	gone.Subtract(h.finished)
	nl.results.usage.countInterrupted(j, l, w, gone, interrupted, func(uint64) int64 { return 0 })
	nl.results.loseTasks(j, l, w, gone, 0)

	// A restarted worker can report running tasks too: its supervisor kept them alive.
	h.running.Intersect(l.remaining)
	for i := range h.running.All() {
		markRunning(j, l, w, i, nl.step)
		if metricsOf(j, i).stop != nil {
			nl.step.emit(earlyStopEffect(l, i))
		}
	}
	switch {
	case l.remaining.Empty():
	case j.multiNode != nil:
		if !j.multiNode.Active() {
			nl.leases.revokeAll(l)
		}
	case j.cancel:
		nl.step.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Kill: j.terminate}})
	default:
		soft := j.killing.Clone()
		soft.Subtract(j.stopping)
		nl.leases.revokeAgain(w, l, soft, false)
		nl.leases.revokeAgain(w, l, j.stopping.Clone(), true)
	}
	nl.leases.sendHalt(l)
	nl.leases.recall(w, l)
	nl.leases.changed(j, l)
	nl.lifecycle.jobChanged(j)
}

// workerGone ends a worker that was silent for too long (NodeLost) or signed off (NodeLeft),
// and queues its tasks again. at is when, in Unix milliseconds; silent is for how many
// milliseconds nothing had been heard from it.
func (nl *nodeLifecycle) workerGone(node string, epoch uint64, at int64, status NodeStatus, silent int64) (Result, error) {
	w := nl.workers.byNodeID(node)
	if w == nil || w.Epoch != epoch || w.Status == NodeGone {
		return Result{}, fmt.Errorf("worker %q, epoch %d: %w", node, epoch, ErrNotFound)
	}
	nl.spot.gone(w, nl.step.now)
	nl.setEndsAt(w, 0)
	nl.workers.setStatus(w, status)
	w.leaving, w.goneAt = false, at
	w.fault = ""
	w.userOutcomes = nil
	if status == NodeLost {
		nl.step.emit(LostEffect{Worker: w.Num})
	}
	for _, id := range slices.Clone(w.leases) {
		nl.results.loseLease(w, nl.leases.byID[id], max(silent, 0))
	}
	nl.results.usage.forgetOutage(w)
	nl.workers.dirty.remove(w.Num)
	return Result{Worker: w.Num}, nil
}

// FormatFaults adds why a worker has closed its node, and which homes a node has.
const FormatFaults = 11

// workerDrain records that a worker process wants no more work, or wants some again.
func (nl *nodeLifecycle) workerDrain(op *journalv1.WorkerDrain) (Result, error) {
	w := nl.workers.byNodeID(op.GetNodeId())
	if w == nil || w.isAway() || op.GetEpoch() != 0 && op.GetEpoch() != w.Epoch {
		return Result{}, fmt.Errorf("worker %q: %w", op.GetNodeId(), ErrNotFound)
	}
	if op.GetFault() != "" && !op.GetDrain() {
		return Result{}, fmt.Errorf("worker %q: %w: it has a fault and takes work", w.Name(), ErrInvalid)
	}
	w.leaving = op.GetDrain()
	w.fault = op.GetFault()
	nl.workers.setStatus(w, w.connectedStatus())
	nl.workers.dirty.add(w.Num)
	return Result{Worker: w.Num}, nil
}

// nodeForget forgets nodes that are gone, except for number, name and login: records of tasks name
// the worker that ran them by number.
func (nl *nodeLifecycle) nodeForget(op *journalv1.NodeForget) (Result, error) {
	for _, node := range op.GetNodeIds() {
		w, err := nl.workers.find(node)
		if err != nil {
			return Result{}, err
		}
		if !w.isAway() {
			return Result{}, fmt.Errorf("node %q: %w: its worker is connected or may come back: stop the worker first", w.Name(), ErrConflict)
		}
	}
	for _, node := range op.GetNodeIds() {
		w := nl.workers.byNodeID(node)
		if w.Status == NodeGone { // named twice
			continue
		}
		nl.workers.setStatus(w, NodeGone)
		w.unixAccounts = nodeAccounts{}
		w.drain, w.leaving, w.goneAt, w.reclaimed, w.Capacity, w.deviceTable = nil, false, 0, false, Shape{}, deviceTable{}
		w.Hello = &volleyv1.Hello{NodeId: w.NodeID(), Name: w.Name(), Number: w.Hello.GetNumber(), Login: w.Hello.GetLogin()}
		nl.workers.removeListed(w)
	}
	return Result{}, nil
}

// workerMachine applies what a worker states about its machine after its Hello.
func (nl *nodeLifecycle) workerMachine(op *journalv1.WorkerMachine) (Result, error) {
	w := nl.workers.byNodeID(op.GetNodeId())
	if w == nil || w.isAway() || op.GetEpoch() != w.Epoch || op.GetSession() != w.Session {
		return Result{}, fmt.Errorf("worker %q: %w", op.GetNodeId(), ErrNotFound)
	}
	if err := checkMachine(op.GetMachine()); err != nil {
		return Result{}, fmt.Errorf("worker %q: %w: %w", w.Name(), ErrInvalid, err)
	}
	nl.spot.addUptime(w, nl.step.now)
	h := proto.CloneOf(w.Hello) // frozen copies share it
	h.Machine = op.GetMachine()
	w.Hello = h
	nl.updateMachine(w)
	nl.workers.free.changes++
	nl.workers.dirty.add(w.Num) // it may stay longer than expected
	return Result{Worker: w.Num}, nil
}

const (
	// maxLeft, in milliseconds, is a century: more is a mistake in the unit.
	maxLeft = 100 * 366 * 24 * 3600 * 1000
	// maxMachineName is longer than any cloud's name for a zone or an instance type.
	maxMachineName = 128
	// maxPrice is above any real price for an hour.
	maxPrice = 1e9
)

func checkMachine(m *volleyv1.Machine) error {
	switch p := m.GetPricePerHour(); {
	case !(p >= 0 && p <= maxPrice): // not a number, too
		return fmt.Errorf("price of the machine %v is not in [0, %g]", p, maxPrice)
	case m.GetLeftMs() < 0 || m.GetLeftMs() > maxLeft:
		return fmt.Errorf("the machine has %d ms left, which is not in [0, %d]", m.GetLeftMs(), int64(maxLeft))
	case m.GetStoppingMs() < 0 || m.GetStoppingMs() > maxLeft:
		return fmt.Errorf("the machine stops tasks %d ms before its end, which is not in [0, %d]", m.GetStoppingMs(), int64(maxLeft))
	case len(m.GetInstanceType()) > maxMachineName || len(m.GetZone()) > maxMachineName:
		return fmt.Errorf("instance type or zone of the machine has more than %d bytes", maxMachineName)
	}
	return nil
}

// updateMachine applies what the worker's Hello says of its machine.
func (nl *nodeLifecycle) updateMachine(w *Worker) {
	endsAt := int64(0)
	if left := w.Machine().GetLeftMs(); left > 0 {
		endsAt = nl.step.now + left - 1
	}
	nl.setEndsAt(w, endsAt)
	nl.spot.connected(w, nl.step.now)
}

func (nl *nodeLifecycle) setEndsAt(w *Worker, endsAt int64) {
	nl.ending += b2i(endsAt != 0) - b2i(w.endsAt != 0)
	w.endsAt = endsAt
}

// nodeDrain takes a node out of use. A repeated call with the same limit changes nothing:
// otherwise it would move the deadline.
func (nl *nodeLifecycle) nodeDrain(op *journalv1.NodeDrain) (Result, error) {
	w, err := nl.workers.find(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	if op.GetPassedMs() != 0 {
		return nl.passDrain(w, op)
	}
	d := &Drain{Since: nl.step.now, Limit: noLimit, Reason: op.GetReason()}
	if op.DeadlineMs != nil {
		d.Limit = op.GetDeadlineMs()
		if d.Limit < 0 || d.Limit > maxDrain {
			return Result{}, fmt.Errorf("drain of %q: %w: deadline of %d ms", w.Name(), ErrInvalid, d.Limit)
		}
	}
	if w.drain != nil && w.drain.Limit == d.Limit && w.drain.Reason == d.Reason {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	// A stop cannot be taken back.
	d.Stopping = d.Limit == 0 || w.stopping()
	w.drain = d
	nl.announceDrain(w)
	if !w.isAway() {
		nl.workers.setStatus(w, NodeDraining)
	}
	for _, id := range w.leases {
		nl.leases.recall(w, nl.leases.byID[id])
	}
	nl.lifecycle.updateMultiNodeJobsOn(w)
	return Result{Worker: w.Num}, nil
}

// announceDrain tells a launched worker whether to leave after its tasks.
func (nl *nodeLifecycle) announceDrain(w *Worker) {
	if w.Hello.GetLaunchId() != "" {
		nl.step.emit(DrainEffect{Worker: w.Num, Drained: w.drain != nil})
	}
}

// passDrain records how much of a drain's limit has passed.
func (nl *nodeLifecycle) passDrain(w *Worker, op *journalv1.NodeDrain) (Result, error) {
	if w.drain == nil || !w.drain.CountingDown() || w.drain.Limit != op.GetDeadlineMs() || w.drain.Reason != op.GetReason() {
		return Result{}, fmt.Errorf("time of the drain of %q: %w: there is no such drain", w.Name(), ErrConflict)
	}
	if op.GetPassedMs() < 0 || op.GetPassedMs() > w.drain.Limit {
		return Result{}, fmt.Errorf("time of the drain of %q: %w: %d of %d ms", w.Name(), ErrInvalid, op.GetPassedMs(), w.drain.Limit)
	}
	if op.GetPassedMs() <= w.drain.Passed {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	d := *w.drain
	d.Passed = op.GetPassedMs()
	w.drain = &d
	return Result{Worker: w.Num}, nil
}

// nodeStop stops the tasks that still run on a drained node.
func (nl *nodeLifecycle) nodeStop(op *journalv1.NodeStop) (Result, error) {
	w, err := nl.workers.find(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	if w.drain == nil || w.drain.Stopping || w.drain.Deadline() != op.GetDeadlineAt() || op.GetDeadlineAt() == 0 {
		return Result{}, fmt.Errorf("stop of %q: %w: its drain has no such deadline", w.Name(), ErrConflict)
	}
	d := *w.drain
	d.Stopping = true
	w.drain = &d
	for _, id := range w.leases {
		nl.leases.recall(w, nl.leases.byID[id])
	}
	nl.lifecycle.updateMultiNodeJobsOn(w)
	return Result{Worker: w.Num}, nil
}

// nodeResume ends a drain.
func (nl *nodeLifecycle) nodeResume(op *journalv1.NodeResume) (Result, error) {
	w, err := nl.workers.find(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	if w.drain == nil {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	w.drain = nil
	nl.announceDrain(w)
	if !w.isAway() {
		nl.workers.setStatus(w, w.connectedStatus())
		nl.workers.dirty.add(w.Num)
	}
	return Result{Worker: w.Num}, nil
}

// updateDevices applies what the worker's Hello says of its devices. It returns the positions
// of those that were healthy before and are not now.
func (nl *nodeLifecycle) updateDevices(w *Worker, restarted bool) (failed []int) {
	w.Capacity.GPU = countDevices(w.Hello)
	if w.Capacity.GPU == 0 && len(w.devices) == 0 {
		return nil
	}
	if nl.step.format >= FormatCountedDevices && HasCountedDevices(w.Hello) {
		w.deviceTable.nameCountedDevices(w.Hello)
	}
	failed = w.deviceTable.update(w.Hello, restarted, nl.step.now)
	// A share may stand for another amount of memory now.
	for i := range w.devices {
		w.devices[i].UsedMilli, w.devices[i].UsedMemory = 0, 0
	}
	for _, id := range w.leases {
		w.deviceTable.charge(nl.leases.byID[id], 1)
	}
	w.deviceTable.updateOvercommitted()
	w.updateFreeDevices()
	return failed
}

// deviceChange applies what a worker says of the health of its devices, and of their use by others.
func (nl *nodeLifecycle) deviceChange(op *journalv1.DeviceChange) (Result, error) {
	w := nl.workers.byNodeID(op.GetNodeId())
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
			changed = nl.deviceFailed(w, i, e) || changed
		default:
			changed = w.devices[i].recover(e, nl.step.now) || changed
		}
	}
	if len(op.GetForeignUses()) > 0 {
		nl.applyForeignUses(w, op.GetForeignUses())
	} else if !changed {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	nl.workers.devicesChanged(w)
	return Result{Worker: w.Num}, nil
}

// applyForeignUses also takes back the tasks that have lost their room. What runs is not stopped.
func (nl *nodeLifecycle) applyForeignUses(w *Worker, uses []*volleyv1.ForeignUse) {
	for _, use := range uses {
		w.setForeignUse(use)
	}
	nl.workers.devicesChanged(w)
	nl.workers.free.changes++
	for _, id := range w.leases {
		if l := nl.leases.byID[id]; !w.DevicesUsable(l) {
			nl.leases.recall(w, l)
		}
	}
	nl.lifecycle.updateMultiNodeJobsOn(w)
}

// deviceFailed records the failure of a device, and stops its tasks, which run again on
// others. It reports whether anything has changed.
func (nl *nodeLifecycle) deviceFailed(w *Worker, i int, e *volleyv1.DeviceEvent) bool {
	changed := w.devices[i].fail(e, nl.step.now)
	if changed {
		nl.workers.autoCordon(w, i)
	}
	stopped := nl.stopDevice(w, i)
	for _, l := range stopped {
		nl.leases.sendHalt(l)
	}
	return changed || len(stopped) > 0
}

// stopDevice halts the leases that have the device, and returns them.
func (nl *nodeLifecycle) stopDevice(w *Worker, i int) (stopped []*Lease) {
	for _, id := range slices.Clone(w.leases) {
		l := nl.leases.byID[id]
		if l == nil || !l.hasDevice(i) || l.halt != nil && l.halt.set == nil {
			continue
		}
		nl.lifecycle.haltLease(l, halt{cause: haltDevice, status: w.deviceFailure(i)})
		stopped = append(stopped, l)
	}
	return stopped
}

// deviceCordon takes a device out of use for an operator, or back into it. What runs on it
// is not stopped.
func (nl *nodeLifecycle) deviceCordon(op *journalv1.DeviceCordon) (Result, error) {
	w, err := nl.workers.find(op.GetNodeId())
	if err != nil {
		return Result{}, err
	}
	i := w.deviceTable.position(op.GetUuid())
	if i < 0 {
		return Result{}, fmt.Errorf("device %q of node %q: %w", op.GetUuid(), w.Name(), ErrNotFound)
	}
	if !w.devices[i].cordon(op, nl.step.now) {
		return Result{Worker: w.Num, Existed: true}, nil
	}
	nl.workers.devicesChanged(w)
	for _, id := range w.leases {
		if l := nl.leases.byID[id]; l.hasDevice(i) {
			nl.leases.recall(w, l)
		}
	}
	nl.lifecycle.updateMultiNodeJobsOn(w)
	return Result{Worker: w.Num}, nil
}

func (nl *nodeLifecycle) restore(m *journalv1.SnapshotWorker) error {
	c := m.GetHello().GetCapacity()
	w := &Worker{
		Hello: m.GetHello(), Epoch: m.GetEpoch(), Session: m.GetSession(), Status: NodeLost, Connected: m.GetConnected(),
		Capacity: Shape{CPUMilli: c.GetCpuMilli(), Memory: c.GetMemoryBytes()},
		drain:    readDrain(m.GetDrain()), leaving: m.GetLeaving(), goneAt: m.GetGone(), fault: m.GetFault(),
		spotSince: m.GetCounted(), reclaimed: m.GetTaken(), unixAccounts: newNodeAccounts(m.GetUnixAccounts()),
	}
	nl.workers.add(w, w.NodeID())
	nl.setEndsAt(w, m.GetEnds())
	if err := nl.restoreDevices(w, m.GetDevices()); err != nil {
		return fmt.Errorf("worker %s: %w", w.Name(), err)
	}
	nl.workers.setStatus(w, NodeStatus(m.GetStatus()))
	if w.Status == NodeDraining && w.drain == nil {
		w.leaving = true // older snapshots lack the field
	}
	if w.Status != NodeGone {
		nl.workers.addListed(w)
	}
	if w.Status == NodeReady {
		nl.workers.dirty.add(w.Num)
	}
	return nil
}

// restoreDevices reads the worker's devices from a snapshot, or from its Hello if that says
// all about them.
func (nl *nodeLifecycle) restoreDevices(w *Worker, list []*journalv1.SnapshotDevice) error {
	if len(list) == 0 {
		if err := checkDevices(w.Hello); err != nil {
			return err
		}
		nl.updateDevices(w, false)
		return nil
	}
	w.Capacity.GPU = countDevices(w.Hello)
	return w.deviceTable.restore(list)
}

// check is the part of CheckInvariants about the end times of machines and Spot accounting.
func (nl *nodeLifecycle) check() error {
	ending := 0
	for _, w := range nl.workers.byNum[1:] {
		ending += b2i(w.endsAt != 0)
		if w.isAway() && w.endsAt != 0 {
			return fmt.Errorf("worker %s is away, and its machine ends at %d", w.Name(), w.endsAt)
		}
	}
	if ending != nl.ending {
		return fmt.Errorf("%d workers end, counted as %d", ending, nl.ending)
	}
	return nl.spot.check(nl.workers.byNum[1:], nl.step.now)
}
