// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxLeft, in milliseconds, is a century: more is a mistake in the unit.
	maxLeft = 100 * 366 * 24 * 3600 * 1000
	// maxMachineName is longer than any cloud's name for a zone or an instance type.
	maxMachineName = 128
	// maxPrice is more than anybody pays for an hour.
	maxPrice = 1e9
)

// NodeStatus is what the state knows of a worker. Whether its session is connected at the
// moment is not journaled.
type NodeStatus uint8

// The values of NodeStatus; they are written into snapshots.
const (
	NodeReady NodeStatus = iota
	NodeDraining
	NodeLost
	NodeLeft
	// NodeGone was forgotten. Number and name are kept, because records of tasks have the
	// number.
	NodeGone
)

// Worker is one worker process and the node that it runs on.
type Worker struct {
	Num       uint32
	Epoch     uint64          // of the process; a restarted one has a larger one
	Session   uint64          // counts the Hellos
	Hello     *volleyv1.Hello // the last one, without Held
	Capacity  Shape
	Used      Shape // what its leases are charged with
	Status    NodeStatus
	Connected int64    // when the last Hello came, in Unix milliseconds
	leases    []uint64 // ascending
	deviceTable
	// slots is the sum over all leases; exclusiveSlots over those that have the node to
	// themselves.
	slots, exclusiveSlots uint64
	// drain is replaced, never written to: frozen copies share it.
	drain *Drain
	// leaving: the worker process asked for no more work.
	leaving bool
	// goneAt is when the worker was lost or left, in Unix milliseconds, see GoneAt.
	goneAt int64
	// endsAt is until when tasks may run on the machine, in Unix milliseconds; 0: no end
	// is known.
	endsAt int64
	// spotSince is up to when the uptime of the machine is added to its spotPool, in Unix
	// milliseconds; 0: it is no Spot machine, or not connected.
	spotSince int64
	// reclaimed: the cloud provider took the Spot machine away, after a notice.
	reclaimed bool
}

// NodeID is the stable id of the worker's node.
func (w *Worker) NodeID() string { return w.Hello.GetNodeId() }

// Name of the node.
func (w *Worker) Name() string { return w.Hello.GetName() }

// Pool of the node; empty: none.
func (w *Worker) Pool() string { return w.Hello.GetPool() }

// Zone of the node, as its operator states it, or else its cloud; empty: none.
func (w *Worker) Zone() string { return cmp.Or(w.Hello.GetZone(), w.Machine().GetZone()) }

// Leases of the worker by number, ascending.
func (w *Worker) Leases() []uint64 { return w.leases }

// Free is what is not charged by leases.
func (w *Worker) Free() Shape {
	free := w.Capacity.add(w.Used, -1)
	free.GPU -= w.Used.GPU
	return free
}

// HasDevices reports whether the worker has GPUs now, in whatever state.
func (w *Worker) HasDevices() bool { return w.Capacity.GPU > 0 }

// NeedsNamedDevices reports whether the lease of a task of the shape must name its devices. Otherwise
// they are only counted: the task needs none, or any, and the worker does not state which it
// has.
func (w *Worker) NeedsNamedDevices(t Shape) bool {
	return t.GPU > 0 && (len(w.Hello.GetDevices()) > 0 || !t.plain())
}

// Machine is what the worker states about its machine; nil: nothing.
func (w *Worker) Machine() *volleyv1.Machine { return w.Hello.GetMachine() }

// EndsAt is until when tasks may run on the worker, in Unix milliseconds; 0: no end is
// known.
func (w *Worker) EndsAt() int64 { return w.endsAt }

// GoneAt is when the worker was lost or left, in Unix milliseconds; 0: it is connected, or
// was forgotten.
func (w *Worker) GoneAt() int64 {
	switch {
	case w.Status != NodeLost && w.Status != NodeLeft:
		return 0
	case w.goneAt == 0: // older versions did not note it
		return w.Connected
	}
	return w.goneAt
}

// isAway reports whether the worker is lost, has left or was forgotten.
func (w *Worker) isAway() bool {
	return w.Status == NodeLost || w.Status == NodeLeft || w.Status == NodeGone
}

// connectedStatus is the status that the worker has unless it is away.
func (w *Worker) connectedStatus() NodeStatus {
	if w.drain != nil || w.leaving {
		return NodeDraining
	}
	return NodeReady
}

