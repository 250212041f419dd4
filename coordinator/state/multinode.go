// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MultiNodePhase is where a multi-node job is. An attempt is one of all its ranks:
//
//	waiting ── GangGrant ──▶ held ── all ranks run ──▶ running
//	   ▲                      │ │                        │ │
//	   │                      │ └─────────┐  ┌───────────┘ │ the deciding ranks have
//	   │     a rank failed, a node was lost, │             │ ended well
//	   │     released, preempted, cancelled  ▼             ▼
//	   └──── retried ◀──────────────────── ending       closing
//	                                          ▼             ▼
//	                                        failed      succeeded
//
// In ending and closing, its leases are revoked. It leaves them when the last lease has
// ended: a new attempt never runs beside what is left of the one before.
type MultiNodePhase uint8

// The values of MultiNodePhase; they are written into snapshots.
const (
	// MultiNodeWaiting: for its dependencies or for room.
	MultiNodeWaiting MultiNodePhase = iota
	// MultiNodeHeld: it has workers, and not all of its ranks have started.
	MultiNodeHeld
	MultiNodeRunning
	// MultiNodeEnding: the attempt has failed, its ranks are stopped.
	MultiNodeEnding
	// MultiNodeClosing: the attempt has succeeded, its other ranks are stopped.
	MultiNodeClosing
	MultiNodeSucceeded
	MultiNodeFailed
)

// MultiNode is what the state knows of a multi-node job beside what it knows of any job. The
// tasks of such a job are its ranks.
type MultiNode struct {
	Phase MultiNodePhase
	// Attempt is the number of the present or last attempt, Nodes how many nodes it has; 0:
	// there was none.
	Attempt, Nodes uint32
	// Since is when the attempt was granted, in Unix milliseconds. Passed is for how long it
	// has held its workers without starting, in milliseconds, as far as that was journaled.
	Since, Passed int64

	spec *volleyv1.MultiNode
	key  string
	// uncounted is the number of attempts that do not count against the job's retries; lost
	// is how many of them ended because a node or a device was lost.
	uncounted, lost uint32
	// end says why the attempt ends or has ended.
	end multiNodeEnd
	// proposedEnd collects what ends the attempt while an entry is applied, see multiNodeChanged.
	proposedEnd *multiNodeEnd
}

// multiNodeEnd is why an attempt ends.
type multiNodeEnd struct {
	status, detail string
	exit           uint16
	// rank that failed first; noRank: the cause was no rank.
	rank uint64
	// uncharged: it was no fault of the job. lost: a node or device was lost, after which the
	// job is retried maxLost times at most.
	uncharged, lost bool
	// final: there is no other attempt.
	final bool
	// host: a machine was lost or preempted.
	host bool
	// at is when it happened, in Unix milliseconds.
	at int64
}

const noRank = math.MaxUint64

// MultiNode of a multi-node job; nil for others.
func (j *Job) MultiNode() *MultiNode { return j.multiNode }

// RanksPerNode of the multi-node job.
func (g *MultiNode) RanksPerNode() uint64 { return sharding.RanksPerNode(g.spec) }

// Active reports whether the attempt has workers and was not told to end.
func (g *MultiNode) Active() bool { return g.Phase == MultiNodeHeld || g.Phase == MultiNodeRunning }

// Done reports whether the job has ended.
func (g *MultiNode) Done() bool { return g.Phase == MultiNodeSucceeded || g.Phase == MultiNodeFailed }

// presentRanks is how many ranks the attempt has. Before the first one that is all.
func (j *Job) presentRanks() uint64 {
	if j.multiNode.Phase == MultiNodeWaiting || j.multiNode.Nodes == 0 {
		return j.Size
	}
	return uint64(j.multiNode.Nodes) * j.multiNode.RanksPerNode()
}

// mustSucceed reports whether the attempt succeeds only when the ranks of the node have.
func (g *MultiNode) mustSucceed(node uint32) bool {
	if g.spec.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN {
		return node == g.spec.GetMainNode()
	}
	return !sharding.GroupOf(g.spec, node).GetHostOnly()
}

