// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"maps"
	"math"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// multiNodeJobs moves multi-node jobs through their phases, see MultiNodePhase.
type multiNodeJobs struct {
	// held has the jobs in phase MultiNodeHeld.
	held map[uint64]struct{}

	step   *applyContext
	leases *leaseTable
}

// advance moves the attempt to its next phase. jobChanged calls it, when all that the
// entry does to leases and ranks is done.
func (mn *multiNodeJobs) advance(j *Job) {
	multi := j.multiNode
	if e := multi.proposedEnd; e != nil {
		multi.proposedEnd = nil
		if multi.Active() {
			multi.end = *e
			multi.end.host = e.host && j.countInterruptions
			if e.lost {
				multi.lost++
			}
			mn.stop(j, MultiNodeEnding)
		}
	}
	switch {
	case multi.Phase == MultiNodeHeld && j.leased > 0 && j.running == j.leased:
		mn.setPhase(j, MultiNodeRunning)
	case multi.Phase == MultiNodeWaiting && j.failed == j.Size: // cancelled, or a dependency failed
		mn.setPhase(j, MultiNodeFailed)
	case multi.Phase == MultiNodeWaiting && j.skipped == j.Size: // done before by another job
		mn.setPhase(j, MultiNodeSucceeded)
	}
	if multi.Active() && j.leases.Len() > 0 && !mn.awaitsDecidingRank(j) {
		mn.stop(j, MultiNodeClosing)
	}
	mn.step.faultinject.multiNodeSettled(j)
	if j.leases.Len() == 0 && multi.Phase >= MultiNodeHeld && multi.Phase <= MultiNodeClosing {
		before := mn.step.events.beginComparison(j)
		mn.attemptEnded(j)
		mn.step.events.recordDifferences(j, before)
	}
}

func (mn *multiNodeJobs) setPhase(j *Job, to MultiNodePhase) {
	if j.multiNode.Phase = to; to == MultiNodeHeld {
		mn.held[j.ID] = struct{}{}
	} else {
		delete(mn.held, j.ID)
	}
}