// addUsage charges the worker with n more slots of the lease; n may be negative.
func (w *Worker) addUsage(l *Lease, n int64) {
	w.Used = w.Used.add(l.need, n)
	w.slots += uint64(n)
	if l.need.Exclusive {
		w.exclusiveSlots += uint64(n)
	}
	if len(l.devices) == 0 && l.need.GPU > 0 {
		w.unnamedDevices += n * l.need.GPU
		w.Used.GPU += n * l.need.GPU
	}
}

// checkUsage compares what the worker is charged with to what its leases add up to.
func (w *Worker) checkUsage(leases *Worker) error {
	if err := w.deviceTable.check(&leases.deviceTable); err != nil {
		return err
	}
	leases.Used.GPU = leases.deviceTable.inUse()
	if w.Used != leases.Used || w.slots != leases.slots || w.exclusiveSlots != leases.exclusiveSlots {
		return fmt.Errorf("used %+v (%d slots, %d of them exclusive), its leases add up to %+v (%d, %d)",
			w.Used, w.slots, w.exclusiveSlots, leases.Used, leases.slots, leases.exclusiveSlots)
	}
	if w.exclusiveSlots > 0 && w.slots != w.exclusiveSlots {
		return fmt.Errorf("a task has the node to itself, and it has %d", w.slots)
	}
	return nil
}

// hello applies the first message of a worker's session, which lists all that the worker
// holds. Tasks that it was granted and does not hold are queued again; tasks that it
// should not hold are revoked.
func (s *State) hello(h *volleyv1.Hello) (Result, error) {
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
	w := s.WorkerByNode(h.GetNodeId())
	if w != nil && h.GetEpoch() < w.Epoch {
		return Result{}, fmt.Errorf("hello of %q: %w: epoch %d is older than %d: another process speaks for this node",
			h.GetName(), ErrConflict, h.GetEpoch(), w.Epoch)
	}
	if w != nil && h.GetEpoch() == w.Epoch && h.GetNumber() != 0 && h.GetNumber() <= w.Hello.GetNumber() {
		return Result{}, fmt.Errorf("hello of %q: %w: number %d comes after %d", h.GetName(), ErrOvertaken, h.GetNumber(), w.Hello.GetNumber())
	}
	if w == nil {
		w = &Worker{Num: s.nextWorker, Status: NodeLost}
		s.nextWorker++
		s.workers = append(s.workers, w)
		s.byNode[h.GetNodeId()] = w.Num
	}
	s.addListed(w)
	restarted := w.Epoch != h.GetEpoch()
	if restarted || w.isAway() {
		w.leaving = false
	}
	w.goneAt = 0
	s.spot.addUptime(w, s.now)
	s.spot.returned(w, restarted, s.now)
	s.setStatus(w, w.connectedStatus())
	w.Epoch = h.GetEpoch()
	w.Connected = s.now
	w.Hello = proto.CloneOf(h)
	w.Hello.Held = nil
	w.Capacity = Shape{CPUMilli: h.GetCapacity().GetCpuMilli(), Memory: h.GetCapacity().GetMemoryBytes()}
	s.updateMachine(w)
	failed := s.updateDevices(w, restarted)
	s.updateOrder(w)
	s.dirtyWorkers.add(w.Num)
	w.Session++
	s.emit(HelloEffect{Worker: w.Num, Hello: h, Session: w.Session})
	for _, i := range failed {
		s.autoCordon(w, i)
		s.stopDevice(w, i)
	}
	if len(failed) > 0 {
		s.devicesChanged(w)
	}

	for _, id := range append([]uint64(nil), w.leases...) {
		hl := held[id]
		if hl == nil {
			hl = &heldLease{new(sharding.Set), new(sharding.Set), new(sharding.Set)}
		}
		s.reconcile(w, s.leases[id], hl)
	}
	for _, hl := range h.GetHeld() { // in the order of the message, not of a map
		if l := s.leases[hl.GetLeaseId()]; l == nil || l.Worker != w.Num {
			if len(hl.GetUnfinished()) > 0 {
				s.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: hl.GetLeaseId(), Drop: true}})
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
func (s *State) reconcile(w *Worker, l *Lease, h *heldLease) {
	j := s.writableJob(l.Job)
	l.asked.Reset()
	j.setWaitingForPermits(l, 0) // the worker reports it again
	s.faultinjectHello(h)

	// Held by the worker, but not by the lease any more: a newer Hello overtook an
	// older one. Stop these tasks; their results are skipped. Revoke.drop would be
	// wrong: the worker would forget the whole lease, and the rest of it would wait
	// for ever.
	extra := h.unfinished.Clone()
	extra.Subtract(l.remaining)
	if !extra.Empty() {
		s.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: extra.AppendPacked(nil), Kill: true}})
	}
	// Granted, but not held by the worker: the grant never arrived, or the worker's
	// process died with the tasks.
	gone := l.remaining.Clone()
	gone.Subtract(h.unfinished)
	gone.Subtract(h.finished)
	s.loseTasks(j, l, w, gone, 0)

	// A restarted worker can report running tasks too: its supervisor kept them alive.
	h.running.Intersect(l.remaining)
	for i := range h.running.All() {
		s.markRunning(j, l, w, i)
	}
	switch {
	case l.remaining.Empty():
	case j.multiNode != nil:
		if !j.multiNode.Active() {
			s.revokeMultiNode(l)
		}
	case j.cancel:
		s.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Kill: j.terminate}})
	default:
		soft := j.killing.Clone()
		soft.Subtract(j.stopping)
		s.revokeAgain(w, l, soft, false)
		s.revokeAgain(w, l, j.stopping.Clone(), true)
	}
	s.sendHalt(l)
	s.recallLease(w, l)
	s.leaseChanged(j, l)
	s.jobChanged(j)
}

