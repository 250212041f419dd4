// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// JobIndex answers questions about all jobs without a walk over them. It is derived from the jobs,
// is not part of a snapshot, and is up to date between two entries. Its sets hold numbers of jobs,
// and must not be written to or kept.
type JobIndex struct {
	all     sharding.Set
	byState [volleyv1.JobState_JOB_STATE_FAILED + 1]sharding.Set
	byUser  map[string]*sharding.Set
	queues  map[string]*QueueCounts

	withRecords, holdingResults, dependingOnTasks, usingLimits, flows sharding.Set
	withPostponed                                                     sharding.Set
	// companions have not ended; waitingCompanions are those of them without a lease.
	companions, waitingCompanions sharding.Set
	// reusedRuns counts, by job, the origins of other jobs that name it.
	reusedRuns map[uint64]int
	// showingFlows counts, by the job of a step, the flows that have started or kept it.
	showingFlows map[uint64]int
	// stopTimes is by the number of a job, divided by JobsPerBlock.
	stopTimes map[uint64]TimeBounds
}

// JobsPerBlock is how many consecutive numbers share their StopTimes.
const JobsPerBlock = 128

// TimeBounds are in Unix milliseconds, and include both ends.
type TimeBounds struct{ Earliest, Latest int64 }

// StopTimes bounds Stopped and AWSStoppedAt of the ended jobs in the block of a job. The bounds may be too wide.
func (x *JobIndex) StopTimes(job uint64) TimeBounds { return x.stopTimes[job/JobsPerBlock] }

// stopTimesWith returns StopTimes, widened for a job that has ended.
func (x *JobIndex) stopTimesWith(j *Job) TimeBounds {
	b, known := x.stopTimes[j.ID/JobsPerBlock]
	if !known {
		b.Earliest = j.Stopped
	}
	shown := j.AWSStoppedAt()
	return TimeBounds{min(b.Earliest, j.Stopped, shown), max(b.Latest, j.Stopped, shown)}
}

// QueueCounts counts the jobs of a queue that have not ended, and their tasks by state.
type QueueCounts struct{ Jobs, Pending, Runnable, Starting, Running uint64 }

func newJobIndex() *JobIndex {
	return &JobIndex{
		byUser: map[string]*sharding.Set{}, queues: map[string]*QueueCounts{}, reusedRuns: map[uint64]int{}, showingFlows: map[uint64]int{},
		stopTimes: map[uint64]TimeBounds{},
	}
}

// All jobs. Their numbers are in the order of Job.Created.
func (x *JobIndex) All() *sharding.Set { return &x.all }

// InState returns the jobs in a state.
func (x *JobIndex) InState(s volleyv1.JobState) *sharding.Set {
	if s < 0 || int(s) >= len(x.byState) {
		return noTasks
	}
	return &x.byState[s]
}

// OfUser returns the jobs that a user has submitted.
func (x *JobIndex) OfUser(user string) *sharding.Set {
	if set := x.byUser[user]; set != nil {
		return set
	}
	return noTasks
}

// WithRecords returns the jobs of which a task has started or reuses a result.
func (x *JobIndex) WithRecords() *sharding.Set { return &x.withRecords }

// HoldingResults returns the jobs that may have rows, or outputs of at least MinMovedOutput bytes,
// in the state.
func (x *JobIndex) HoldingResults() *sharding.Set { return &x.holdingResults }

// DependingOnTasks returns the jobs that depend on single tasks of another: N_TO_N, or by index.
func (x *JobIndex) DependingOnTasks() *sharding.Set { return &x.dependingOnTasks }

// UsingLimits returns the jobs that have not ended and may use a limit, for tasks or for requests.
func (x *JobIndex) UsingLimits() *sharding.Set { return &x.usingLimits }

// WithPostponed returns the jobs that have postponed tasks.
func (x *JobIndex) WithPostponed() *sharding.Set { return &x.withPostponed }

// Companions returns the companions that have not ended, and those of them that wait for a worker.
func (x *JobIndex) Companions() (live, waiting *sharding.Set) {
	return &x.companions, &x.waitingCompanions
}

// Queues returns the counts of the queues with jobs that have not ended, by name.
func (x *JobIndex) Queues() map[string]QueueCounts {
	all := make(map[string]QueueCounts, len(x.queues))
	for name, q := range x.queues {
		all[name] = *q
	}
	return all
}

// add enters what never changes of a job.
func (x *JobIndex) add(j *Job) {
	if j.Spec.GetFlow() != nil {
		x.flows.Add(j.ID)
	}
	x.all.Add(j.ID)
	if x.byUser[j.User] == nil {
		x.byUser[j.User] = new(sharding.Set)
	}
	x.byUser[j.User].Add(j.ID)
	if j.dependsOnTasks() {
		x.dependingOnTasks.Add(j.ID)
	}
	x.countOrigins(j, 1)
	x.countStepJobs(j.flow.stepJobs(), 1)
}

// remove forgets a job that has ended.
func (x *JobIndex) remove(j *Job) {
	x.flows.Remove(j.ID)
	for _, set := range []*sharding.Set{&x.all, &x.byState[j.indexedState], x.byUser[j.User], &x.withRecords, &x.holdingResults, &x.dependingOnTasks} {
		set.Remove(j.ID)
	}
	if x.byUser[j.User].Empty() {
		delete(x.byUser, j.User)
	}
	x.countOrigins(j, -1)
	x.countStepJobs(j.flow.stepJobs(), -1)
	block := j.ID / JobsPerBlock
	for last := range x.all.Below((block + 1) * JobsPerBlock) {
		if last/JobsPerBlock == block {
			return
		}
		break
	}
	delete(x.stopTimes, block)
}

