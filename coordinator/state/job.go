// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Job is one job of the state. Readers outside this package must treat it as
// immutable and must not keep it beyond the call that they got it in.
//
// It fills a size class of the allocator, 256 bytes. A field that waiting jobs do not need belongs in jobProgress.
type Job struct {
	epoch uint64

	ID    uint64
	Spec  *volleyv1.JobSpec
	Size  uint64
	Key   string // idempotency key
	User  string // who submitted it; empty: not known
	Shape Shape
	Place Place

	Created int64

	// Invariant: ready, cancelled, depFailed and the remaining sets of the
	// job's leases are disjoint.
	ready *sharding.Set
	// countedReady is how many of its tasks the account of its owner counts as waiting.
	countedReady uint64
	// class has the job while it has tasks that may be granted.
	class *Class
	*jobProgress
	// packing is set for jobs that share GPUs automatically (`gpu: auto`).
	packing *Packing

	*jobLinks

	// multiNode is set for multi-node jobs, whose tasks are ranks.
	multiNode *MultiNode
	// records is set for maps with Map.data.
	records *mapRecords

	// The small fields are together, so that they need no padding.

	// indexedState is the state under which JobIndex has the job. changing: the entry that is being
	// applied may write to the job, see jobTable.writable.
	indexedState volleyv1.JobState
	changing     bool
	// eventState is the JobState of its last own event; not kept for a job that is one task.
	eventState uint8
	// inGrantedJobs: it is listed in grantedJobs.
	inGrantedJobs bool

	Array bool
	// terminal: every task has ended. Not derived from Stopped: a rerun clears it, and
	// Stopped keeps the time of the last end.
	terminal bool
	// cancel and terminate apply to the whole job: tasks that are returned unstarted are cancelled,
	// and nothing is retried.
	cancel, terminate bool
	sequential        bool
	// shownReasons: retry rules match the reasons that users are shown, too.
	shownReasons bool
	// reusesDetails: reused results come with all that copyDetails copies.
	reusesDetails bool
	// KeptDone: results were reused although the program may have changed.
	KeptDone bool
	// Pinned: it cannot be purged.
	Pinned bool
}

// Best is the best task by the job's metric.
type Best struct {
	OK bool
	// Stopped: it was stopped early, and ranks after the tasks that were not.
	Stopped bool
	Index   uint64
	Value   float64
}

// newJob returns the job of a submit that checkSubmit has accepted. None of its tasks is ready yet.
func newJob(op *journalv1.Submit, id, epoch uint64, now int64, progress *jobProgress) *Job {
	spec := op.GetSpec()
	j := &Job{
		epoch: epoch, ID: id, Spec: spec, Size: op.GetSize(), Array: op.GetArray(), Key: op.GetIdempotencyKey(), User: op.GetUser(),
		Shape: taskShape(spec), Place: NewPlace(spec), Created: now, records: newMapRecords(spec),
		ready: new(sharding.Set), jobProgress: progress,
		packing: newPacking(spec), jobLinks: newJobLinks(op.GetDependsOn(), 0, nil), shownReasons: op.GetShownReasons(), KeptDone: op.GetKeptDone(),
		reusesDetails: op.GetReusesDetails(),
	}
	if j.whyEmpty() != "" {
		j.Size = 0
	}
	j.points, j.flow = newSweepPoints(spec), newFlowRun(op.GetFlowRun())
	j.drawnPoints = slices.Clip(op.GetDrawnPoints())
	if m := spec.GetMultiNode(); sharding.TasksAreRanks(spec) {
		j.multiNode = &MultiNode{spec: m, key: multiNodeKey(spec, spec.GetTimeoutMs())}
	}
	return j
}

// Name of the job.
func (j *Job) Name() string { return j.Spec.GetName() }

// Tags that the job has now, sorted by key. They must not be written to.
func (j *Job) Tags() []*volleyv1.Tag {
	if j.changedTags != nil {
		return *j.changedTags
	}
	return j.Spec.GetTags()
}

// TimeoutMS is the time limit that the job's attempts have now, in milliseconds; 0: none.
func (j *Job) TimeoutMS() int64 {
	if j.HasChangedTimeout() {
		return j.updates.GetTimeoutMs()
	}
	return j.Spec.GetTimeoutMs()
}

// HasChangedTimeout reports whether an update has given the job a time limit, of which its spec says nothing.
func (j *Job) HasChangedTimeout() bool { return j.updates != nil && j.updates.TimeoutMs != nil }

// Priority that the job has now.
func (j *Job) Priority() int32 {
	if j.updates != nil && j.updates.Priority != nil {
		return j.updates.GetPriority()
	}
	return j.Spec.GetPriority()
}

// Concurrency is how many of its tasks may run at once; 0: any number.
func (j *Job) Concurrency() uint64 { return cmp.Or(j.OwnConcurrency(), j.pace.GetConcurrency()) }

// Pace is what the leader has concluded from its tasks in this run; nil: nothing. It must not be written to.
func (j *Job) Pace() *journalv1.JobPace { return j.pace }

// IsPaced reports whether its tasks reserve only what they were seen to use. It has a Concurrency then.
func (j *Job) IsPaced() bool { return j.pace.GetConcurrency() > 0 }

// TaskSize tells workers what its tasks reserve.
func (j *Job) TaskSize() *volleyv1.TaskSize {
	return &volleyv1.TaskSize{Job: j.ID, CpuMilli: j.Shape.CPUMilli, MemoryBytes: j.Shape.Memory}
}

// EndedAttempts counts the attempts of its tasks that have a result.
func (j *Job) EndedAttempts() uint64 { return j.attempts }

// OwnConcurrency is the Concurrency of its spec, or of the last update of that; 0: none.
func (j *Job) OwnConcurrency() uint64 {
	if j.hasChangedConcurrency() {
		return j.updates.GetConcurrency()
	}
	return j.Spec.GetConcurrency()
}

func (j *Job) hasChangedConcurrency() bool { return j.updates != nil && j.updates.Concurrency != nil }

// ExceedsConcurrency reports whether its leases have more slots than an update has left it.
func (j *Job) ExceedsConcurrency() bool { return j.Concurrency() > 0 && j.slots > j.Concurrency() }

// IsHeld reports whether the job waits for a user to release it. MultiNodeHeld is something else.
func (j *Job) IsHeld() bool { return j.updates.GetHeld() }

// IsHeldByOperator reports whether only an operator may release the job.
func (j *Job) IsHeldByOperator() bool { return j.updates.GetByOperator() }

// IsTooEarly reports whether the job waits for JobSpec.not_before.
func (j *Job) IsTooEarly() bool { return j.updates.GetTooEarly() }

// IsKeptWaiting reports whether the job is held or too early. Then its waiting tasks are pending.
func (j *Job) IsKeptWaiting() bool { return j.IsHeld() || j.IsTooEarly() }

// IDString is the public job id.
func (j *Job) IDString() string { return strconv.FormatUint(j.ID, 10) }

// Terminal reports whether every task and every companion has ended.
func (j *Job) Terminal() bool { return j.terminal }

// TasksEnded reports whether every task has ended. The job may still wait for a companion.
func (j *Job) TasksEnded() bool { return j.succeeded+j.failed == j.Size && !j.AwaitsRecords() }

// IsCompanion reports whether the job serves another, see volleyv1.Companion.
func (j *Job) IsCompanion() bool { return j.Spec.GetCompanion() != nil }

// HasUnpublishedParts is Job.has_unpublished_parts.
func (j *Job) HasUnpublishedParts() bool {
	return j.Spec.GetResults().GetWrittenByTasks() && !j.partsReleased && needsTableWriter(j)
}

// CompanionError is Job.companion_error.
func (j *Job) CompanionError() string { return j.companionError }

// Live reports whether the job has neither ended nor been cancelled.
func (j *Job) Live() bool { return !j.terminal && !j.cancel }

// State of the job as a whole.
func (j *Job) State() volleyv1.JobState {
	switch {
	case j.fatalWarning != nil:
		return volleyv1.JobState_JOB_STATE_FAILED
	case j.multiNode != nil:
		return multiNodeState(j)
	case j.terminal && !j.allSucceeded():
		return volleyv1.JobState_JOB_STATE_FAILED
	case j.terminal:
		return volleyv1.JobState_JOB_STATE_SUCCEEDED
	case j.running > 0, j.Array && j.attempts > 0, len(j.companions) > 0 && j.TasksEnded():
		return volleyv1.JobState_JOB_STATE_RUNNING
	case j.Queued():
		return volleyv1.JobState_JOB_STATE_RUNNABLE
	case j.leased > 0:
		return volleyv1.JobState_JOB_STATE_STARTING
	case !j.ready.Empty():
		return volleyv1.JobState_JOB_STATE_RUNNABLE
	default:
		return volleyv1.JobState_JOB_STATE_PENDING
	}
}