// fails reports whether the attempt fails when this rank does.
func (g *MultiNode) fails(rank uint64) bool {
	return g.spec.GetEnd() != volleyv1.GangEnd_GANG_END_MAIN || g.mustSucceed(sharding.RankNode(g.spec, rank))
}

// proposeEnd records a reason to end the attempt. When an entry brings several, the earliest
// counts, but the loss of a node is not forgotten.
func (g *MultiNode) proposeEnd(e multiNodeEnd) {
	switch o := g.proposedEnd; {
	case o == nil:
		g.proposedEnd = &e
	case e.at < o.at:
		e.lost = e.lost || o.lost && e.uncharged
		g.proposedEnd = &e
	default:
		o.lost = o.lost || e.lost && o.uncharged
	}
}

// stopped is the status reason of ranks that are stopped because the attempt ends.
func (g *MultiNode) stopped() string {
	switch e := &g.end; {
	case g.Phase == MultiNodeClosing && g.spec.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN:
		return "Stopped: the main node has ended"
	case g.Phase == MultiNodeClosing:
		return "Stopped: all other ranks have ended"
	case e.rank == noRank:
		return "Stopped: " + e.status
	case e.exit != noExit && e.exit != 0:
		return fmt.Sprintf("Stopped: rank %d ended with exit code %d", e.rank, e.exit)
	default:
		return fmt.Sprintf("Stopped: rank %d: %s", e.rank, e.status)
	}
}

// LastEnd says how the present attempt ends, or how the last one ended: status and reason,
// the rank that failed first, and its exit code. nil: there is none.
func (g *MultiNode) LastEnd() (status, detail string, rank *uint64, exit *int32) {
	e := g.end
	if e.rank != noRank && e.status != "" {
		rank = &e.rank
	}
	if e.exit != noExit && rank != nil {
		code := int32(e.exit)
		exit = &code
	}
	return e.status, e.detail, rank, exit
}

// multiNodeChanged moves the attempt to its next phase. jobChanged calls it, when all that the
// entry does to leases and ranks is done.
func (s *State) multiNodeChanged(j *Job) {
	g := j.multiNode
	if e := g.proposedEnd; e != nil {
		g.proposedEnd = nil
		if g.Active() {
			g.end = *e
			g.end.host = e.host && j.countInterruptions
			if e.lost {
				g.lost++
			}
			s.stopMultiNode(j, MultiNodeEnding)
		}
	}
	switch {
	case g.Phase == MultiNodeHeld && j.leased > 0 && j.running == j.leased:
		s.setMultiNode(j, MultiNodeRunning)
	case g.Phase == MultiNodeWaiting && j.failed == j.Size: // cancelled, or a dependency failed
		s.setMultiNode(j, MultiNodeFailed)
	case g.Phase == MultiNodeWaiting && j.skipped == j.Size: // done before by another job
		s.setMultiNode(j, MultiNodeSucceeded)
	}
	if g.Active() && j.leases.Len() > 0 && !s.awaitsDecidingRank(j) {
		s.stopMultiNode(j, MultiNodeClosing)
	}
	s.faultinjectMultiNodeSettled(j)
	if j.leases.Len() == 0 && g.Phase >= MultiNodeHeld && g.Phase <= MultiNodeClosing {
		s.multiNodeAttemptEnded(j)
	}
}

func (s *State) setMultiNode(j *Job, to MultiNodePhase) {
	if j.multiNode.Phase = to; to == MultiNodeHeld {
		s.heldMultiNodeJobs[j.ID] = struct{}{}
	} else {
		delete(s.heldMultiNodeJobs, j.ID)
	}
}

// awaitsDecidingRank reports whether a rank that must succeed for the attempt has not ended.
func (s *State) awaitsDecidingRank(j *Job) bool {
	per := j.multiNode.RanksPerNode()
	for id := range j.leases.all() {
		l := s.leases[id]
		for _, n := range l.Numbers {
			if !j.multiNode.mustSucceed(n) {
				continue
			}
			for i := uint64(n) * per; i < uint64(n+1)*per; i++ {
				if l.remaining.Contains(i) {
					return true
				}
			}
		}
	}
	return false
}

