// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// jobProgress is what has become of the tasks of a job. Job embeds it. Jobs to whose tasks nothing
// has happened yet share one, which halves the memory of a waiting job; jobTable.writable gives a
// job its own. A new field needs a line in isBlank.
type jobProgress struct {
	// Started and Stopped are in Unix milliseconds; 0: not yet.
	Started, Stopped int64

	cancelled *sharding.Set
	depFailed *sharding.Set
	postponed postponedList
	// killing has tasks that were cancelled by index while leased. Those of them in
	// stopping are stopped even if they run already (terminate).
	killing, stopping *sharding.Set
	// reclaimed has tasks that were stopped once because their GPUs were idle; nil:
	// none.
	reclaimed    *sharding.Set
	cancelReason string
	// otherReasons has the tasks whose reason is not cancelReason; nil: none.
	otherReasons *cancelReasons
	// cancelledBy is the user who cancelled the whole job, or who terminated it after that; empty: not known.
	cancelledBy string
	// changedTags replaces the tags of the spec; nil: they were never changed. The list is never written to.
	changedTags *[]*volleyv1.Tag
	// partsReleased: its table was complete, and it has not run again since.
	partsReleased bool
	// fatalWarning is the finding for which its rules have failed it, although its tasks have succeeded; nil: none.
	fatalWarning *volleyv1.Finding
	// heldByOverlap: it repairs a run of a schedule, and waits for another run to end.
	heldByOverlap bool
	// updates override the spec, see mergeUpdates; nil: there are none. They are replaced, and never written to.
	updates *journalv1.JobUpdate
	// pace is the last of this run; nil: none. It is replaced, and never written to.
	pace *journalv1.JobPace

	// reads is what workers have seen its tasks use; nil: none has said. It is replaced, and never written to.
	reads *volleyv1.Reads
	// nodeFacts are sorted by nodefacts.Compare, and never changed in place.
	nodeFacts []*volleyv1.NodeFact

	// points is set for a sweep of multi-node jobs, and flow for a flow.
	points *sweepPoints
	flow   *flowRun
	// drawnPoints are those of the first tasks of an adaptive sweep, as JSON objects. Frozen copies and readers share
	// them, so they are only appended to.
	drawnPoints []string

	leases idList
	// fence: no tasks are added to leases with a smaller number, see loseTasks.
	fence uint64
	// Counters of tasks, so that nothing has to iterate over them.
	leased, running, succeeded, failed, skipped uint64
	// slots is the sum of min(parallel, remaining) over the leases.
	slots uint64
	// leasesWaitingForPermits counts leases with slots that are unused for want of permits, plus those
	// that hold the job back, see cpuLoan.
	leasesWaitingForPermits int

	// hostOutcomes is by LaunchTable.HostOf; nil once the job has ended.
	hostOutcomes map[string]HostOutcomes

	taskRecords
	jobStats
	best Best
}

// What waiting jobs share. Nothing writes to these.
var (
	blankProgress      = newJobProgress(true)
	noTasks, firstTask = new(sharding.Set), sharding.NewSet(sharding.Run{Count: 1})
)

func newJobProgress(countInterruptions bool) *jobProgress {
	sets := new([4]sharding.Set) // one allocation
	return &jobProgress{
		cancelled: &sets[0], depFailed: &sets[1], killing: &sets[2], stopping: &sets[3],
		taskRecords: taskRecords{chunks: map[uint64]*chunk{}, reasons: make([]reason, 1, 2)},
		jobStats:    jobStats{countInterruptions: countInterruptions},
	}
}

// isBlank reports whether p says the same as newJobProgress(true).
func (p *jobProgress) isBlank() bool {
	if p.pace != nil {
		return false
	}
	if p.fatalWarning != nil || p.updates != nil || len(p.findings)+p.reasonsWithFindings > 0 {
		return false
	}
	return p.reads == nil && len(p.nodeFacts) == 0 && p.points == nil && p.flow == nil && len(p.drawnPoints) == 0 && p.leases.Len() == 0 && len(p.chunks) == 0 && len(p.origins) == 0 && len(p.reasons) == 1 && p.reasons[0] == reason{} &&
		p.cancelled.Empty() && p.depFailed.Empty() && p.killing.Empty() && p.stopping.Empty() && p.reclaimed == nil && p.cancelReason == "" && p.cancelledBy == "" &&
		p.otherReasons == nil && p.hostOutcomes == nil && len(p.postponed) == 0 && p.fence|p.leased|p.running|p.succeeded|p.failed|p.skipped|p.slots == 0 && p.leasesWaitingForPermits == 0 &&
		p.jobStats == jobStats{countInterruptions: true} && p.best == Best{} && p.changedTags == nil && p.Started == 0 && p.Stopped == 0 && !p.partsReleased && !p.heldByOverlap
}

// clone copies everything that an entry may write to.
func (p *jobProgress) clone() *jobProgress {
	n := *p
	n.cancelled, n.depFailed, n.killing, n.stopping = p.cancelled.Clone(), p.depFailed.Clone(), p.killing.Clone(), p.stopping.Clone()
	if p.reclaimed != nil {
		n.reclaimed = p.reclaimed.Clone()
	}
	n.leases, n.otherReasons = p.leases.clone(), p.otherReasons.clone()
	n.points, n.flow = p.points.clone(), p.flow.clone()
	n.postponed = p.postponed.clone()
	n.reasons = slices.Clone(p.reasons)
	n.findings = slices.Clip(p.findings)
	n.hostOutcomes = maps.Clone(p.hostOutcomes)
	// reasonIdx is not part of a snapshot and may be shared.
	n.chunks = maps.Clone(p.chunks)
	return &n
}