// allSucceeded reports whether the job as a whole has succeeded.
func (j *Job) allSucceeded() bool { return j.fatalWarning == nil && j.HasAllResults() }

// FatalWarning returns the finding for which the job's rules have failed it, or nil.
func (j *Job) FatalWarning() *volleyv1.Finding { return j.fatalWarning }

// HasAllResults reports whether the job has succeeded, or has failed only for its FatalWarning.
func (j *Job) HasAllResults() bool {
	if j.multiNode != nil {
		return j.multiNode.Phase == MultiNodeSucceeded
	}
	if j.IsFlow() {
		return j.terminal && firstFailure(j) < 0 && j.flow.Stop == nil
	}
	return j.terminal && !j.records.allFailed() && !j.fallsShort()
}

// fallsShort reports whether something of a job has failed or is missing.
func (j *Job) fallsShort() bool {
	hasFailure := j.failed > 0 || j.companionError != ""
	return hasFailure || j.mayLackRecords() || hasTooManyFailedRecords(j, j.taskSucceeded)
}

// Counts of the tasks by state.
func (j *Job) Counts() *volleyv1.Counts {
	if j.Queued() {
		return &volleyv1.Counts{Runnable: 1}
	}
	return &volleyv1.Counts{
		Pending: j.pending(), Runnable: j.ready.Len(), Starting: j.leased - j.running, Running: j.running,
		Succeeded: j.succeeded, Failed: j.failed, Skipped: j.skipped, Stopped: j.stoppedEarly,
	}
}

// queueCounts is the job's part of the counts of its queue.
func (j *Job) queueCounts() QueueCounts {
	if j.IsPointJob() {
		return QueueCounts{} // its task counts
	}
	if j.IsFlow() {
		return QueueCounts{Jobs: 1} // the tasks of its steps count
	}
	if j.Queued() {
		return QueueCounts{Jobs: 1, Runnable: 1}
	}
	return QueueCounts{Jobs: 1, Pending: j.pending(), Runnable: j.ready.Len(), Starting: j.leased - j.running, Running: j.running}
}

func (j *Job) pending() uint64 {
	size := j.Size
	if j.multiNode != nil {
		if j.terminal {
			return 0 // ranks that no attempt needed
		}
		size = j.presentRanks()
	}
	return size - j.ready.Len() - j.leased - j.succeeded - j.failed
}

// Ready is the number of tasks that may be leased now.
func (j *Job) Ready() uint64 { return j.ready.Len() }

// Leased is the number of tasks that leases hold.
func (j *Job) Leased() uint64 { return j.leased }

// NextReady returns the first ready tasks, at most limit, that would all run as the same attempt,
// and the number of that attempt. A grant carries only one attempt number.
func (j *Job) NextReady(limit uint64) (runs []sharding.Run, attempt uint32) {
	return j.cutAtOtherAttempt(listGrantable(j).AppendFront(nil, limit))
}

// NextReadyExcept is NextReady without the retries that skip rejects, given the worker on which they have just failed.
// It passes over at most maxPassed tasks.
func (j *Job) NextReadyExcept(limit uint64, maxPassed int, skip func(failedOn uint32) bool) (runs []sharding.Run, attempt uint32) {
	var chosen sharding.Set
	for i := range listGrantable(j).All() {
		if chosen.Len() == limit || maxPassed == 0 {
			break
		}
		if worker, isRetry := j.FailedOn(i); isRetry && skip(worker) {
			maxPassed--
		} else {
			chosen.Add(i)
		}
	}
	return j.cutAtOtherAttempt(chosen.AppendFront(nil, limit))
}

// FailedOn returns the worker on which a ready task has just failed, if it could as well run elsewhere.
func (j *Job) FailedOn(i uint64) (worker uint32, isRetry bool) {
	_, r := j.recordOf(i)
	// An optional checkpoint is only on the node that has saved it.
	return r.worker, r.phase() == phaseWaiting && endedByItself(j.reasons[r.reason].status) && !j.checkpointOf(i).optional
}

// NextAttemptOf is the attempt as which a ready task would run.
func (j *Job) NextAttemptOf(i uint64) uint32 { return uint32(j.attemptOf(i)) + 1 }

// OutcomesOn returns how its attempts have ended on a host, see LaunchTable.HostOf.
func (j *Job) OutcomesOn(host string) HostOutcomes { return j.hostOutcomes[host] }

// cutAtOtherAttempt returns the first tasks that have the same next attempt, and its number.
func (j *Job) cutAtOtherAttempt(runs []sharding.Run) (_ []sharding.Run, attempt uint32) {
	if len(runs) == 0 {
		return nil, 0
	}
	attempt = uint32(j.attemptOf(runs[0].First)) + 1
	for n, r := range runs {
		for i := r.First; i < r.End(); i++ {
			if i&(chunkLen-1) == 0 || i == r.First {
				if j.chunks[i>>chunkBits] == nil {
					// A whole untouched chunk: attempt 1.
					if attempt != 1 {
						return cutRuns(runs, n, i), attempt
					}
					i |= chunkLen - 1
					continue
				}
			}
			if uint32(j.attemptOf(i))+1 != attempt {
				return cutRuns(runs, n, i), attempt
			}
		}
	}
	return runs, attempt
}

// NextAttempt is the attempt that NextReady returns; 0: it returns no task.
func (j *Job) NextAttempt() uint32 {
	first, ok := listGrantable(j).Min()
	if !ok {
		return 0
	}
	return uint32(j.attemptOf(first)) + 1
}

// cutRuns cuts the list before index i, which lies in run n.
func cutRuns(runs []sharding.Run, n int, i uint64) []sharding.Run {
	runs = runs[:n+1]
	runs[n].Count = i - runs[n].First
	if runs[n].Count == 0 {
		runs = runs[:n]
	}
	return runs
}

// Slots is how many tasks of the job may be running now by its leases.
func (j *Job) Slots() uint64 { return j.slots }

// MayShareSlot reports whether the job's lease may be in a SlotQueue of jobs with one task.
func (j *Job) MayShareSlot() bool { return j.Size == 1 && j.needsOnlyRoom() }

// MayQueueAsArray reports whether the job's leases may be in a SlotQueue of arrays.
func (j *Job) MayQueueAsArray() bool {
	isUnboundedArray := j.Size > 1 && j.Concurrency() == 0
	return isUnboundedArray && j.needsOnlyRoom() && !sharding.IsAdaptive(j.Spec)
}

// needsOnlyRoom reports whether each task is one process, which needs nothing but room to start.
func (j *Job) needsOnlyRoom() bool {
	if j.Spec.GetResources().GetAutoCpu() { // the size of its slots changes
		return false
	}
	needsOnlyCPUs := j.multiNode == nil && j.Shape.GPU == 0 && !j.Shape.Exclusive
	return needsOnlyCPUs && !sharding.StartsWithPermit(j.Spec) && j.Spec.GetSpace().GetMap() == nil
}

// Queued reports whether the job's only task waits on a worker for the slot of another job. Users see it
// as RUNNABLE: it has no room yet, and may still go elsewhere. Queued tasks of an array are STARTING, like any backlog.
func (j *Job) Queued() bool {
	return j.Size == 1 && j.leased > 0 && j.slots == 0 && j.running == 0 && !j.IsCompanion()
}

// ConcurrencyLeft is how many more tasks the job's own concurrency allows.
func (j *Job) ConcurrencyLeft() uint64 {
	if j.Concurrency() == 0 {
		return math.MaxUint32
	}
	return j.Concurrency() - min(j.slots, j.Concurrency())
}

// Class is the key of the class that the job is in when it has work.
func (j *Job) Class() ClassKey {
	k := ClassKey{Owner: j.Owner(), Priority: j.Priority(), Queue: j.Spec.GetQueue(), Shape: j.Shape, Place: j.Place.key}
	if j.multiNode != nil {
		k.MultiNode = j.multiNode.key
	}
	return k
}

// WaitingIn is the class that has the job; nil: none of its tasks may be granted now.
func (j *Job) WaitingIn() *Class { return j.class }

// Owner returns whom the job belongs to.
func (j *Job) Owner() Owner { return Owner{User: j.User, Group: j.Spec.GetGroup()} }

// mayBeGranted reports whether the job has tasks that may be leased now. The ranks of a multi-node
// job wait for room together.
func (j *Job) mayBeGranted() bool { return j.tasksWaitingForRoom() > 0 && j.ConcurrencyLeft() > 0 }