// stopMultiNode has the workers stop the ranks that are left: SIGTERM, then SIGKILL after the
// job's grace period. Ranks that have not started are returned.
func (s *State) stopMultiNode(j *Job, to MultiNodePhase) {
	s.setMultiNode(j, to)
	for id := range j.leases.all() {
		s.revokeMultiNode(s.leases[id])
	}
}

func (s *State) revokeMultiNode(l *Lease) {
	s.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: l.ID, Kill: true}})
}

// finishRank records the end of a rank. Whether it runs again is decided when the whole
// attempt has ended.
func (s *State) finishRank(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	g := j.multiNode
	_, _, r := s.recordAttempt(j, l, w, i, e)
	s.applyDeviceFailure(j, l, w, i, e)
	killed := e.outcome == volleyv1.Outcome_OUTCOME_KILLED
	lost := e.uncharged && !e.drained || e.outcome == volleyv1.Outcome_OUTCOME_DEVICE_FAILED && len(l.devices) > 0
	status, detail := s.endStatus(j, w, i, e), e.detail
	switch {
	case killed && g.Phase == MultiNodeClosing:
		// It has done its part: users would read a detail as a warning.
		status, detail = g.stopped(), ""
	case killed && g.Active() && !j.terminate:
		if status = reasonHandedBack; detail != "" { // its worker stopped it, for a reason of its own
			status = reasonStopped
		}
	case killed && !g.Active():
		status = g.stopped()
	}
	r.reason = j.internReason(status, detail)
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED || killed && g.Phase == MultiNodeClosing {
		r.setPhase(phaseSucceeded)
		j.succeeded++
		return
	}
	if s.faultinjectRankFailed(j, l, r, i) {
		return
	}
	r.setPhase(phaseFailed)
	j.failed++
	if g.Active() && (g.fails(i) || lost || killed || e.uncharged) {
		g.proposeEnd(multiNodeEnd{status: status, detail: e.detail, exit: e.exit, rank: i, uncharged: lost || killed || e.uncharged, lost: lost, host: e.hostLost, at: e.start + int64(e.durationUS/1000)})
	}
}

// returnRanks ends the attempt because a worker returned ranks instead of starting them.
func (s *State) returnRanks(j *Job, l *Lease, runs *sharding.Set) {
	if rank, ok := runs.Min(); ok {
		w := s.workers[l.Worker]
		j.multiNode.proposeEnd(multiNodeEnd{status: reasonHandedBack, detail: "by node " + w.Name(), exit: noExit, rank: rank, uncharged: true, at: s.now})
	}
}

// recallMultiNode is recallLease for a lease of a multi-node job. An attempt that has not started
// ends at once, one that runs at the deadline of the drain. Call jobChanged after it.
func (s *State) recallMultiNode(w *Worker, l *Lease) {
	j := s.writableJob(l.Job)
	if j.multiNode.Phase != MultiNodeHeld && !w.stopping() {
		return
	}
	why := hostReason(w.Name())
	if w.drain == nil {
		why = "A device of node " + w.Name() + " was taken out of use"
	}
	j.multiNode.proposeEnd(multiNodeEnd{status: why, exit: noExit, rank: noRank, uncharged: true, host: w.drain != nil, at: s.now})
}

func (s *State) updateMultiNodeJobsOn(w *Worker) {
	for _, id := range w.leases {
		if l := s.leases[id]; len(l.Numbers) > 0 {
			s.jobChanged(s.writableJob(l.Job))
		}
	}
}

// haltMultiNode is stopLease for a lease of a multi-node job. It ends the whole attempt.
func (s *State) haltMultiNode(l *Lease, h halt) {
	j := s.writableJob(l.Job)
	e := multiNodeEnd{status: h.status, exit: noExit, rank: noRank, uncharged: true, lost: h.cause == haltDevice, host: h.cause == haltPreempt, at: s.now}
	if h.cause == haltIdle && j.multiNode.Active() {
		if j.reclaimed == nil {
			j.reclaimed = new(sharding.Set)
		}
		if !j.reclaimed.Empty() {
			e.uncharged, e.final = false, true
			e.status += ", for the second time"
		}
		j.reclaimed.Add(0)
	}
	j.multiNode.proposeEnd(e)
	s.jobChanged(j)
}