// IsShownByFlow reports whether a job is a step of a flow that was not purged.
func (x *JobIndex) IsShownByFlow(job uint64) bool { return x.showingFlows[job] > 0 }

func (x *JobIndex) countOrigins(j *Job, n int) { countReferences(x.reusedRuns, j.originJobs(), n) }

func (x *JobIndex) countStepJobs(jobs []uint64, n int) { countReferences(x.showingFlows, jobs, n) }

func countReferences(counts map[uint64]int, jobs []uint64, n int) {
	for _, id := range jobs {
		if counts[id] += n; counts[id] == 0 {
			delete(counts, id)
		}
	}
}

// beginChange takes a job out of the counts; endChange puts it in again.
func (x *JobIndex) beginChange(j *Job) {
	if len(j.postponed) > 0 {
		x.withPostponed.Remove(j.ID)
	}
	if j.IsCompanion() {
		x.companions.Remove(j.ID)
		x.waitingCompanions.Remove(j.ID)
		return
	}
	if j.terminal {
		return
	}
	q, n := x.queues[j.Spec.GetQueue()], j.queueCounts()
	*q = QueueCounts{q.Jobs - n.Jobs, q.Pending - n.Pending, q.Runnable - n.Runnable, q.Starting - n.Starting, q.Running - n.Running}
}

// endChange enters what may change of a job, which was indexed in the state before.
func (x *JobIndex) endChange(j *Job, before volleyv1.JobState) {
	if now := j.State(); now != before {
		x.byState[before].Remove(j.ID)
		x.byState[now].Add(j.ID)
	}
	if len(j.chunks) > 0 { // chunks are never removed
		x.withRecords.Add(j.ID)
	}
	if j.mayHoldResults() {
		x.holdingResults.Add(j.ID)
	} else {
		x.holdingResults.Remove(j.ID)
	}
	if j.terminal {
		x.usingLimits.Remove(j.ID)
		x.stopTimes[j.ID/JobsPerBlock] = x.stopTimesWith(j)
		return
	}
	if j.IsCompanion() {
		x.companions.Add(j.ID)
		if !j.ready.Empty() {
			x.waitingCompanions.Add(j.ID)
		}
		return
	}
	if len(j.postponed) > 0 {
		x.withPostponed.Add(j.ID)
	}
	if mayUseLimits(j.Spec) {
		x.usingLimits.Add(j.ID)
	}
	q, n := x.queues[j.Spec.GetQueue()], j.queueCounts()
	if q == nil {
		q = &QueueCounts{}
		x.queues[j.Spec.GetQueue()] = q
	}
	*q = QueueCounts{q.Jobs + n.Jobs, q.Pending + n.Pending, q.Runnable + n.Runnable, q.Starting + n.Starting, q.Running + n.Running}
}

// dropIfEmpty forgets a queue whose last job has ended.
func (x *JobIndex) dropIfEmpty(queue string) {
	if q := x.queues[queue]; q != nil && q.Jobs == 0 {
		delete(x.queues, queue)
	}
}

// check compares the index with one that is made anew.
func (x *JobIndex) check(jobs map[uint64]*Job) error {
	want := newJobIndex()
	for id := range x.all.All() {
		j := jobs[id]
		if j == nil || j.changing || j.indexedState != j.State() || j.terminal && x.stopTimesWith(j) != x.StopTimes(id) {
			return fmt.Errorf("job %d is in the index, and was purged or has changed since", id)
		}
		want.add(j)
		want.endChange(j, volleyv1.JobState_JOB_STATE_UNSPECIFIED)
	}
	sameSets := x.all.Len() == uint64(len(jobs)) && maps.EqualFunc(x.byUser, want.byUser, (*sharding.Set).Equal) &&
		x.withRecords.Equal(&want.withRecords) && x.holdingResults.Equal(&want.holdingResults) && x.dependingOnTasks.Equal(&want.dependingOnTasks) &&
		x.usingLimits.Equal(&want.usingLimits) && x.withPostponed.Equal(&want.withPostponed) && x.companions.Equal(&want.companions) && x.waitingCompanions.Equal(&want.waitingCompanions)
	for s := range x.byState {
		sameSets = sameSets && x.byState[s].Equal(&want.byState[s])
	}
	switch {
	case !sameSets || !maps.Equal(x.reusedRuns, want.reusedRuns) || !maps.Equal(x.showingFlows, want.showingFlows):
		return errors.New("the index of jobs differs from the jobs")
	case !maps.Equal(x.Queues(), want.Queues()):
		return fmt.Errorf("queues are counted as %v, should be %v", x.Queues(), want.Queues())
	}
	return nil
}

// mayUseLimits reports whether a spec names a limit, or sets a variable of Volley's: those that jobs
// may set route requests through limits.
func mayUseLimits(spec *volleyv1.JobSpec) bool {
	routes := func(e *volleyv1.EnvVar) bool { return strings.HasPrefix(e.GetName(), "VOLLEY_") }
	namesLimits := len(spec.GetLimits()) > 0 || len(spec.GetProxy()) > 0 || len(spec.GetSpace().GetMap().GetFileColumns()) > 0
	return namesLimits || slices.ContainsFunc(spec.GetEnv(), routes) ||
		slices.ContainsFunc(spec.GetMultiNode().GetGroups(), func(g *volleyv1.NodeGroup) bool { return slices.ContainsFunc(g.GetEnv(), routes) })
}