// tasksWaitingForRoom is Ready, except in a sweep of multi-node jobs: there the ranks of its point jobs wait.
// A companion needs no room.
func (j *Job) tasksWaitingForRoom() uint64 {
	if j.points != nil || j.IsCompanion() {
		return 0
	}
	return j.ready.Len()
}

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

// TimeNeededOn is TimeNeeded for a worker with an end. One of a launch will be replaced, so it goes by the measured
// mean or the timeout if there is no estimate; but only in the second half of its life, so that every task gets a try.
func (j *Job) TimeNeededOn(w *Worker) int64 {
	if w.Hello.GetLaunchId() == "" || j.Spec.GetCheckpoint() != nil || j.Spec.GetEstimateMs() > 0 {
		return j.TimeNeeded()
	}
	ms := j.TimeoutMS()
	if us := j.MeanDuration(); us > 0 {
		ms = int64(us / 1000)
	}
	return max(min(ms, (w.endsAt-w.Connected)/2), 0)
}

// Leases of the job by number, ascending.
func (j *Job) Leases() []uint64 { return j.leases.list() }

// LeaseCount is the length of Leases.
func (j *Job) LeaseCount() int { return j.leases.Len() }

// FirstLease is the oldest lease of the job; 0: it has none.
func (j *Job) FirstLease() uint64 {
	for id := range j.leases.all() {
		return id
	}
	return 0
}

// MayExtend reports whether a grant may add first attempts to the lease.
func (j *Job) MayExtend(l *Lease) bool {
	return l.Job == j.ID && l.Attempt == 1 && l.ID >= j.fence && l.halt == nil && !l.sharesSlot() && !l.loan.hasLent
}

// WaitsForPermits reports whether granted tasks of the job wait for permits. Granting more would
// not make more of them run.
func (j *Job) WaitsForPermits() bool { return j.leasesWaitingForPermits > 0 }

// setParallel changes how many tasks may run at once. While tasks wait for permits, the
// number of slots that are in use stays as it is.
func (j *Job) setParallel(l *Lease, n uint64) {
	if l.waitingForPermits > 0 {
		j.setWaitingForPermits(l, n-min(l.Parallel-l.waitingForPermits, n))
	}
	l.Parallel = n
}

func (j *Job) setWaitingForPermits(l *Lease, n uint64) {
	j.leasesWaitingForPermits += b2i(n > 0) - b2i(l.waitingForPermits > 0)
	l.waitingForPermits = n
	l.awaitsBudget = l.awaitsBudget && n > 0
}

// setLoan replaces what the waiting tasks of a lease lend. Call leaseTable.changed after it.
func (j *Job) setLoan(l *Lease, tasks uint32, holdsJobBack bool) {
	j.leasesWaitingForPermits += b2i(holdsJobBack) - b2i(l.loan.holdsJobBack)
	l.loan.tasks, l.loan.holdsJobBack, l.loan.hasLent = tasks, holdsJobBack, l.loan.hasLent || tasks > 0
}

// Postponed lists the tasks that wait for the end of a pause without a node.
func (j *Job) Postponed() []Postponed { return j.postponed }

// CountPostponed counts the tasks of Postponed, or only the given one.
func (j *Job) CountPostponed(task *uint64) (n uint64) {
	if task != nil {
		return uint64(b2i(j.postponed.contains(*task)))
	}
	for _, p := range j.postponed {
		n += p.Tasks.Len()
	}
	return n
}

// Depends lists the dependencies with their ids resolved.
func (j *Job) Depends() []*journalv1.Depend { return j.depends }

// Dependents lists the jobs that depend on this one, ascending. Some may have been purged. It must not be written to.
func (j *Job) Dependents() []uint64 { return j.dependents }

// Satisfied reports whether the n-th dependency is satisfied. That does not change when the
// dependency is rerun.
func (j *Job) Satisfied(n int) bool { return j.isSatisfied(n) }

// Satisfies reports whether a dependency on the job, or on one of its tasks, is satisfied now.
func (j *Job) Satisfies(d *journalv1.Depend) bool {
	ok, _ := jobDependencyState(j, d)
	return ok
}

// whyEmpty is set for a map that has found no records, which is the only job without tasks.
func (j *Job) whyEmpty() string { return j.Spec.GetDeferred().GetRecords().GetWhyEmpty() }

// IsDeferred reports whether the job's spec and size have yet to be replaced, see volleyv1.Deferred.
func (j *Job) IsDeferred() bool { return j.Spec.GetDeferred() != nil && j.Size > 0 }

// UnsatisfiedDependencies is how many whole-job dependencies are not yet satisfied.
// The wait for another run of its schedule counts as one.
func (j *Job) UnsatisfiedDependencies() int {
	n := b2i(j.heldByOverlap)
	for i, d := range j.depends {
		if d.GetJob() != 0 && d.GetType() != nToN && !j.isSatisfied(i) {
			n++
		}
	}
	return n
}

// FailedByDependency reports whether a task has failed because of what it depends on or, if task is nil,
// whether all failed tasks have.
func (j *Job) FailedByDependency(task *uint64) bool {
	if task != nil {
		return j.depFailed.Contains(*task)
	}
	return j.failed > 0 && j.depFailed.Len() == j.failed
}

// dependencyReason is the status reason of the tasks in depFailed.
func (j *Job) dependencyReason() string {
	if slices.ContainsFunc(j.depends, func(d *journalv1.Depend) bool { return d.GetType() == afterFailure }) {
		return reasonNeverSatisfied // it may be for a success
	}
	return reasonDependency
}

// hasStarted reports whether a task, or all of them if task is nil, runs or has ended.
func (j *Job) hasStarted(task *uint64) bool {
	switch {
	case j.terminal:
		return true
	case task != nil:
		_, r := j.recordOf(*task)
		return r.phase() == phaseRunning || j.taskSucceeded(*task) || j.taskFailed(*task)
	case j.multiNode != nil:
		return j.multiNode.Phase == MultiNodeRunning
	}
	return j.running+j.succeeded+j.failed == j.Size
}

// BeforeFailedSequence returns the task before the consecutive tasks, i among them, that have failed because
// of what they depend on. false: there is none.
func (j *Job) BeforeFailedSequence(i uint64) (uint64, bool) {
	for r := range j.depFailed.Ranges() {
		if r.First <= i && i < r.End() {
			return r.First - 1, r.First > 0
		}
	}
	return 0, false
}

// dependsOnTasks reports whether the job depends on single tasks of another.
func (j *Job) dependsOnTasks() bool {
	return slices.ContainsFunc(j.depends, func(d *journalv1.Depend) bool { return d.GetType() == nToN || d.Index != nil })
}

func (j *Job) hasTaskDeps() bool {
	if j.sequential {
		return true
	}
	for _, d := range j.depends {
		if d.GetType() == nToN {
			return true
		}
	}
	return false
}

// writableRecord returns the task's record for writing.
func (j *Job) writableRecord(i uint64) (*chunk, uint16, *record) {
	k := uint16(i & (chunkLen - 1))
	c := j.chunks[i>>chunkBits]
	switch {
	case c == nil:
		c = newChunk(j.epoch, j.MaxSize(), i&^(chunkLen-1))
		j.chunks[i>>chunkBits] = c
	case c.epoch != uint32(j.epoch):
		c = c.clone(j.epoch)
		j.chunks[i>>chunkBits] = c
	}
	c.succeeded, c.failed = 0, 0
	return c, k, &c.recs[k]
}

// clearTaskMarks removes an ended task from the sets that say how to stop or place it.
func (j *Job) clearTaskMarks(i uint64) {
	j.killing.Remove(i)
	j.stopping.Remove(i)
	if j.reclaimed != nil {
		j.reclaimed.Remove(i)
	}
	if j.packing != nil {
		j.packing.alone.Remove(i)
	}
}

// taskFailed says whether task i has failed and will not be retried.
func (j *Job) taskFailed(i uint64) bool {
	_, r := j.recordOf(i)
	return r.phase() == phaseFailed || j.cancelled.Contains(i) || j.depFailed.Contains(i)
}

// succeededIn returns the tasks of a run that have succeeded. A short run costs little in a large job,
// whose results may be reused in very many runs.
func (j *Job) succeededIn(run sharding.Run) *sharding.Set {
	if run.Count > uint64(len(j.chunks))*chunkLen {
		done, _ := j.outcomes()
		done.Intersect(sharding.NewSet(run))
		return done
	}
	done := new(sharding.Set)
	for i := run.First; i < run.End(); i++ {
		if j.taskSucceeded(i) {
			done.Add(i)
		}
	}
	return done
}