// cancelMultiNode cancels the whole job: ranks cannot be cancelled one by one. As with arrays,
// only terminate stops what runs.
func (s *State) cancelMultiNode(j *Job) {
	g := j.multiNode
	switch {
	case g.Phase == MultiNodeWaiting:
		j.ready.Reset()
		j.cancelled.AddRange(0, j.Size)
		j.failed = j.Size
	case g.Phase == MultiNodeHeld, g.Phase == MultiNodeRunning && j.terminate:
		g.proposeEnd(multiNodeEnd{status: j.cancelReason, exit: noExit, rank: noRank, at: s.now})
	}
}

// multiNodeAttemptEnded decides what follows an attempt of which nothing runs any more.
func (s *State) multiNodeAttemptEnded(j *Job) {
	g := j.multiNode
	if g.Phase != MultiNodeEnding {
		s.setMultiNode(j, MultiNodeSucceeded)
		for i := range j.presentRanks() {
			if c, r := j.recordOf(i); c != nil && c.metric != nil && r.phase() == phaseSucceeded {
				j.updateBest(i, c.metric[i&(chunkLen-1)])
			}
		}
		return
	}
	if g.end.uncharged {
		g.uncounted++
	}
	if s.retryMultiNode(j) {
		j.multiNodeInterrupted()
		s.queueMultiNode(j)
		j.ready.AddRange(0, j.Size)
		return
	}
	// Ranks of the last attempt that never started have failed with it.
	rest := sharding.NewSet(sharding.Run{First: 0, Count: j.presentRanks()})
	rest.Subtract(s.ended(j))
	if !j.cancel {
		j.cancelReason = g.stopped()
	}
	j.cancelled.Union(rest)
	j.failed += rest.Len()
	s.setMultiNode(j, MultiNodeFailed)
}

// retryMultiNode reports whether another attempt follows. The rules are those of a single task,
// applied to the rank that failed first.
func (s *State) retryMultiNode(j *Job) bool {
	g, retry := j.multiNode, j.retries()
	e := &g.end
	switch {
	case j.cancel, e.final, e.status == reasonTimedOut, g.Attempt >= math.MaxUint16:
		return false
	case e.uncharged:
		return g.lost <= maxLost && retry.action(e.status, e.detail, e.exit) != volleyv1.RetryAction_RETRY_ACTION_EXIT
	default:
		return retry.after(int(g.Attempt-g.uncounted), e.status, e.detail, e.exit)
	}
}

// queueMultiNode makes all ranks wait again.
func (s *State) queueMultiNode(j *Job) {
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		for k := range j.chunks[base].recs {
			if !j.chunks[base].recs[k].phase().terminal() {
				continue
			}
			c, n, r := j.writableRecord(base<<chunkBits + uint64(k))
			if r.phase() == phaseSkipped { // the result of another job
				*r = record{}
				c.setOutput(n, nil)
				continue
			}
			r.setPhase(phaseWaiting)
		}
	}
	j.succeeded, j.failed, j.skipped, j.best = 0, 0, 0, Best{}
	s.setMultiNode(j, MultiNodeWaiting)
}

// rerunMultiNode makes a job that has ended wait again, with a fresh budget.
func (s *State) rerunMultiNode(j *Job) {
	j.cancelled.Reset()
	j.depFailed.Reset()
	s.queueMultiNode(j)
	j.multiNode.uncounted, j.multiNode.lost, j.reclaimed = j.multiNode.Attempt, 0, nil
	j.dropRequiredCheckpoint(0)
}

// allSucceeded reports whether the job as a whole has succeeded.
func (j *Job) allSucceeded() bool {
	if j.multiNode != nil {
		return j.multiNode.Phase == MultiNodeSucceeded
	}
	return j.terminal && j.failed == 0
}

// multiNodeState is the job's state in AWS Batch's words.
func (j *Job) multiNodeState() volleyv1.JobState {
	switch j.multiNode.Phase {
	case MultiNodeSucceeded:
		return volleyv1.JobState_JOB_STATE_SUCCEEDED
	case MultiNodeFailed:
		return volleyv1.JobState_JOB_STATE_FAILED
	case MultiNodeHeld:
		return volleyv1.JobState_JOB_STATE_STARTING
	case MultiNodeRunning, MultiNodeEnding, MultiNodeClosing:
		return volleyv1.JobState_JOB_STATE_RUNNING
	default:
		if j.ready.Empty() {
			return volleyv1.JobState_JOB_STATE_PENDING
		}
		return volleyv1.JobState_JOB_STATE_RUNNABLE
	}
}

