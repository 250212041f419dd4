// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"
	"math/bits"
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

// MultiNode is the additional state of a multi-node job. The tasks of such a job are its ranks.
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
	// proposedEnd collects the reasons to end the attempt while an entry is applied, see
	// multiNodeJobs.advance.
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
	// forJob is the job that it makes way for; 0: none.
	forJob uint64
	// at is when it happened, in Unix milliseconds.
	at int64
}

const noRank = math.MaxUint64

// DefaultMultiNodeHold is how long an attempt may hold its workers without starting, unless its job
// sets multiNode.hold.
const DefaultMultiNodeHold = 30 * time.Second

// RanksPerNode of the multi-node job.
func (m *MultiNode) RanksPerNode() uint64 { return sharding.RanksPerNode(m.spec) }

// Active reports whether the attempt has workers and was not told to end.
func (m *MultiNode) Active() bool { return m.Phase == MultiNodeHeld || m.Phase == MultiNodeRunning }

// Done reports whether the job has ended.
func (m *MultiNode) Done() bool { return m.Phase == MultiNodeSucceeded || m.Phase == MultiNodeFailed }

// mustSucceed reports whether the attempt succeeds only when the ranks of the node have.
func (m *MultiNode) mustSucceed(node uint32) bool {
	if m.spec.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN {
		return node == m.spec.GetMainNode()
	}
	return !sharding.GroupOf(m.spec, node).GetHostOnly()
}

// failsWithRank reports whether the attempt fails when this rank does.
func (m *MultiNode) failsWithRank(rank uint64) bool {
	return m.spec.GetEnd() != volleyv1.GangEnd_GANG_END_MAIN || m.mustSucceed(sharding.RankNode(m.spec, rank))
}

// proposeEnd records a reason to end the attempt. When an entry brings several, the earliest
// counts, but the loss of a node is not forgotten.
func (m *MultiNode) proposeEnd(e multiNodeEnd) {
	switch o := m.proposedEnd; {
	case o == nil:
		m.proposedEnd = &e
	case e.at < o.at:
		e.lost = e.lost || o.lost && e.uncharged
		m.proposedEnd = &e
	default:
		o.lost = o.lost || e.lost && o.uncharged
	}
}

// stopReason is the status reason of ranks that are stopped because the attempt ends.
func (m *MultiNode) stopReason() string {
	switch e := &m.end; {
	case m.Phase == MultiNodeClosing && m.spec.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN:
		return "Stopped: the main node has ended"
	case m.Phase == MultiNodeClosing:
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
func (m *MultiNode) LastEnd() (status, detail string, rank *uint64, exit *int32) {
	e := m.end
	if e.rank != noRank && e.status != "" {
		rank = &e.rank
	}
	if e.exit != noExit && rank != nil {
		code := int32(e.exit)
		exit = &code
	}
	return e.status, e.detail, rank, exit
}

// LeastNodes is the smallest number of nodes that an attempt may have.
func (m *MultiNode) LeastNodes() uint32 { return sharding.MinNodes(m.spec) }

// snapshot returns nil for a job that is not a multi-node job.
func (m *MultiNode) snapshot() *journalv1.SnapshotGang {
	if m == nil {
		return nil
	}
	return &journalv1.SnapshotGang{
		Attempt: m.Attempt, Nodes: m.Nodes, Phase: uint32(m.Phase), Status: m.end.status, Reason: m.end.detail,
		Uncharged: m.end.uncharged, Base: m.uncounted, Lost: m.lost, Since: m.Since, Exit: uint32(m.end.exit), Rank: m.end.rank, Final: m.end.final,
		Passed: m.Passed, Host: m.end.host, ForJob: m.end.forJob,
	}
}

// multiNodeKey is equal for multi-node jobs that the scheduler may treat alike but for their age.
func multiNodeKey(spec *volleyv1.JobSpec, timeoutMS int64) string {
	m := spec.GetMultiNode()
	var b strings.Builder
	fmt.Fprintf(&b, "%d-%d*%d %t", sharding.MinNodes(m), m.GetNodes(), sharding.RanksPerNode(m), m.GetShareWorkers())
	for _, g := range m.GetGroups() {
		fmt.Fprintf(&b, " %d+%d", g.GetFirst(), g.GetCount())
		if r := g.GetResources(); r != nil {
			fmt.Fprintf(&b, "%+v", shapeInJob(spec, r))
		}
	}
	// The duration, rounded to a quarter of a power of two: it decides whether a job can be
	// backfilled.
	if ms := uint64(max(spec.GetEstimateMs(), timeoutMS, 0)); ms > 0 {
		fmt.Fprintf(&b, " 2^%d/%d", bits.Len64(ms), ms<<bits.LeadingZeros64(ms)>>61&3)
	}
	return b.String()
}

// multiNodeState is the job's state in AWS Batch's words.
func multiNodeState(j *Job) volleyv1.JobState {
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
func multiNodeReason(j *Job) string {
	switch {
	case j.multiNode.Phase == MultiNodeSucceeded && j.skipped > 0:
		_, r := j.recordOf(0)
		return j.reasons[r.reason].status
	case j.multiNode.Phase == MultiNodeSucceeded:
		return reasonExited
	case j.cancel:
		return j.cancelReason
	case j.depFailed.Len() > 0:
		return j.dependencyReason()
	default:
		return j.multiNode.end.status
	}
}