// outcomes are the tasks that have succeeded and those that have failed.
func (j *Job) outcomes() (done, failed *sharding.Set) {
	done, failed = new(sharding.Set), j.cancelled.Clone()
	failed.Union(j.depFailed)
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		for k := range j.chunks[base].recs {
			switch i := base<<chunkBits + uint64(k); j.chunks[base].recs[k].phase() {
			case phaseSucceeded, phaseReused:
				done.Add(i)
			case phaseFailed:
				failed.Add(i)
			default:
			}
		}
	}
	return done, failed
}

// mayHaveEndedTasks is false only if endedTasks is empty.
func (j *Job) mayHaveEndedTasks() bool {
	return len(j.chunks) > 0 || !j.cancelled.Empty() || !j.depFailed.Empty()
}

// endedTasks returns the tasks that have succeeded or failed.
func (j *Job) endedTasks() *sharding.Set {
	done, failed := j.outcomes()
	done.Union(failed)
	return done
}

// TaskState of one index.
func (j *Job) TaskState(s *State, i uint64) volleyv1.JobState {
	_, r := j.recordOf(i)
	return j.taskState(i, &r, &s.leases)
}

// leaseLookup says whether a lease of a job holds a task.
type leaseLookup interface{ isLeased(j *Job, i uint64) bool }

// taskState is the state of task i, whose record is r.
func (j *Job) taskState(i uint64, r *record, leases leaseLookup) volleyv1.JobState {
	switch {
	case r.phase() == phaseSucceeded, r.phase() == phaseReused:
		return volleyv1.JobState_JOB_STATE_SUCCEEDED
	case r.phase() == phaseFailed, j.cancelled.Contains(i), j.depFailed.Contains(i):
		return volleyv1.JobState_JOB_STATE_FAILED
	case r.phase() == phaseRunning:
		return volleyv1.JobState_JOB_STATE_RUNNING
	case j.ready.Contains(i), j.Queued():
		return volleyv1.JobState_JOB_STATE_RUNNABLE
	case j.points.grantedTasks().Contains(i), j.points == nil && leases.isLeased(j, i):
		return volleyv1.JobState_JOB_STATE_STARTING
	case j.multiNode != nil && j.terminal: // no attempt needed this rank
		return multiNodeState(j)
	default:
		return volleyv1.JobState_JOB_STATE_PENDING
	}
}

// taskStatusReason says why task i, whose record is r, has ended; empty if it has not.
func (j *Job) taskStatusReason(i uint64, r *record) string {
	switch {
	case j.cancelled.Contains(i):
		return j.cancelReasonOf(i)
	case j.depFailed.Contains(i):
		return j.dependencyReason()
	case r.phase().terminal():
		return j.reasons[r.reason].status
	case j.multiNode != nil && j.terminal:
		return reasonUnneeded
	}
	return ""
}

// fillAttempt sets the fields of an attempt that need nothing but its record, and no memory.
func (j *Job) fillAttempt(a *volleyv1.Attempt, r *record) {
	a.Attempt, a.StartedAt, a.DurationUs = uint32(r.attempt), j.Created+r.start(), int64(unpackDuration(r.duration))
	a.StatusReason, a.Reason = j.reasons[r.reason].status, j.reasons[r.reason].detail
	a.PeakMemoryBytes, a.CpuMs = int64(r.peakKiB)<<10, int64(unpackDuration(r.cpu)/1000)
}

// AddNeverRun adds the tasks that have ended and will not run: cancelled, or
// behind a dependency that failed.
func (j *Job) AddNeverRun(set *sharding.Set) {
	set.Union(j.cancelled)
	set.Union(j.depFailed)
}

// NextTouched is the first task from i on that may be running or have ended; the size of the job if
// there is none. Its cost grows with the number of blocks, not the number of tasks.
func (j *Job) NextTouched(i uint64) uint64 {
	if j.chunks[i>>chunkBits] != nil {
		return min(i, j.Size)
	}
	next := uint64(math.MaxUint64)
	for base := range j.chunks {
		if first := base << chunkBits; first > i {
			next = min(next, first)
		}
	}
	for _, set := range []*sharding.Set{j.cancelled, j.depFailed} {
		for r := range set.Ranges() {
			if r.End() > i {
				next = min(next, max(r.First, i))
				break
			}
		}
	}
	return min(next, j.Size)
}

// Reported is the output and the metric of a task, for a job that reuses its result.
type Reported struct {
	Index  uint64
	Output []byte
	// Stored says where the output is if it has moved to a blob.
	Stored StoredOutput
	// Value is that of the job's metric; NaN: there is none.
	Value float64
	// OfMetric: the value is that of the metric that was asked for.
	OfMetric bool
}

// AppendReported appends the tasks of a run that have an output or a metric. It handles one block,
// and returns the first index after that.
func (j *Job) AppendReported(list []Reported, run sharding.Run, metric string) ([]Reported, uint64) {
	end := min(run.End(), (run.First|(chunkLen-1))+1)
	c := j.chunks[run.First>>chunkBits]
	if c == nil {
		return list, max(end, min(run.End(), j.NextTouched(run.First)))
	}
	if c.output == nil && c.metric == nil && c.stored == nil {
		return list, end
	}
	same := j.Spec.GetMetric().GetName() == metric
	for i := run.First; i < end; i++ {
		k := i & (chunkLen - 1)
		r := Reported{Index: i, Value: math.NaN()}
		if c.output != nil {
			r.Output = c.output[k]
		}
		if c.metric != nil {
			r.Value = c.metric[k]
		}
		r.Stored = c.stored[uint16(k)]
		if len(r.Output) == 0 && r.Stored.Length == 0 && math.IsNaN(r.Value) {
			continue
		}
		r.OfMetric = same && !math.IsNaN(r.Value)
		if r.OfMetric && c.recs[k].phase() == phaseReused {
			// Earlier versions copied the value even if it belonged to another metric.
			_, r.OfMetric = j.RanBy(i)
		}
		list = append(list, r)
	}
	return list, end
}

// mayHoldResults reports whether the state may have rows of the job, or outputs that are worth
// moving. It is called after every change, so it looks at the outputs of small jobs only.
func (j *Job) mayHoldResults() bool {
	const small = 16 // tasks
	if len(j.HeldRows()) > 0 || j.Size > small && len(j.chunks) > 0 {
		return true
	}
	c := j.chunks[0]
	return c != nil && (slices.ContainsFunc(c.output, func(b []byte) bool { return len(b) >= MinMovedOutput }) ||
		len(c.taskMetrics) > 0 && len(appendHeldHistories(nil, j, 0, MinMovedOutput)) > 0)
}

// AppendHeld appends the outputs and histories that are in the state and have at least the given number of bytes.
func (j *Job) AppendHeld(list []HeldOutput, least int) []HeldOutput {
	for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
		list = appendHeldHistories(list, j, base, least)
		if unitesOutputs(j) && j.Live() {
			continue // uniteNodeOutputs will read them
		}
		for k, b := range j.chunks[base].output {
			if len(b) >= least {
				list = append(list, HeldOutput{j.ID, base<<chunkBits + uint64(k), b})
			}
		}
	}
	return list
}

// RecordCounts counts the records of a map with Map.data; nil for other jobs.
func (j *Job) RecordCounts() *volleyv1.RecordCounts {
	counts := j.records.counts(j.succeeded == j.Size)
	if j.Growth().isEnabled() || hasUnknownUnits(j) {
		counts.Growing = j.Live()
	}
	return counts
}

// Growth of a map with Map.grow. It may be kept.
func (j *Job) Growth() Growth {
	if j.records == nil {
		return Growth{}
	}
	return j.records.growth
}

// AddedRecords are Growth.Records, or the points that were drawn for an adaptive sweep. They may be kept.
func (j *Job) AddedRecords() []string {
	if len(j.drawnPoints) > 0 {
		return j.drawnPoints
	}
	return j.Growth().Records
}

// AwaitsRecords reports whether the job cannot end before the leader has looked for new records in its rows, or before
// the listing of its source is complete.
func (j *Job) AwaitsRecords() bool { return j.mayLackRecords() && !j.cancel }

func (j *Job) mayLackRecords() bool { return j.Growth().hasUnreadRows() || LacksUnits(j) }

// MaxSize is the number of tasks that the job may come to have.
func (j *Job) MaxSize() uint64 {
	if j.Spec.GetSpace().GetMap().GetData().GetUnits().GetIsOpen() {
		return max(j.Size, sharding.MaxRecordsInUnits)
	}
	return max(j.Size, j.Spec.GetSpace().GetMap().GetGrow().GetMaxRecords())
}

// addedRecord returns the record of task i if a row has added it, or its drawn point, or else "".
func (j *Job) addedRecord(i uint64) string {
	if i < uint64(len(j.drawnPoints)) {
		return j.drawnPoints[i]
	}
	added := j.Growth().Records
	if seeds := j.Size - uint64(len(added)); i >= seeds {
		return added[i-seeds]
	}
	return ""
}