// multiNodeReason is the status reason of a job that has ended.
func (j *Job) multiNodeReason() string {
	switch {
	case j.multiNode.Phase == MultiNodeSucceeded && j.skipped > 0:
		return j.reasons[j.firstReason()].status
	case j.multiNode.Phase == MultiNodeSucceeded:
		return reasonExited
	case j.cancel:
		return j.cancelReason
	case j.depFailed.Len() > 0:
		return reasonDependency
	default:
		return j.multiNode.end.status
	}
}

func (j *Job) firstReason() uint16 {
	_, r := j.recordOf(0)
	return r.reason
}

// HeldMultiNodeJobs lists the jobs that have workers and whose ranks have not all started,
// ascending.
func (s *State) HeldMultiNodeJobs() []uint64 { return slices.Sorted(maps.Keys(s.heldMultiNodeJobs)) }

// NodeShape is what each rank of a node of the multi-node job needs.
func (j *Job) NodeShape(node uint32) Shape {
	return ShapeOf(sharding.RankResources(j.Spec, node))
}

// LeastNodes is the smallest number of nodes that an attempt may have.
func (g *MultiNode) LeastNodes() uint32 { return sharding.LeastNodes(g.spec) }

// multiNodeGrant gives all ranks of an attempt to workers, or none.
func (s *State) multiNodeGrant(op *journalv1.GangGrant) (Result, error) {
	j := s.jobs[op.GetJob()]
	if j == nil || j.multiNode == nil || j.multiNode.Phase != MultiNodeWaiting || j.ready.Len() != j.Size {
		return Result{}, fmt.Errorf("grant of multi-node job %d: %w: it does not wait for room", op.GetJob(), ErrConflict)
	}
	fail := func(why error, format string, v ...any) (Result, error) {
		return Result{}, fmt.Errorf("grant of multi-node job %d: %w: %s", j.ID, why, fmt.Sprintf(format, v...))
	}
	g := j.multiNode
	if op.GetAttempt() != g.Attempt+1 {
		return fail(ErrConflict, "attempt %d after %d", op.GetAttempt(), g.Attempt)
	}
	if n := op.GetNodes(); n < g.LeastNodes() || n > g.spec.GetNodes() {
		return fail(ErrInvalid, "%d nodes, wanted are %d to %d", n, g.LeastNodes(), g.spec.GetNodes())
	}
	given := make([]bool, op.GetNodes())
	left := len(given)
	leases := make([]*Lease, len(op.GetMembers()))
	for i, m := range op.GetMembers() {
		w := s.WorkerByNode(m.GetNodeId())
		switch {
		case w == nil || w.Status != NodeReady:
			return fail(ErrConflict, "node %q takes no work", m.GetNodeId())
		case !j.Place.Matches(w):
			return fail(ErrConflict, "node %q is none of those %s", m.GetNodeId(), j.Place.String())
		case slices.ContainsFunc(leases[:i], func(l *Lease) bool { return l.Worker == w.Num }):
			return fail(ErrInvalid, "node %q is a member twice", m.GetNodeId())
		case len(m.GetNumbers()) == 0 || len(m.GetNumbers()) > 1 && !g.spec.GetShareWorkers():
			return fail(ErrInvalid, "node %q is to be %d nodes of it", m.GetNodeId(), len(m.GetNumbers()))
		}
		for k, n := range m.GetNumbers() {
			if int64(n) >= int64(len(given)) || given[n] || k > 0 && m.GetNumbers()[k-1] >= n {
				return fail(ErrInvalid, "node %d of %d is given to %q", n, len(given), m.GetNodeId())
			}
			given[n] = true
			left--
		}
		need, err := j.multiNodeNeed(m.GetNumbers())
		if err == nil {
			err = s.multiNodeFits(j, w, m, &need)
		}
		if err != nil {
			return fail(ErrConflict, "node %q: %v", m.GetNodeId(), err)
		}
		leases[i] = s.multiNodeLease(j, w, m, need)
	}
	if left > 0 {
		return fail(ErrInvalid, "%d of %d nodes are given to nobody", left, len(given))
	}
	// From here on nothing may fail.
	j = s.writableJob(j.ID)
	g = j.multiNode
	g.Attempt, g.Nodes, g.Since, g.Passed = op.GetAttempt(), op.GetNodes(), s.now, 0
	s.setMultiNode(j, MultiNodeHeld)
	j.ready.Reset()
	saved := j.requiredCheckpoints(sharding.NewSet(sharding.Run{First: 0, Count: 1}), g.Attempt)
	for _, l := range s.faultinjectMultiNodeGrant(leases) {
		w := s.workers[l.Worker]
		l.ID, l.Attempt = s.nextLease, g.Attempt
		s.nextLease++
		s.leases[l.ID] = l
		j.leases.add(l.ID)
		w.leases = append(w.leases, l.ID)
		j.leased += l.remaining.Len()
		w.chargeDevices(l, 1)
		s.leaseChanged(j, l)
		grant := &volleyv1.Grant{
			LeaseId: l.ID, Job: j.ID, Attempt: l.Attempt, Parallel: uint32(l.Parallel), Runs: l.remaining.AppendPacked(nil), Priority: j.Spec.GetPriority(),
			Gang: &volleyv1.Gang{Nodes: g.Nodes, Numbers: l.Numbers}, Saved: saved,
		}
		l.nameDevices(w, grant)
		s.emit(GrantEffect{Worker: w.Num, Grant: grant})
	}
	s.jobChanged(j)
	return Result{Lease: leases[0].ID}, nil
}