// revokeAgain revokes the tasks of the set that the lease holds; it changes set.
func (s *State) revokeAgain(w *Worker, l *Lease, set *sharding.Set, kill bool) {
	if set.Intersect(l.remaining); !set.Empty() {
		s.emit(RevokeEffect{Worker: w.Num, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Runs: set.AppendPacked(nil), Kill: kill}})
	}
}

// loseTasks queues the tasks in gone again, which their worker does not hold any more.
// For those that had started this ends an attempt, which does not count against the
// job's retries. ago is how many milliseconds ago the worker was last heard of.
func (s *State) loseTasks(j *Job, l *Lease, w *Worker, gone *sharding.Set, ago int64) {
	if gone.Empty() {
		return
	}
	started := gone.Clone()
	started.Intersect(l.running)
	idle := gone.Clone()
	idle.Subtract(started)
	if j.multiNode != nil {
		j.multiNode.proposeEnd(multiNodeEnd{status: hostReason(w.Name()), exit: noExit, rank: noRank, uncharged: true, lost: !started.Empty(), host: true, at: s.now})
	}
	if !idle.Empty() {
		// The worker may have started them before it could report that. Their next
		// execution needs a larger lease number, because it is the fencing token:
		// so they must not be added to any lease that exists now.
		j.fence = s.nextLease
	}
	s.returnUnstarted(j, l, idle)
	s.endInterrupted(j, l, w, started, false, func(uint64) int64 { return ago })
}

// endInterrupted ends running attempts that were cut short with their node. moved says that
// the node was preempted, so the tasks cannot have crashed it. ago is how many milliseconds
// ago the process of a task ended.
func (s *State) endInterrupted(j *Job, l *Lease, w *Worker, started *sharding.Set, moved bool, ago func(i uint64) int64) {
	for i := range started.All() {
		l.remaining.Remove(i)
		l.running.Remove(i)
		l.asked.Remove(i)
		j.leased--
		j.running--
		j.lostRuns++
		_, r := j.recordOf(i)
		start := j.Created + r.start()
		s.finishAttempt(j, l, w, i, &attemptEnd{
			start: start, durationUS: uint64(max(s.now-start-min(ago(i), s.now), 0)) * 1000, outcome: volleyv1.Outcome_OUTCOME_FAILED,
			exit: noExit, metric: math.NaN(), uncharged: true, drained: moved, hostLost: true,
		})
	}
}

// markRunning records that the process of task i runs.
func (s *State) markRunning(j *Job, l *Lease, w *Worker, i uint64) {
	if l.running.Contains(i) {
		return
	}
	l.running.Add(i)
	j.running++
	c, k, r := j.writableRecord(i)
	r.keepHistory(c, k)
	r.setPhase(phaseRunning)
	r.setStart(s.now - j.Created)
	r.worker = w.Num
	r.attempt = uint16(min(l.Attempt, math.MaxUint16))
	r.exit = noExit
	r.reason = 0
	if j.Started == 0 {
		j.Started = s.now
	}
}