// grantedAddedRecords returns the added records of some tasks, for their grant.
func (j *Job) grantedAddedRecords(tasks *sharding.Set) (list []*volleyv1.AddedRecord) {
	if len(j.AddedRecords()) == 0 {
		return nil
	}
	for i := range tasks.All() {
		if fields := j.addedRecord(i); fields != "" {
			list = append(list, &volleyv1.AddedRecord{Index: i, Fields: fields})
		}
	}
	return list
}

// DoneRecords returns the offsets of the done records of a task that has not succeeded. Of a task that has,
// all are done but its FailedRecords.
func (j *Job) DoneRecords(index uint64) []sharding.Run {
	if j.records == nil {
		return nil
	}
	return j.records.done.Offsets(sharding.Run{First: index, Count: 1})
}

// FailedRecords returns the offsets of the records of a task that failed at their last attempt so far. With
// `onError: skip` the task may have succeeded. A task that is one record has no error among the rows if it
// failed without a report.
func (j *Job) FailedRecords(index uint64) []sharding.Run {
	if j.records == nil {
		return nil
	}
	return j.records.failed.Offsets(sharding.Run{First: index, Count: 1})
}

// PartlyDone iterates over the tasks that have DoneRecords, ascending.
func (j *Job) PartlyDone() iter.Seq[uint64] {
	if j.records == nil {
		return slices.Values([]uint64(nil))
	}
	return j.records.done.Tasks()
}

// WithFailedRecords iterates over the tasks that have FailedRecords, ascending.
func (j *Job) WithFailedRecords() iter.Seq[uint64] {
	if j.records == nil {
		return slices.Values([]uint64(nil))
	}
	return j.records.failed.Tasks()
}

// RowChunks returns the rows that this job's tasks have reported, in the order of arrival. Only the last
// chunk can be held.
func (j *Job) RowChunks() (chunks []RowChunk) {
	if j.records == nil {
		return nil
	}
	for _, digest := range j.records.rowBlobs {
		chunks = append(chunks, RowChunk{Digest: digest})
	}
	if held := j.HeldRows(); len(held) > 0 {
		chunks = append(chunks, RowChunk{Held: held})
	}
	return chunks
}

// HeldRows returns the rows that are in the state and not in a blob. They must not be written to, and may
// be kept.
func (j *Job) HeldRows() []byte {
	if j.records == nil {
		return nil
	}
	return slices.Clip(j.records.heldRows)
}

// WasSubmittedWithReuse reports whether the job was compared with earlier ones.
func (j *Job) WasSubmittedWithReuse() bool { return j.reusesDetails }

// EarlierRows returns the rows of earlier jobs that count for this one: those of its data set, until all
// of the job is run again.
func (j *Job) EarlierRows() []*volleyv1.EarlierRows {
	if j.records == nil {
		return nil
	}
	return j.records.earlierRows()
}

// StoredIn adds the digests of the blobs that have results of the job: outputs of tasks, and rows.
func (j *Job) StoredIn(named map[string]bool) {
	j.outputsStoredIn(named)
	if j.records == nil {
		return
	}
	for _, digest := range j.records.rowBlobs {
		named[digest] = true
	}
	for _, earlier := range j.EarlierRows() {
		for _, digest := range earlier.GetBlobs() {
			named[string(digest)] = true
		}
		if digest := earlier.GetRenumbering(); len(digest) > 0 {
			named[string(digest)] = true
		}
	}
}

// grantedDoneRecords returns the done records of some tasks, for their grant.
func (j *Job) grantedDoneRecords(tasks *sharding.Set) (list []*volleyv1.RecordReport) {
	if j.records == nil || j.records.done.Len() == 0 {
		return nil
	}
	for run := range tasks.Ranges() {
		list = j.records.done.AppendAsDone(list, run)
	}
	return list
}

// Best task by the job's metric.
func (j *Job) Best() Best { return j.best }

// updateBest keeps the best value of the job's metric. On a tie the lower index
// wins, so that the result does not depend on the order of finishing.
func (j *Job) updateBest(i uint64, v float64) {
	if len(j.Spec.GetMetric().GetPer()) > 0 { // each value has its own best task, and only the API knows the values
		return
	}
	if len(j.Spec.GetNextInScoreGroup()) > 0 {
		i, v = bestOfCompleteGroup(j, i)
	}
	if math.IsNaN(v) || j.Spec.GetMetric().GetName() == "" {
		return
	}
	better := v < j.best.Value
	if j.Spec.GetMetric().GetGoal() == volleyv1.Goal_GOAL_MAX {
		better = v > j.best.Value
	}
	if !j.best.OK || better || v == j.best.Value && i < j.best.Index {
		j.best = Best{OK: true, Index: i, Value: v}
	}
}

func (j *Job) retryPolicy() retryPolicy {
	return retryPolicy{Retry: j.Spec.GetRetry(), shown: j.shownReasons, aws: j.Spec.GetAws() != nil}
}

// MultiNode of a multi-node job; nil for others.
func (j *Job) MultiNode() *MultiNode { return j.multiNode }

// IsFlow reports whether the job's tasks are the steps of a flow.
func (j *Job) IsFlow() bool { return j.flow != nil }

// FlowRun says how far a flow has got; nil for other jobs. It may be kept. Its steps must not be written to.
func (j *Job) FlowRun() *journalv1.FlowRun { return j.flow.snapshot() }

// delegatedTasks returns the tasks of a flow or a sweep that other jobs run.
func (j *Job) delegatedTasks() *sharding.Set {
	if j.IsFlow() {
		return j.flow.running
	}
	return j.points.grantedTasks()
}

// IsPointJob reports whether the job runs a task of a sweep of multi-node jobs.
func (j *Job) IsPointJob() bool { return j.Spec.GetSweepPoint() != nil }

// SweepTask is the id of the task that a point job runs; empty for other jobs.
func (j *Job) SweepTask() string {
	if at := j.Spec.GetSweepPoint(); at != nil {
		return fmt.Sprintf("%d:%d", at.GetJob(), sharding.IndexAt(j.Spec.GetArrayIndexes(), at.GetIndex()))
	}
	return ""
}

// Indexes returns the job's own indexes; nil: they are the positions of its tasks.
func (j *Job) Indexes() []*volleyv1.IndexRange { return sharding.IndexesOf(j.Spec) }

// IndexAt returns the index that users see for the task at a position.
func (j *Job) IndexAt(position uint64) uint64 { return sharding.IndexAt(j.Indexes(), position) }

// PositionOf undoes IndexAt. For an index that the job lacks it returns Size or more.
func (j *Job) PositionOf(index uint64) uint64 {
	if position, ok := sharding.PositionOf(j.Indexes(), index); ok {
		return position
	}
	return math.MaxUint64
}

// TaskID returns the id of the task at a position, "17:3", or of a rank, "17#3".
func (j *Job) TaskID(position uint64) string {
	separator := ":"
	if j.multiNode != nil {
		separator = "#"
	}
	return j.IDString() + separator + strconv.FormatUint(j.IndexAt(position), 10)
}

// newChild begins the description of the task at a position.
func (j *Job) newChild(position uint64) *volleyv1.Child {
	c := &volleyv1.Child{Index: j.IndexAt(position)}
	if c.Index != position {
		c.StoredPosition = new(position)
	}
	return c
}

// withIndexes replaces the positions in the examples of groups by their indexes.
func (j *Job) withIndexes(groups []*volleyv1.FailureGroup) []*volleyv1.FailureGroup {
	for _, g := range groups {
		for n, position := range g.Examples {
			g.Examples[n] = j.IndexAt(position)
		}
	}
	return groups
}

// PointJobs lists the point jobs whose logs the job's tasks show. Those of reused results may have been purged.
func (j *Job) PointJobs() []uint64 { return append(j.points.reusedJobs(), j.points.ownJobs()...) }

// GrantedPoints iterates over the tasks whose point jobs hold workers.
func (j *Job) GrantedPoints() iter.Seq[uint64] { return j.points.grantedTasks().All() }

// originJobs lists the jobs under whose numbers workers keep what belongs to reused results, some several times.
func (j *Job) originJobs() []uint64 {
	jobs := j.points.reusedJobs()
	for _, r := range j.origins {
		jobs = append(jobs, r.job)
	}
	return jobs
}

// presentRanks is how many ranks the attempt has. Before the first one that is all.
func (j *Job) presentRanks() uint64 {
	if j.multiNode.Phase == MultiNodeWaiting || j.multiNode.Nodes == 0 {
		return j.Size
	}
	return uint64(j.multiNode.Nodes) * j.multiNode.RanksPerNode()
}