// awaitsDecidingRank reports whether a rank that must succeed for the attempt has not ended.
func (mn *multiNodeJobs) awaitsDecidingRank(j *Job) bool {
	per := j.multiNode.RanksPerNode()
	for id := range j.leases.all() {
		l := mn.leases.byID[id]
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

// stop tells the workers to stop the remaining ranks: SIGTERM, then SIGKILL after the job's grace
// period. Ranks that have not started are returned.
func (mn *multiNodeJobs) stop(j *Job, to MultiNodePhase) {
	mn.setPhase(j, to)
	for id := range j.leases.all() {
		mn.leases.revokeAll(mn.leases.byID[id])
	}
}

// attemptEnded decides what follows an attempt of which nothing runs any more.
func (mn *multiNodeJobs) attemptEnded(j *Job) {
	multi := j.multiNode
	if unitesOutputs(j) {
		uniteNodeOutputs(j, mn.step.now)
	}
	if multi.Phase != MultiNodeEnding {
		mn.setPhase(j, MultiNodeSucceeded)
		repeatRemarksOnFiles(j)
		for i := range j.presentRanks() {
			if c, r := j.recordOf(i); c != nil && c.metric != nil && r.phase() == phaseSucceeded {
				j.updateBest(i, c.metric[i&(chunkLen-1)])
			}
		}
		return
	}
	if multi.end.uncharged {
		multi.uncounted++
	}
	if shouldRetryMultiNode(j) {
		countMultiNodeInterruption(j)
		mn.requeue(j)
		j.ready.AddRange(0, j.Size)
		return
	}
	// Ranks of the last attempt that never started have failed with it.
	rest := sharding.NewSet(sharding.Run{First: 0, Count: j.presentRanks()})
	rest.Subtract(j.endedTasks())
	if !j.cancel {
		j.cancelReason = multi.stopReason()
	}
	j.cancelled.Union(rest)
	j.failed += rest.Len()
	mn.setPhase(j, MultiNodeFailed)
}

// shouldRetryMultiNode reports whether another attempt follows. The rules are those of a single task,
// applied to the rank that failed first.
func shouldRetryMultiNode(j *Job) bool {
	multi, retry := j.multiNode, j.retryPolicy()
	e := &multi.end
	switch {
	case j.cancel, e.final, multi.Attempt >= math.MaxUint16:
		return false
	case e.status == reasonTimedOut && !retry.GetTimeouts():
		return false
	case e.forJob != 0:
		return true
	case e.uncharged:
		return multi.lost <= maxLost && retry.action(e.status, e.detail, e.exit) != volleyv1.RetryAction_RETRY_ACTION_EXIT
	default:
		return retry.shouldRetry(int(multi.Attempt-multi.uncounted), e.status, e.detail, e.exit)
	}
}

// countMultiNodeInterruption is countInterruption for the attempt of a multi-node job that has just
// ended. All ranks continue from their last common checkpoint, including those that had succeeded.
func countMultiNodeInterruption(j *Job) {
	if !j.multiNode.end.host {
		return
	}
	sum, ran := uint64(0), false
	for i := range j.presentRanks() {
		if _, r := j.recordOf(i); r.phase().terminal() && uint32(r.attempt) == j.multiNode.Attempt {
			sum, ran = sum+j.timeSinceCheckpoint(i, r.attempt, j.Created+r.start(), unpackDuration(r.duration)), true
		}
	}
	if ran {
		j.countInterruption(j.multiNode.end.forJob, sum, j.cost.average(sum)) // ranks are on several nodes
	}
}

// requeue makes all ranks wait again.
func (mn *multiNodeJobs) requeue(j *Job) {
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		for k := range j.chunks[base].recs {
			if !j.chunks[base].recs[k].phase().terminal() {
				continue
			}
			c, n, r := j.writableRecord(base<<chunkBits + uint64(k))
			if r.phase() == phaseReused { // the result of another job
				*r = record{}
				c.setOutput(n, nil)
				continue
			}
			r.setPhase(phaseWaiting)
		}
	}
	j.succeeded, j.failed, j.skipped, j.best = 0, 0, 0, Best{}
	mn.setPhase(j, MultiNodeWaiting)
}

// cancel cancels the whole job: ranks cannot be cancelled one by one. As with arrays,
// only terminate stops what runs.
func (mn *multiNodeJobs) cancel(j *Job) {
	multi := j.multiNode
	switch {
	case multi.Phase == MultiNodeWaiting:
		mn.step.events.waitingTasksFail(j, sharding.NewSet(sharding.Run{Count: j.Size}), j.cancelReason)
		j.ready.Reset()
		j.cancelled.AddRange(0, j.Size)
		j.failed = j.Size
	case multi.Phase == MultiNodeHeld, multi.Phase == MultiNodeRunning && j.terminate:
		multi.proposeEnd(multiNodeEnd{status: j.cancelReason, exit: noExit, rank: noRank, at: mn.step.now})
	}
}

// rerun makes a job that has ended wait again, with a fresh budget.
func (mn *multiNodeJobs) rerun(j *Job) {
	j.cancelled.Reset()
	j.depFailed.Reset()
	mn.requeue(j)
	j.multiNode.uncounted, j.multiNode.lost, j.reclaimed = j.multiNode.Attempt, 0, nil
	j.dropRequiredCheckpoint(0)
}

// restore reads what MultiNode.snapshot has written.
func (mn *multiNodeJobs) restore(j *Job, m *journalv1.SnapshotGang) error {
	if !sharding.TasksAreRanks(j.Spec) {
		return nil
	}
	if err := sharding.CheckRanks(j.Spec); err != nil {
		return err
	}
	if n := sharding.Ranks(j.Spec.GetMultiNode()); n != j.Size || m.GetNodes() > j.Spec.GetMultiNode().GetNodes() || m.GetPhase() > uint32(MultiNodeFailed) || m.GetExit() > noExit {
		return fmt.Errorf("a multi-node job of %d ranks, phase %d, %d nodes in a job of size %d", n, m.GetPhase(), m.GetNodes(), j.Size)
	}
	j.multiNode = &MultiNode{
		key:     multiNodeKey(j.Spec, j.TimeoutMS()),
		Attempt: m.GetAttempt(), Nodes: m.GetNodes(), Since: m.GetSince(), Passed: max(m.GetPassed(), 0), spec: j.Spec.GetMultiNode(), uncounted: m.GetBase(), lost: m.GetLost(),
		end: multiNodeEnd{status: m.GetStatus(), detail: m.GetReason(), exit: uint16(m.GetExit()), rank: m.GetRank(), uncharged: m.GetUncharged(), final: m.GetFinal(), host: m.GetHost(), forJob: m.GetForJob()},
	}
	mn.setPhase(j, MultiNodePhase(m.GetPhase()))
	return nil
}

// check is the part of CheckInvariants about one multi-node job.
func (mn *multiNodeJobs) check(j *Job) error {
	multi := j.multiNode
	if multi.proposedEnd != nil {
		return fmt.Errorf("attempt %d was to end and was not ended", multi.Attempt)
	}
	if _, held := mn.held[j.ID]; held != (multi.Phase == MultiNodeHeld) {
		return fmt.Errorf("listed as held is %v in phase %d", held, multi.Phase)
	}
	if waiting := multi.Phase == MultiNodeWaiting; waiting && j.leases.Len() > 0 || !waiting && !j.ready.Empty() || !j.ready.Empty() && j.ready.Len() != j.Size {
		return fmt.Errorf("phase %d with %d leases and %d ranks that wait for room", multi.Phase, j.leases.Len(), j.ready.Len())
	}
	if live := multi.Phase >= MultiNodeHeld && multi.Phase <= MultiNodeClosing; live != (j.leases.Len() > 0) {
		return fmt.Errorf("phase %d with %d leases", multi.Phase, j.leases.Len())
	}
	if multi.Phase == MultiNodeRunning && j.running > j.leased || multi.Phase == MultiNodeHeld && j.running == j.leased {
		return fmt.Errorf("phase %d with %d of %d ranks running", multi.Phase, j.running, j.leased)
	}
	mine := map[uint32]uint64{}
	for id := range j.leases.all() {
		l := mn.leases.byID[id]
		if l.Attempt != multi.Attempt || len(l.Numbers) == 0 || !slices.IsSorted(l.Numbers) {
			return fmt.Errorf("lease %d of attempt %d, nodes %v, in attempt %d", id, l.Attempt, l.Numbers, multi.Attempt)
		}
		for _, n := range l.Numbers {
			if _, twice := mine[n]; twice || n >= multi.Nodes {
				return fmt.Errorf("lease %d: node %d of %d is there twice or not at all", id, n, multi.Nodes)
			}
			mine[n] = id
		}
		for i := range l.remaining.All() {
			if n := sharding.RankNode(multi.spec, i); mine[n] != id {
				return fmt.Errorf("lease %d holds rank %d of node %d", id, i, n)
			}
		}
	}
	if !multi.Active() {
		return nil
	}
	// Every rank is leased, or has ended in this attempt.
	leased := new(sharding.Set)
	for id := range j.leases.all() {
		leased.Union(mn.leases.byID[id].remaining)
	}
	for i := range j.presentRanks() {
		if _, r := j.recordOf(i); !leased.Contains(i) && (!r.phase().terminal() || uint32(r.attempt) != multi.Attempt) {
			return fmt.Errorf("attempt %d: rank %d has neither a lease nor ended", multi.Attempt, i)
		}
	}
	return nil
}