// workerGone ends a worker that was silent for too long (NodeLost) or signed off (NodeLeft),
// and queues its tasks again. at is when, in Unix milliseconds; silent is for how many
// milliseconds nothing had been heard of it.
func (s *State) workerGone(node string, epoch uint64, at int64, status NodeStatus, silent int64) (Result, error) {
	w := s.WorkerByNode(node)
	if w == nil || w.Epoch != epoch || w.Status == NodeGone {
		return Result{}, fmt.Errorf("worker %q, epoch %d: %w", node, epoch, ErrNotFound)
	}
	s.spot.gone(w, s.now)
	s.setEndsAt(w, 0)
	s.setStatus(w, status)
	w.leaving, w.goneAt = false, at
	if status == NodeLost {
		s.emit(LostEffect{Worker: w.Num})
	}
	s.dirtyWorkers.remove(w.Num)
	for _, id := range append([]uint64(nil), w.leases...) {
		l := s.leases[id]
		j := s.writableJob(l.Job)
		s.retired[id] = l.Job
		s.loseTasks(j, l, w, l.remaining.Clone(), max(silent, 0))
		s.leaseChanged(j, l)
		s.jobChanged(j)
	}
	s.dirtyWorkers.remove(w.Num)
	return Result{Worker: w.Num}, nil
}

// workerDrain records that a worker process wants no more work, or wants some again.
func (s *State) workerDrain(op *journalv1.WorkerDrain) (Result, error) {
	w := s.WorkerByNode(op.GetNodeId())
	if w == nil || w.isAway() || op.GetEpoch() != 0 && op.GetEpoch() != w.Epoch {
		return Result{}, fmt.Errorf("worker %q: %w", op.GetNodeId(), ErrNotFound)
	}
	w.leaving = op.GetDrain()
	s.setStatus(w, w.connectedStatus())
	s.dirtyWorkers.add(w.Num)
	return Result{Worker: w.Num}, nil
}

// findNode finds a node that was not forgotten.
func (s *State) findNode(node string) (*Worker, error) {
	w := s.WorkerByNode(node)
	if w == nil || w.Status == NodeGone {
		return nil, fmt.Errorf("node %q: %w", node, ErrNotFound)
	}
	return w, nil
}

// nodeForget forgets nodes that are gone, except for number and name: records of tasks name
// the worker that ran them by number.
func (s *State) nodeForget(op *journalv1.NodeForget) (Result, error) {
	for _, node := range op.GetNodeIds() {
		w, err := s.findNode(node)
		if err != nil {
			return Result{}, err
		}
		if !w.isAway() {
			return Result{}, fmt.Errorf("node %q: %w: its worker is connected or may come back: stop the worker first", w.Name(), ErrConflict)
		}
	}
	for _, node := range op.GetNodeIds() {
		w := s.WorkerByNode(node)
		if w.Status == NodeGone { // named twice
			continue
		}
		s.setStatus(w, NodeGone)
		w.drain, w.leaving, w.goneAt, w.reclaimed, w.Capacity, w.deviceTable = nil, false, 0, false, Shape{}, deviceTable{}
		w.Hello = &volleyv1.Hello{NodeId: w.NodeID(), Name: w.Name(), Number: w.Hello.GetNumber()}
		s.dirtyWorkers.remove(w.Num)
		s.activeWorkers = slices.DeleteFunc(s.activeWorkers, func(o *Worker) bool { return o == w })
	}
	return Result{}, nil
}

// addListed adds the worker to activeWorkers, unless it is there.
func (s *State) addListed(w *Worker) {
	at, ok := slices.BinarySearchFunc(s.activeWorkers, w.Num, func(o *Worker, num uint32) int { return int(o.Num) - int(num) })
	if !ok {
		s.activeWorkers = slices.Insert(s.activeWorkers, at, w)
	}
}

func (s *State) setStatus(w *Worker, to NodeStatus) {
	if w.Status == NodeReady {
		s.readyWorkers--
	}
	if to == NodeReady {
		s.readyWorkers++
	}
	w.Status = to
	s.free.changes++
	s.updateOrder(w)
}

// StaysFor reports whether the worker's machine is there for at least ms milliseconds from
// now on. It always is for 0: a worker whose machine is about to end asks for no more work by
// itself, and clocks may have been set.
func (s *State) StaysFor(w *Worker, ms int64) bool {
	return w.endsAt == 0 || ms == 0 || ms <= w.endsAt-s.now
}

// HasEndingWorkers reports whether the end of some worker's machine is known.
func (s *State) HasEndingWorkers() bool { return s.endingWorkers > 0 }

// TimeNeeded is how long a worker must stay to finish a task of the job, in milliseconds: the
// user's estimate. 0: there is none, or tasks can continue elsewhere from a checkpoint.
//
// Measured durations are not used: where they differ much within a job, a short task would
// wait for ever although a worker has the time for it.
func (j *Job) TimeNeeded() int64 {
	if j.Spec.GetCheckpoint() != nil {
		return 0
	}
	return j.Spec.GetEstimateMs()
}