// NodeShape is what each rank of a node of the multi-node job needs.
func (j *Job) NodeShape(node uint32) Shape {
	return shapeInJob(j.Spec, sharding.RankResources(j.Spec, node))
}

// Packing of the job; nil: it asked for none.
func (j *Job) Packing() *Packing { return j.packing }

// packedShape is what the next tasks of the job need.
func (j *Job) packedShape() Shape {
	shape := taskShape(j.Spec)
	p := j.packing
	if !p.sharesDevices() || !p.alone.Empty() && subset(j.ready, p.alone) {
		return shape
	}
	shape.Share, shape.DeviceMemory = p.Share, p.Memory
	return shape
}

// mayShare returns the tasks of the set that may share a device.
func (j *Job) mayShare(set *sharding.Set) *sharding.Set {
	if j.packing == nil || j.packing.alone.Empty() || j.Shape.whole() {
		return set
	}
	rest := set.Clone()
	rest.Subtract(j.packing.alone)
	return rest
}

// MeasuringGPUUse reports whether the GPU use of the job's tasks is still being measured. Until
// then its leases should hold no backlog.
func (j *Job) MeasuringGPUUse() bool { return j.packing != nil && j.packing.Measured < packAfter }

// needsMoreThan reports whether the job's tasks turned out to need more of a GPU than the
// lease gives them.
func (j *Job) needsMoreThan(l *Lease) bool {
	p := j.packing
	return p != nil && !l.need.whole() && (l.need.Share < p.Share || l.need.DeviceMemory < p.Memory)
}

// checkpointIndex returns the index under which the checkpoints of task i are kept.
func (j *Job) checkpointIndex(i uint64) uint64 {
	if j.multiNode != nil {
		return 0
	}
	return i
}

// checkpointOf returns the newest checkpoint of task i; the zero value if none is known.
func (j *Job) checkpointOf(i uint64) checkpoint {
	i = j.checkpointIndex(i)
	if c := j.chunks[i>>chunkBits]; c != nil {
		return c.checkpoints[uint16(i&(chunkLen-1))]
	}
	return checkpoint{}
}

// dropRequiredCheckpoint lets the next attempt of task i begin with whatever the store has.
func (j *Job) dropRequiredCheckpoint(i uint64) {
	if v := j.checkpointOf(i); v.number > 0 && !v.optional {
		c, k, _ := j.writableRecord(j.checkpointIndex(i))
		v.optional = true
		c.checkpoints[k] = v
	}
}

// unsavedTime returns how much of an attempt is done again after an interruption: what came after its last
// checkpoint and its last done record. Those of earlier attempts do not count, since it started from them.
// Nor does a checkpoint that is stored on the node only, if the task may move to another. The units are
// those of timeSinceCheckpoint.
func (j *Job) unsavedTime(i uint64, attempt uint16, start int64, us uint64, mayMove bool) uint64 {
	sinceRecord := j.records.timeSinceDone(i, attempt, start, us)
	if mayMove && j.checkpointOf(i).optional {
		return sinceRecord
	}
	return min(sinceRecord, j.timeSinceCheckpoint(i, attempt, start, us))
}

// timeSinceCheckpoint returns how much of an attempt came after its last checkpoint. The attempt
// began at start (Unix milliseconds) and ran for us; us and the result are in microseconds.
func (j *Job) timeSinceCheckpoint(i uint64, attempt uint16, start int64, us uint64) uint64 {
	v := j.checkpointOf(i)
	if v.number == 0 || v.attempt != attempt || v.at <= start {
		return us
	}
	return us - min(us, uint64(v.at-start)*1000)
}

// costOf returns the cost of us microseconds of task i. A task pays the fraction of the node's
// price that its largest share of any resource is, because that much of the node is unusable for
// others.
//
// Every product is converted on its own. Some processors would compute a product and a sum
// in one step, with other last digits, and coordinators have to come to the same state.
func (j *Job) costOf(w *Worker, i, us uint64) float64 {
	price := w.Machine().GetPricePerHour()
	if price == 0 || !j.countInterruptions {
		return 0
	}
	need := j.Shape
	if j.multiNode != nil {
		need = j.NodeShape(uint32(i / j.multiNode.RanksPerNode()))
	}
	hours := float64(us) / (hourMS * 1000)
	return float64(float64(price*hours) * w.fractionUsedBy(need))
}

// noteStart keeps the earliest start of an attempt, in Unix ms.
func (j *Job) noteStart(at int64) {
	if j.Started == 0 || at < j.Started {
		j.Started = max(at, j.Created)
	}
}

// addCost counts an attempt of task i that has ended.
func (j *Job) addCost(w *Worker, i, us uint64, use *deviceUse) {
	if c := j.costOf(w, i, us); c > 0 {
		j.cost.addAttempt(c, us, w, use)
	}
}

// UninterruptedAttempts returns the number and the mean duration of the attempts that have ended by
// themselves. Those that were lost, preempted or terminated do not say how long a task takes; the work that
// they saved counts as part of the others.
func (j *Job) UninterruptedAttempts() (ended uint64, mean time.Duration) {
	n := j.attempts - min(j.attempts, j.interruptions)
	if j.multiNode != nil && j.interruptions > 0 { // one interruption covers the attempts of many ranks
		n = j.succeeded
	}
	if n == 0 || j.terminate && j.succeeded <= j.skipped {
		return 0, 0
	}
	return n, time.Duration((j.taskUS-min(j.taskUS, j.repeatedUS))/n) * time.Microsecond
}

// MeanDuration is that of UninterruptedAttempts in microseconds; 0: there is none.
func (j *Job) MeanDuration() uint64 {
	ended, mean := j.UninterruptedAttempts()
	if ended == 0 {
		return 0
	}
	return uint64(max(mean.Microseconds(), 1))
}

// Proto renders the job for the public API.
func (j *Job) Proto() *volleyv1.Job {
	p := &volleyv1.Job{
		Id: j.IDString(), Name: j.Name(), Queue: j.Spec.GetQueue(), User: j.User, UnixAccount: j.Place.unixAccount, Group: j.Spec.GetGroup(), State: j.State(), Size: j.Size, Array: j.Array, ArrayIndexes: j.Indexes(),
		Counts: j.Counts(), Deferred: j.IsDeferred(),
		CreatedAt: j.Created, StartedAt: j.Started, StoppedAt: j.Stopped,
		Priority: j.Priority(), StaleResults: j.stale, LostAttempts: j.lostRuns,
		Labels: j.Spec.GetLabels(), Metric: j.Spec.GetMetric(), TaskMs: j.taskUS / 1000, StageTimes: j.stageTimes, Cancelled: j.cancel,
		FinishedAttempts: j.attempts, KeptDone: j.KeptDone, Pinned: j.Pinned, Records: j.RecordCounts(),
		Definition: j.Spec.GetOrigin().GetDefinition(), Tags: j.Tags(), Terminated: j.terminate, ShareIdentifier: j.Spec.GetAws().GetShareIdentifier(),
	}
	if multi := j.multiNode; multi != nil {
		p.MultiNode, p.Nodes, p.GangAttempt, p.RanksPerNode = true, multi.Nodes, multi.Attempt, uint32(multi.RanksPerNode())
	}
	p.Flow = j.IsFlow()
	p.Held = j.IsHeld()
	p.TimeoutMs = j.TimeoutMS()
	if of := j.Spec.GetStepOf(); of != nil {
		p.FlowId = strconv.FormatUint(of.GetJob(), 10)
	}
	p.SweepTask, p.MultiNodeSweep = j.SweepTask(), j.points != nil
	p.Interruptions, p.Cost = j.interruptionsProto(), j.cost.proto()
	p.Bill = describeBill(j, p)
	fillBillWarnings(p, j)
	p.CompanionError, p.HasUnpublishedParts = j.companionError, j.HasUnpublishedParts()
	if j.cancel {
		p.CancelledBy = j.cancelledBy
	}
	if j.best.OK {
		p.Best = &volleyv1.Best{Index: j.IndexAt(j.best.Index), Value: j.best.Value}
	}
	if j.terminal {
		p.StatusReason = j.statusReason()
	}
	return p
}

func (j *Job) statusReason() string {
	switch {
	case j.fatalWarning != nil:
		return finding.DescribeError(j.fatalWarning)
	case j.multiNode != nil:
		return multiNodeReason(j)
	case j.cancel && j.fallsShort():
		return j.cancelReason
	case j.companionError != "":
		return j.companionError
	case j.Size == 0:
		return j.whyEmpty()
	case j.depFailed.Len() == j.Size:
		return j.dependencyReason()
	case j.IsFlow():
		return flowReason(j)
	case j.Array && j.failed > 0:
		return reasonTask
	case j.failed == 0 && j.records.allFailed():
		return reasonAllRecords
	case j.Array:
		return ""
	case !j.cancelled.Empty():
		return j.cancelReason
	default:
		_, r := j.recordOf(0)
		return j.reasons[r.reason].status
	}
}