// multiNodeNeed is what the ranks of some nodes need together.
//
// The lease is charged with all of it until its last rank has ended: no other rank could use
// the room that one leaves early, and the attempt may fail yet and need it again.
func (j *Job) multiNodeNeed(numbers []uint32) (need Shape, err error) {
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
func (s *State) multiNodeFits(j *Job, w *Worker, m *journalv1.GangMember, need *Shape) error {
	room, devices := w.Room(), m.GetDevices()
	if need.Exclusive && room.Fits(Shape{Exclusive: true}) == 0 {
		return errors.New("it has tasks, and is to have none beside")
	}
	for _, n := range m.GetNumbers() {
		t := j.NodeShape(n)
		t.Exclusive = false // the node is the multi-node job's own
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

func (s *State) multiNodeLease(j *Job, w *Worker, m *journalv1.GangMember, need Shape) *Lease {
	per := j.multiNode.RanksPerNode()
	l := &Lease{
		Job: j.ID, Worker: w.Num, Numbers: m.GetNumbers(), devices: m.GetDevices(), need: need,
		Parallel: uint64(len(m.GetNumbers())) * per, remaining: new(sharding.Set), running: new(sharding.Set), asked: new(sharding.Set),
	}
	for _, n := range m.GetNumbers() {
		l.remaining.AddRange(uint64(n)*per, per)
	}
	return l
}

// DefaultMultiNodeHold is for how long an attempt may hold its workers without starting if its job
// does not say.
const DefaultMultiNodeHold = 30 * time.Second

// multiNodeRelease ends an attempt that has not started in time, or records how much of that time
// has passed.
func (s *State) multiNodeRelease(op *journalv1.GangRelease) (Result, error) {
	j := s.jobs[op.GetJob()]
	if j == nil || j.multiNode == nil || j.multiNode.Phase != MultiNodeHeld || j.multiNode.Attempt != op.GetAttempt() {
		return Result{}, fmt.Errorf("release of multi-node job %d, attempt %d: %w: it is not held", op.GetJob(), op.GetAttempt(), ErrConflict)
	}
	j = s.writableJob(j.ID)
	if ms := op.GetPassedMs(); ms > 0 {
		j.multiNode.Passed = max(j.multiNode.Passed, ms)
		return Result{}, nil
	}
	j.multiNode.proposeEnd(multiNodeEnd{status: reasonReleased, detail: op.GetReason(), exit: noExit, rank: noRank, uncharged: true, at: s.now})
	s.jobChanged(j)
	return Result{}, nil
}

// checkMultiNodeSubmit is the part of checkSubmit about multi-node jobs and jobs that depend on
// one.
func (s *State) checkMultiNodeSubmit(op *journalv1.Submit) error {
	m := op.GetSpec().GetMultiNode()
	if m != nil {
		if err := sharding.CheckRanks(op.GetSpec()); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if n := sharding.Ranks(m); op.GetSize() != n || op.GetArray() {
			return fmt.Errorf("%w: size %d of a multi-node job with %d ranks (array %v)", ErrInvalid, op.GetSize(), n, op.GetArray())
		}
	}
	for i, d := range op.GetDependsOn() {
		dep := s.jobs[d.GetJob()]
		switch {
		case m != nil && (d.GetJob() == 0 || d.GetType() == nToN):
			return fmt.Errorf("dependsOn[%d]: %w: the ranks of a multi-node job start together: it can wait for whole jobs only", i, ErrInvalid)
		case dep != nil && dep.multiNode != nil && (d.GetType() == nToN || d.Index != nil):
			return fmt.Errorf("dependsOn[%d]: %w: job %d is a multi-node job: wait for it as a whole", i, ErrInvalid, dep.ID)
		}
	}
	return nil
}

// reuseMultiNode reports whether the job may take over results of an earlier one. A multi-node
// job takes over all ranks of another, or none.
func (s *State) reuseMultiNode(j *Job, from *Job, r *journalv1.Reuse) bool {
	if j.multiNode == nil && from.multiNode == nil {
		return true
	}
	return j.multiNode != nil && from.multiNode != nil && from.allSucceeded() && j.Size == from.Size &&
		r.GetFirst() == 0 && r.GetFromFirst() == 0 && r.GetCount() == j.Size
}

// checkMultiNode is the part of CheckInvariants about one multi-node job.
func (s *State) checkMultiNode(j *Job) error {
	g := j.multiNode
	if g.proposedEnd != nil {
		return fmt.Errorf("attempt %d was to end and was not ended", g.Attempt)
	}
	if _, held := s.heldMultiNodeJobs[j.ID]; held != (g.Phase == MultiNodeHeld) {
		return fmt.Errorf("listed as held is %v in phase %d", held, g.Phase)
	}
	if waiting := g.Phase == MultiNodeWaiting; waiting && j.leases.Len() > 0 || !waiting && !j.ready.Empty() || !j.ready.Empty() && j.ready.Len() != j.Size {
		return fmt.Errorf("phase %d with %d leases and %d ranks that wait for room", g.Phase, j.leases.Len(), j.ready.Len())
	}
	if live := g.Phase >= MultiNodeHeld && g.Phase <= MultiNodeClosing; live != (j.leases.Len() > 0) {
		return fmt.Errorf("phase %d with %d leases", g.Phase, j.leases.Len())
	}
	if g.Phase == MultiNodeRunning && j.running > j.leased || g.Phase == MultiNodeHeld && j.running == j.leased {
		return fmt.Errorf("phase %d with %d of %d ranks running", g.Phase, j.running, j.leased)
	}
	mine := map[uint32]uint64{}
	for id := range j.leases.all() {
		l := s.leases[id]
		if l.Attempt != g.Attempt || len(l.Numbers) == 0 || !slices.IsSorted(l.Numbers) {
			return fmt.Errorf("lease %d of attempt %d, nodes %v, in attempt %d", id, l.Attempt, l.Numbers, g.Attempt)
		}
		for _, n := range l.Numbers {
			if _, twice := mine[n]; twice || n >= g.Nodes {
				return fmt.Errorf("lease %d: node %d of %d is there twice or not at all", id, n, g.Nodes)
			}
			mine[n] = id
		}
		for i := range l.remaining.All() {
			if n := sharding.RankNode(g.spec, i); mine[n] != id {
				return fmt.Errorf("lease %d holds rank %d of node %d", id, i, n)
			}
		}
	}
	if !g.Active() {
		return nil
	}
	// Every rank is leased, or has ended in this attempt.
	leased := new(sharding.Set)
	for id := range j.leases.all() {
		leased.Union(s.leases[id].remaining)
	}
	for i := range j.presentRanks() {
		if _, r := j.recordOf(i); !leased.Contains(i) && (!r.phase().terminal() || uint32(r.attempt) != g.Attempt) {
			return fmt.Errorf("attempt %d: rank %d has neither a lease nor ended", g.Attempt, i)
		}
	}
	return nil
}

// multiNodeSnapshot is the part of a job's snapshot about its multi-node job; nil: it is no multi-node job.
func (j *Job) multiNodeSnapshot() *journalv1.SnapshotGang {
	g := j.multiNode
	if g == nil {
		return nil
	}
	return &journalv1.SnapshotGang{
		Attempt: g.Attempt, Nodes: g.Nodes, Phase: uint32(g.Phase), Status: g.end.status, Reason: g.end.detail,
		Uncharged: g.end.uncharged, Base: g.uncounted, Lost: g.lost, Since: g.Since, Exit: uint32(g.end.exit), Rank: g.end.rank, Final: g.end.final,
		Passed: g.Passed, Host: g.end.host,
	}
}

// multiNodeKey is equal for multi-node jobs that the scheduler may treat alike but for their age.
func multiNodeKey(spec *volleyv1.JobSpec) string {
	m := spec.GetMultiNode()
	var b strings.Builder
	fmt.Fprintf(&b, "%d-%d*%d %t", sharding.LeastNodes(m), m.GetNodes(), sharding.RanksPerNode(m), m.GetShareWorkers())
	for _, g := range m.GetGroups() {
		fmt.Fprintf(&b, " %d+%d", g.GetFirst(), g.GetCount())
		if r := g.GetResources(); r != nil {
			fmt.Fprintf(&b, "%+v", ShapeOf(r))
		}
	}
	// Roughly, to a quarter of a power of two: whether a job fits into the gap before others
	// depends on how long it takes.
	if ms := uint64(max(spec.GetEstimateMs(), spec.GetTimeoutMs(), 0)); ms > 0 {
		fmt.Fprintf(&b, " 2^%d/%d", bits.Len64(ms), ms<<bits.LeadingZeros64(ms)>>61&3)
	}
	return b.String()
}

// readMultiNode reads what multiNodeSnapshot has written.
func (s *State) readMultiNode(j *Job, m *journalv1.SnapshotGang) error {
	if j.Spec.GetMultiNode() == nil {
		return nil
	}
	if err := sharding.CheckRanks(j.Spec); err != nil {
		return err
	}
	if n := sharding.Ranks(j.Spec.GetMultiNode()); n != j.Size || m.GetNodes() > j.Spec.GetMultiNode().GetNodes() || m.GetPhase() > uint32(MultiNodeFailed) || m.GetExit() > noExit {
		return fmt.Errorf("a gang of %d ranks, phase %d, %d nodes in a job of size %d", n, m.GetPhase(), m.GetNodes(), j.Size)
	}
	j.multiNode = &MultiNode{
		key:     multiNodeKey(j.Spec),
		Attempt: m.GetAttempt(), Nodes: m.GetNodes(), Since: m.GetSince(), Passed: max(m.GetPassed(), 0), spec: j.Spec.GetMultiNode(), uncounted: m.GetBase(), lost: m.GetLost(),
		end: multiNodeEnd{status: m.GetStatus(), detail: m.GetReason(), exit: uint16(m.GetExit()), rank: m.GetRank(), uncharged: m.GetUncharged(), final: m.GetFinal(), host: m.GetHost()},
	}
	s.setMultiNode(j, MultiNodePhase(m.GetPhase()))
	return nil
}

// readMultiNodeLease reads which nodes of a multi-node job a lease has.
func (s *State) readMultiNodeLease(j *Job, l *Lease, m *journalv1.SnapshotLease) error {
	if (len(m.GetGangNumbers()) > 0) != (j.multiNode != nil) {
		return fmt.Errorf("%d nodes of a gang", len(m.GetGangNumbers()))
	}
	if j.multiNode == nil {
		return nil
	}
	for _, n := range m.GetGangNumbers() {
		if n >= j.multiNode.spec.GetNodes() {
			return fmt.Errorf("node %d of a gang of %d", n, j.multiNode.spec.GetNodes())
		}
	}
	var err error
	l.Numbers = m.GetGangNumbers()
	l.need, err = j.multiNodeNeed(l.Numbers)
	return err
}