func checkMachine(m *volleyv1.Machine) error {
	switch p := m.GetPricePerHour(); {
	case !(p >= 0 && p <= maxPrice): // not a number, too
		return fmt.Errorf("price of the machine %v is not in [0, %g]", p, maxPrice)
	case m.GetLeftMs() < 0 || m.GetLeftMs() > maxLeft:
		return fmt.Errorf("the machine is there for %d ms, which is not in [0, %d]", m.GetLeftMs(), int64(maxLeft))
	case m.GetStoppingMs() < 0 || m.GetStoppingMs() > maxLeft:
		return fmt.Errorf("the machine stops tasks %d ms before its end, which is not in [0, %d]", m.GetStoppingMs(), int64(maxLeft))
	case len(m.GetInstanceType()) > maxMachineName || len(m.GetZone()) > maxMachineName:
		return fmt.Errorf("instance type or zone of the machine has more than %d bytes", maxMachineName)
	}
	return nil
}

// workerMachine applies what a worker states about its machine after its Hello.
func (s *State) workerMachine(op *journalv1.WorkerMachine) (Result, error) {
	w := s.WorkerByNode(op.GetNodeId())
	if w == nil || w.isAway() || op.GetEpoch() != w.Epoch || op.GetSession() != w.Session {
		return Result{}, fmt.Errorf("worker %q: %w", op.GetNodeId(), ErrNotFound)
	}
	if err := checkMachine(op.GetMachine()); err != nil {
		return Result{}, fmt.Errorf("worker %q: %w: %w", w.Name(), ErrInvalid, err)
	}
	s.spot.addUptime(w, s.now)
	h := proto.CloneOf(w.Hello) // frozen copies share it
	h.Machine = op.GetMachine()
	w.Hello = h
	s.updateMachine(w)
	s.free.changes++
	s.dirtyWorkers.add(w.Num) // it may stay longer than was thought
	return Result{Worker: w.Num}, nil
}

// updateMachine applies what the worker's Hello says of its machine.
func (s *State) updateMachine(w *Worker) {
	endsAt := int64(0)
	if left := w.Machine().GetLeftMs(); left > 0 {
		endsAt = s.now + left - 1
	}
	s.setEndsAt(w, endsAt)
	s.spot.connected(w, s.now)
}

func (s *State) setEndsAt(w *Worker, endsAt int64) {
	s.endingWorkers += b2i(endsAt != 0) - b2i(w.endsAt != 0)
	w.endsAt = endsAt
}

// checkMachines is the part of CheckInvariants about the ends of machines.
func (s *State) checkMachines() error {
	ending := 0
	for _, w := range s.workers[1:] {
		ending += b2i(w.endsAt != 0)
		if w.isAway() && w.endsAt != 0 {
			return fmt.Errorf("worker %s is away, and its machine ends at %d", w.Name(), w.endsAt)
		}
	}
	if ending != s.endingWorkers {
		return fmt.Errorf("%d workers end, counted as %d", ending, s.endingWorkers)
	}
	return s.spot.check(s.workers[1:], s.now)
}

// checkWorkers is the part of CheckInvariants about workers, without their leases.
func (s *State) checkWorkers() error {
	listed := 0
	for _, w := range s.workers[1:] {
		_, in := slices.BinarySearchFunc(s.activeWorkers, w.Num, func(o *Worker, num uint32) int { return int(o.Num) - int(num) })
		if in == (w.Status == NodeGone) {
			return fmt.Errorf("worker %s: listed is %v, forgotten %v", w.Name(), in, w.Status == NodeGone)
		}
		if in {
			listed++
		}
		switch {
		case w.isAway() && len(w.leases) > 0:
			return fmt.Errorf("worker %s is away and holds %d leases", w.Name(), len(w.leases))
		case !w.isAway() && w.Status != w.connectedStatus():
			return fmt.Errorf("worker %s: status %d, its drain says %d", w.Name(), w.Status, w.connectedStatus())
		case w.Status == NodeGone && w.drain != nil:
			return fmt.Errorf("worker %s is forgotten and drained", w.Name())
		case s.byNode[w.NodeID()] != w.Num:
			return fmt.Errorf("worker %s: its node has number %d, not %d", w.Name(), s.byNode[w.NodeID()], w.Num)
		}
		if d := w.drain; d != nil && (d.Passed < 0 || d.Limit != noLimit && d.Passed > d.Limit) {
			return fmt.Errorf("worker %s: %d ms of its drain of %d ms have passed", w.Name(), d.Passed, d.Limit)
		}
	}
	if listed != len(s.activeWorkers) {
		return fmt.Errorf("%d workers are listed, should be %d", len(s.activeWorkers), listed)
	}
	return s.checkMachines()
}