// AWSStoppedAt is the stoppedAt that the AWS Batch endpoint shows, in Unix milliseconds; 0: the job has not ended.
// If the job ended with an attempt, that is the end of the attempt, which a worker may report much later.
func (j *Job) AWSStoppedAt() int64 {
	if !j.terminal {
		return 0
	}
	if j.Array {
		return max(j.Stopped, j.Created, j.Started)
	}
	main := uint64(0)
	if multi := j.multiNode; multi != nil {
		main = uint64(multi.spec.GetMainNode()) * multi.RanksPerNode()
	}
	_, r := j.recordOf(main)
	start := j.Created + r.start()
	if r.phase() != phaseNone && j.reasons[r.reason].status == j.statusReason() {
		return start + max(1, int64(unpackDuration(r.duration))/1000)
	}
	return max(j.Stopped, start)
}

// Failures groups the failed tasks by reason and exit code, most first.
func (j *Job) Failures() []*volleyv1.FailureGroup {
	var blocks []uint64
	for base, c := range j.chunks {
		if c.succeeded < chunkLen {
			blocks = append(blocks, base)
		}
	}
	list := j.groupByReason(blocks, j.reasons, func(r *record) bool { return r.phase() == phaseFailed })
	for _, u := range append(j.groupByCancelReason(j.cancelled), taskGroup{tasks: j.depFailed, reason: j.dependencyReason()}) {
		if u.tasks.Empty() {
			continue
		}
		g := &volleyv1.FailureGroup{Count: u.tasks.Len(), StatusReason: u.reason}
		for i := range u.tasks.All() {
			if g.Examples = append(g.Examples, i); len(g.Examples) == groupExamples {
				break
			}
		}
		list = append(list, g)
	}
	sortGroups(list)
	return j.withIndexes(list[:min(len(list), maxReasons)]) // each task may have been cancelled with a reason of its own
}

// clone copies everything that an entry may write to, see jobTable.writable.
func (j *Job) clone(epoch uint64) *Job {
	n := *j
	n.epoch = epoch
	n.ready, n.jobProgress = j.ready.Clone(), j.jobProgress.clone()
	n.packing, n.records = j.packing.clone(), j.records.clone()
	if j.multiNode != nil {
		multi := *j.multiNode
		n.multiNode = &multi
	}
	n.jobLinks = j.jobLinks.clone()
	return &n
}

// shareBlankParts replaces the parts that are as in any waiting job with shared ones.
func (j *Job) shareBlankParts() {
	if !j.isBlank() {
		return
	}
	j.jobProgress = blankProgress
	switch {
	case j.ready.Empty():
		j.ready = noTasks
	case j.ready.Equal(firstTask):
		j.ready = firstTask
	}
}

// ownBlankParts undoes shareBlankParts.
func (j *Job) ownBlankParts() {
	if j.jobProgress == blankProgress {
		j.jobProgress, j.ready = newJobProgress(true), j.ready.Clone()
	}
}

func (j *Job) snapshot() *journalv1.SnapshotJob {
	m := &journalv1.SnapshotJob{
		Id: j.ID, Spec: j.Spec, Size: j.Size, Array: j.Array, IdempotencyKey: j.Key, User: j.User, UnixAccount: j.Place.unixAccount,
		Created: j.Created, Started: j.Started, Stopped: j.Stopped, Terminal: j.terminal,
		Ready: j.ready.AppendPacked(nil), Cancelled: j.cancelled.AppendPacked(nil),
		DepFailed: j.depFailed.AppendPacked(nil), Killing: j.killing.AppendPacked(nil),
		Cancel: j.cancel, Terminate: j.terminate, CancelReason: j.cancelReason, CancelledBy: j.cancelledBy, Preempted: j.preempted, PreemptedFor: j.preemptedFor,
		Depends: j.depends, Satisfied: j.satisfied, Dependents: j.dependents,
		HasBest: j.best.OK, BestIndex: j.best.Index, BestValue: j.best.Value,
		TaskUs: j.taskUS, StageTimes: j.stageTimes, Bill: j.bill, Attempts: j.attempts, Reads: j.reads, NodeFacts: j.nodeFacts, Stale: j.stale, LostRuns: j.lostRuns, Fence: j.fence, Stopping: j.stopping.AppendPacked(nil),
		Gang: j.multiNode.snapshot(), Tally: j.countInterruptions, ShownReasons: j.shownReasons, ReusesDetails: j.reusesDetails, KeptDone: j.KeptDone, Pinned: j.Pinned, Interrupted: j.interruptions, RepeatedUs: j.repeatedUS,
		CostOnDemand: j.cost.onDemand, CostIdleGpus: j.cost.idleGPUs,
		Cost: j.cost.total, CostAgain: j.cost.repeated, PricedUs: j.cost.pricedUS, TimedSaves: j.timedSaves, SavingMs: j.savingMS, Taken: packOrigins(j.origins),
	}
	if at := j.Spec.GetSweepPoint(); at != nil { // see restorePointSpec
		m.Spec = &volleyv1.JobSpec{SweepPoint: &volleyv1.SweepPoint{Job: at.GetJob(), Index: at.GetIndex()}}
	}
	m.ReusedPoints, m.FlowRun = j.points.snapshot(), j.flow.snapshot()
	if j.reclaimed != nil && !j.reclaimed.Empty() {
		m.Reclaimed = j.reclaimed.AppendPacked(nil)
	}
	m.Packing, m.Records, m.OtherReasons = j.packing.snapshot(), j.records.snapshot(), j.otherReasons.snapshot()
	m.Postponed, m.HeldByOverlap = j.postponed.snapshot(), j.heldByOverlap
	m.Companions, m.CompanionError, m.PartsReleased = j.companions, j.companionError, j.partsReleased
	for _, r := range j.reasons {
		m.Reasons = append(m.Reasons, r.status, r.detail)
	}
	m.Updates = j.updates
	m.Pace = j.pace
	m.MoreSatisfied = j.moreSatisfied
	snapshotFindings(m, j)
	return m
}

// readJob reads what Job.snapshot has written, except the state of a multi-node job.
func readJob(m *journalv1.SnapshotJob, epoch uint64) (*Job, error) {
	j := &Job{
		epoch: epoch, ID: m.GetId(), Spec: m.GetSpec(), Size: m.GetSize(), Array: m.GetArray(), Key: m.GetIdempotencyKey(), User: m.GetUser(),
		Shape: taskShape(m.GetSpec()), Place: NewPlace(m.GetSpec()), Created: m.GetCreated(), terminal: m.GetTerminal(),
		cancel: m.GetCancel(), terminate: m.GetTerminate(),
		jobLinks:     newJobLinks(m.GetDepends(), m.GetSatisfied(), m.GetDependents()).withCompanions(m.GetCompanions(), m.GetCompanionError()),
		shownReasons: m.GetShownReasons(), reusesDetails: m.GetReusesDetails(), KeptDone: m.GetKeptDone(), Pinned: m.GetPinned(),
	}
	j.Place.requireAccount(m.GetUnixAccount(), j.Spec)
	j.jobProgress = &jobProgress{
		Started: m.GetStarted(), Stopped: m.GetStopped(), cancelReason: m.GetCancelReason(), cancelledBy: m.GetCancelledBy(), fence: m.GetFence(), reads: m.GetReads(), nodeFacts: m.GetNodeFacts(),
		best: Best{OK: m.GetHasBest(), Index: m.GetBestIndex(), Value: m.GetBestValue()}, partsReleased: m.GetPartsReleased(), heldByOverlap: m.GetHeldByOverlap(),
		jobStats: jobStats{
			taskUS: m.GetTaskUs(), stageTimes: m.GetStageTimes(), bill: m.GetBill(), attempts: m.GetAttempts(), stale: m.GetStale(), lostRuns: m.GetLostRuns(),
			countInterruptions: m.GetTally(), interruptions: m.GetInterrupted(), repeatedUS: m.GetRepeatedUs(),
			preempted: m.GetPreempted(), preemptedFor: m.GetPreemptedFor(),
			cost: money{m.GetCost(), m.GetCostAgain(), m.GetCostOnDemand(), m.GetCostIdleGpus(), m.GetPricedUs()}, timedSaves: m.GetTimedSaves(), savingMS: m.GetSavingMs(),
		},
		taskRecords: taskRecords{chunks: map[uint64]*chunk{}, origins: unpackOrigins(m.GetTaken())},
	}
	j.updates = m.GetUpdates()
	j.pace = m.GetPace()
	j.Shape = pacedShape(j.Spec, j.pace)
	if len(j.depends) > dependsPerWord {
		j.moreSatisfied = m.GetMoreSatisfied()
	}
	for _, d := range j.depends {
		j.sequential = j.sequential || d.GetJob() == 0
	}
	for _, set := range []struct {
		to   **sharding.Set
		from []uint64
		name string
	}{{&j.ready, m.GetReady(), "ready"}, {&j.cancelled, m.GetCancelled(), "cancelled"}, {&j.depFailed, m.GetDepFailed(), "dep_failed"}, {&j.killing, m.GetKilling(), "killing"}, {&j.stopping, m.GetStopping(), "stopping"}} {
		p, err := sharding.ParsePacked(set.from)
		if err != nil {
			return nil, fmt.Errorf("job %d: %s: %w", j.ID, set.name, err)
		}
		*set.to = p
	}
	j.points = newSweepPoints(j.Spec)
	if err := errors.Join(j.points.restore(m.GetReusedPoints()), j.postponed.restore(m.GetPostponed()), j.readPacking(m.GetPacking()), j.readCancelReasons(m.GetOtherReasons())); err != nil {
		return nil, fmt.Errorf("job %d: %w", j.ID, err)
	}
	j.records = newMapRecords(j.Spec)
	if err := j.records.restore(m.GetRecords()); err != nil {
		return nil, fmt.Errorf("job %d: records: %w", j.ID, err)
	}
	if len(m.GetReclaimed()) > 0 {
		var err error
		if j.reclaimed, err = sharding.ParsePacked(m.GetReclaimed()); err != nil {
			return nil, fmt.Errorf("job %d: reclaimed: %w", j.ID, err)
		}
	}
	if len(m.GetReasons())%2 != 0 || len(m.GetReasons()) == 0 {
		return nil, fmt.Errorf("job %d: %d reason texts", j.ID, len(m.GetReasons()))
	}
	for i := 0; i < len(m.GetReasons()); i += 2 {
		j.reasons = append(j.reasons, reason{status: m.GetReasons()[i], detail: m.GetReasons()[i+1]})
	}
	if err := restoreFindings(j, m); err != nil {
		return nil, err
	}
	j.failed = j.cancelled.Len() + j.depFailed.Len()
	return j, nil
}

func (j *Job) readPacking(m *journalv1.SnapshotPacking) (err error) {
	j.packing = newPacking(j.Spec)
	p := j.packing
	switch {
	case p == nil && m != nil:
		return errors.New("packing of a job that asks for none")
	case m == nil:
		return nil
	case m.GetShareMilli() > WholeDevice || m.GetMemoryBytes() > math.MaxInt64 || m.GetMeasured() >= packAfter && m.GetShareMilli() == 0:
		return fmt.Errorf("packing with %d thousandths and %d bytes", m.GetShareMilli(), m.GetMemoryBytes())
	}
	p.Measured, p.Share, p.Memory, p.OutOfMemory = m.GetMeasured(), m.GetShareMilli(), int64(m.GetMemoryBytes()), m.GetOom()
	p.peakMiB, p.smMilli, p.Unmeasured = m.GetPeakMib(), m.GetSmMilli(), m.GetUnmeasured()
	p.alone, err = sharding.ParsePacked(m.GetAlone())
	return err
}

// checkCheckpoints is the part of CheckInvariants about the checkpoints of a job.
func (j *Job) checkCheckpoints() error {
	for base, c := range j.chunks {
		for k, v := range c.checkpoints {
			if i := base<<chunkBits + uint64(k); v.number == 0 || j.checkpointIndex(i) != i {
				return fmt.Errorf("index %d has checkpoint %d", i, v.number)
			}
		}
	}
	if j.preempted > j.interruptions {
		return fmt.Errorf("%d of %d interruptions are preemptions", j.preempted, j.interruptions)
	}
	if !j.countInterruptions && j.interruptions+j.repeatedUS > 0 {
		return fmt.Errorf("%d interruptions are counted, and should not be", j.interruptions)
	}
	return nil
}

// ParseID parses a job id ("17"), a task id ("17:3"), or a rank of a multi-node job ("17#3").
func ParseID(id string) (job uint64, index uint64, task bool, ok bool) {
	head, tail, task := id, "", false
	if at := strings.IndexAny(id, ":#"); at >= 0 {
		head, tail, task = id[:at], id[at+1:], true
	}
	job, err := strconv.ParseUint(head, 10, 64)
	if err != nil || job == 0 {
		return 0, 0, false, false
	}
	if task {
		if index, err = strconv.ParseUint(tail, 10, 64); err != nil {
			return 0, 0, false, false
		}
	}
	return job, index, task, true
}

// InPool returns a copy of the job that may run in that one of its pools only. So all that finds room or checks
// limits is written for one pool, and is asked for each of several. The copy is valid until the next entry.
func (j *Job) InPool(pool string) *Job {
	in := *j
	in.Place.choosePool(pool)
	return &in
}

// writableCancelReasons returns the job's cancelReasons for writing.
func (j *Job) writableCancelReasons() *cancelReasons {
	if j.otherReasons == nil {
		j.otherReasons = &cancelReasons{own: map[uint64]string{}, terminated: new(sharding.Set)}
	}
	return j.otherReasons
}

// stopReasonOf is why an attempt of task i is stopped on request.
func (j *Job) stopReasonOf(i uint64) string {
	if r := j.otherReasons; r != nil {
		return cmp.Or(r.own[i], j.cancelReason)
	}
	return j.cancelReason
}

// cancelReasonOf is why task i is cancelled while it waits.
func (j *Job) cancelReasonOf(i uint64) string {
	if r := j.otherReasons; r != nil {
		return cmp.Or(r.own[i], r.first, j.cancelReason)
	}
	return j.cancelReason
}

// isStopRepeated reports whether a request to stop one task, or the job if index is nil, asks for no more than an
// earlier one. The earlier one is then the cause of the end, and its reason stays.
func (j *Job) isStopRepeated(index *uint64, terminate bool) bool {
	cancelled, terminated := j.cancel, j.terminate
	if index == nil && isSingle(j) {
		index = new(uint64)
	}
	if index != nil {
		cancelled, terminated = cancelled || j.killing.Contains(*index), terminated || j.stopping.Contains(*index)
	}
	return terminated || cancelled && !terminate
}

// isTaskTerminated is Child.terminated of task i, whose taskStatusReason is status.
func (j *Job) isTaskTerminated(i uint64, status string) bool {
	switch {
	case !j.Array:
		return false
	case j.otherReasons.terminatedRuns() > 0:
		return j.otherReasons.terminated.Contains(i)
	}
	// A Cancel without keep_reasons leaves only these signs.
	return j.stopping.Contains(i) || j.terminate && (status == "" || status == j.cancelReason)
}

// groupByCancelReason divides tasks by cancelReasonOf. No group is empty, and one may be tasks itself.
func (j *Job) groupByCancelReason(tasks *sharding.Set) (groups []taskGroup) {
	if tasks.Empty() {
		return nil
	}
	r := j.otherReasons
	if r == nil {
		return []taskGroup{{state: stateFailed, tasks: tasks, reason: j.cancelReason}}
	}
	byReason := map[string]*sharding.Set{}
	tasksWith := func(reason string) *sharding.Set {
		if byReason[reason] == nil {
			byReason[reason] = new(sharding.Set)
			groups = append(groups, taskGroup{state: stateFailed, tasks: byReason[reason], reason: reason})
		}
		return byReason[reason]
	}
	// Either may be large, so the smaller is walked.
	candidates := tasks.All()
	if tasks.Len() > uint64(len(r.own)) {
		candidates = slices.Values(slices.Sorted(maps.Keys(r.own)))
	}
	rest := tasks.Clone()
	for i := range candidates {
		if reason, ok := r.own[i]; ok && rest.Contains(i) {
			rest.Remove(i)
			tasksWith(reason).Add(i)
		}
	}
	if !rest.Empty() {
		tasksWith(cmp.Or(r.first, j.cancelReason)).Union(rest)
	}
	return groups
}

// readCancelReasons reads what cancelReasons.snapshot has written; m may be nil.
func (j *Job) readCancelReasons(m *journalv1.SnapshotCancelReasons) error {
	if m == nil {
		return nil
	}
	if len(m.GetTasks()) != len(m.GetReasons()) {
		return errors.New("not one cancel reason for each task")
	}
	terminated, err := sharding.ParsePacked(m.GetTerminated())
	if err != nil {
		return fmt.Errorf("terminated: %w", err)
	}
	r := j.writableCancelReasons()
	r.first, r.terminated = m.GetFirst(), terminated
	for n, i := range m.GetTasks() {
		r.own[i] = m.GetReasons()[n]
	}
	return nil
}
