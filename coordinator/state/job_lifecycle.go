// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// jobLifecycle takes jobs from submit to purge: it makes tasks ready when their dependencies
// allow, cancels, preempts and reruns them, and ends a job with its last task. Dependencies are
// part of it because the end of one job can end others.
type jobLifecycle struct {
	// ended lists the terminal jobs in the order in which they ended, without point jobs; live counts the others.
	ended []uint64
	live  int
	// classes has the jobs with tasks that may be granted now.
	classes classList
	granted grantedJobs
	// changedParts has flows, sweeps of multi-node jobs, and the jobs of their tasks, for State.finishParts.
	changedParts sharding.Set
	// endedRuns has the jobs of schedules that the entry has ended, for State.finishParts.
	endedRuns sharding.Set
	// tooEarly has the jobs that wait for JobSpec.not_before.
	tooEarly sharding.Set

	step      *applyContext
	limits    *Limits
	bindings  *AccountBindings
	accounts  *accountTable
	pools     *PoolTable
	quotas    *QuotaTable
	jobs      *jobTable
	workers   *workerTable
	leases    *leaseTable
	multiNode *multiNodeJobs
}

// jobChanged is the last step of every change to a job. It updates what is derived from
// the job's tasks, ends the job if they have all ended, and emits a JobEffect.
func (lc *jobLifecycle) jobChanged(j *Job) {
	if j.Spec.GetMaxFailures() != nil && j.Live() {
		if reason := tooManyFailures(j); reason != "" {
			// It cannot fail for a job that exists, and ends with jobChanged.
			_, _ = lc.cancel(&journalv1.Cancel{Job: j.ID, Reason: reason, Terminate: true, KeepReasons: true})
			return
		}
	}
	over := j.TasksEnded()
	if j.multiNode != nil {
		lc.multiNode.advance(j)
		over = j.multiNode.Done()
	}
	if j.IsKeptWaiting() && !j.ready.Empty() {
		withdrawReady(j, &lc.step.events)
	}
	lc.updateLists(j)
	if j.points != nil || j.IsPointJob() || j.IsFlow() || j.Spec.GetStepOf() != nil {
		lc.changedParts.Add(j.ID)
	}
	if !j.terminal && needsTableWriter(j) {
		lc.startCompanion(j, tableCompanion)
	}
	if !j.terminal && over && lc.jobs.liveCompanion(j) == nil {
		j.terminal, j.hostOutcomes = true, nil
		j.Stopped = lc.step.now
		setReasonsToWait(lc, j, false, false)
		j.fatalWarning = judgeWarnings(j)
		lc.countLive(j, -1)
		if !j.IsPointJob() {
			lc.ended = append(lc.ended, j.ID)
		}
		lc.step.emit(JobEffect{Job: j.ID, Terminal: true})
		lc.step.events.recordJobState(j)
		lc.jobEnded(j)
		if j.Spec.GetFiring() != nil {
			lc.endedRuns.Add(j.ID)
		}
		if j.IsCompanion() {
			lc.companionEnded(j)
		}
		return
	}
	lc.step.emit(JobEffect{Job: j.ID})
	lc.satisfyAwaitedStarts(j)
}

// satisfyAwaitedStarts updates the jobs that wait for the start of j, or of one of its tasks.
func (lc *jobLifecycle) satisfyAwaitedStarts(j *Job) {
	for _, id := range j.dependents {
		d := lc.jobs.byID[id]
		if d == nil || d.terminal {
			continue
		}
		for n, dep := range d.depends {
			isAwaited := dep.GetType() == afterStart && dep.GetJob() == j.ID && !d.isSatisfied(n)
			if isAwaited && j.hasStarted(dep.Index) {
				d = lc.jobs.writable(id)
				lc.jobDependencyChanged(d, j, n)
				lc.jobChanged(d)
			}
		}
	}
}

// startCompanion gives a job a companion, unless it has had one of that kind since its submit or last rerun.
func (lc *jobLifecycle) startCompanion(j *Job, kind volleyv1.CompanionKind) {
	if slices.ContainsFunc(j.companions, func(id uint64) bool { return lc.jobs.byID[id].Spec.GetCompanion().GetKind() == kind }) {
		return
	}
	op := &journalv1.Submit{Spec: companionSpec(j, kind), Size: 1, User: j.User}
	c := newJob(op, lc.jobs.nextID, lc.jobs.epoch, lc.step.now, newJobProgress(true))
	c.Place.requireAccount(j.Place.unixAccount, c.Spec)
	lc.jobs.nextID++
	lc.jobs.add(c)
	lc.countLive(c, 1)
	j.jobLinks = j.withCompanions(append(slices.Clip(j.companions), c.ID), j.companionError)
	c.ready.Add(0)
	lc.jobChanged(c)
}

// companionEnded updates the job that c has served. Without a table that runs on, since its results are kept anyway.
func (lc *jobLifecycle) companionEnded(c *Job) {
	j := lc.jobs.writable(c.Spec.GetCompanion().GetJob())
	hasCompletedJob := c.Spec.GetCompanion().GetKind() == recordsCompanion && !j.IsDeferred()
	if !c.allSucceeded() && !hasCompletedJob {
		j.companionError = cmp.Or(j.companionError, companionFailure(c))
		if c.Spec.GetCompanion().GetKind() == recordsCompanion && !j.cancel {
			j.cancelReason = j.companionError
			lc.cancelWaiting(j, lc.leases.unstarted(j))
		}
	}
	lc.jobChanged(j)
}

// cancelCompanions passes the cancel of a job on. With finishTable, a writer that runs adds what is done.
func (lc *jobLifecycle) cancelCompanions(j *Job, finishTable bool) {
	for _, id := range j.companions {
		runsOn := finishTable && lc.jobs.byID[id].Spec.GetCompanion().GetKind() == tableCompanion
		_, _ = lc.cancel(&journalv1.Cancel{Job: id, Terminate: !runsOn, Reason: j.cancelReason}) // the job exists
	}
}

// purgeCompanions forgets companions that no job lists any more.
func (lc *jobLifecycle) purgeCompanions(ids []uint64) {
	if len(ids) > 0 {
		_ = lc.purge(&journalv1.Purge{Jobs: ids, Delete: true}) // they have ended before their job
	}
}

// updateLists puts the job on the lists that the scheduler reads, or takes it off.
func (lc *jobLifecycle) updateLists(j *Job) {
	lc.classes.update(j)
	lc.granted.update(j)
}

// countLive adds n to the number of jobs that have not ended, of which the job is one.
func (lc *jobLifecycle) countLive(j *Job, n int) {
	lc.live += n
	lc.accounts.countJob(j, n)
	lc.limits.countJob(j, n, lc.step.emit)
	lc.quotas.countJob(j, n)
}

func (lc *jobLifecycle) submit(op *journalv1.Submit) (Result, error) {
	return lc.submitWithHold(op, false)
}

// submitWithHold is submit for a job that may have to wait for another run of its schedule.
func (lc *jobLifecycle) submitWithHold(op *journalv1.Submit, isHeld bool) (Result, error) {
	if op.GetCompletesJob() != 0 {
		return lc.completeDeferred(op)
	}
	if id, ok := lc.jobs.byKey[op.GetIdempotencyKey()]; ok && op.GetIdempotencyKey() != "" {
		return Result{Job: id, Existed: true}, nil
	}
	if err := checkSubmit(lc.jobs, lc.limits, op); err != nil {
		return Result{}, fmt.Errorf("submit: %w", err)
	}
	if err := lc.pools.checkAccepts(op.GetSpec()); err != nil {
		return Result{}, err
	}
	if err := lc.quotas.checkJobs(op.GetUser(), op.GetSpec()); err != nil {
		return Result{}, err
	}
	j := newJob(op, lc.jobs.nextID, lc.jobs.epoch, lc.step.now, lc.jobs.progressOfNewJob(op.GetTally()))
	j.Place.requireAccount(lc.bindings.AccountOf(j.User), j.Spec)
	j.heldByOverlap = isHeld
	setReasonsToWait(lc, j, j.Spec.GetHeld(), j.Spec.GetNotBefore() > lc.step.now)
	lc.jobs.nextID++
	for _, r := range op.GetReuse() {
		reuseResults(lc.jobs, j, r, op.GetOrigins())
	}
	lc.jobs.add(j)
	lc.countLive(j, 1)
	if j.records != nil {
		j.records.growth.Records, _ = inheritedRecords(lc.jobs, op) // checkSubmit has returned the error
		j.records.addReused(j, op)
	}
	before := lc.step.events.beginSubmit(j)
	lc.registerDependencies(j)
	lc.releaseReady(j)
	lc.jobChanged(j)
	lc.step.events.recordDifferences(j, before)
	return Result{Job: j.ID}, nil
}

// addRecords gives a map with Map.grow a task for each new record.
func (lc *jobLifecycle) addRecords(op *journalv1.AddRecords) (Result, error) {
	j, added := lc.jobs.byID[op.GetJob()], sharding.Run{First: op.GetSize(), Count: uint64(len(op.GetRecords()))}
	switch {
	case j == nil || !j.AwaitsRecords() || j.Size != op.GetSize() || j.Growth().Reruns != op.GetReruns():
		return Result{}, fmt.Errorf("add records: %w: job %d has changed meanwhile", ErrConflict, op.GetJob())
	case added.End() > j.MaxSize() || op.GetReadVersion() > j.Growth().RowsVersion || slices.Contains(op.GetRecords(), ""):
		return Result{}, fmt.Errorf("add records: %w: %d to job %d, from version %d of its rows", ErrInvalid, added.Count, j.ID, op.GetReadVersion())
	}
	j = lc.jobs.writable(j.ID)
	g := &j.records.growth
	g.Records, g.ReadVersion, g.Note = append(g.Records, op.GetRecords()...), max(g.ReadVersion, op.GetReadVersion()), op.GetNote()
	j.Size = added.End()
	switch {
	case added.Count == 0:
	case j.UnsatisfiedDependencies() > 0: // the rows are those of an earlier job
		lc.step.events.appendEvent(j, added, stateSubmitted, statePending, 0)
		lc.checkJobDependencies(j)
		lc.releaseReady(j)
	default:
		lc.step.events.appendEvent(j, added, stateSubmitted, stateRunnable, 0)
		j.ready.AddRange(added.First, added.Count)
	}
	lc.jobChanged(j)
	return Result{Count: added.Count}, nil
}

// resumePostponed makes the tasks ready whose pauses have ended.
func (lc *jobLifecycle) resumePostponed(op *journalv1.ResumePostponed) (Result, error) {
	if j := lc.jobs.byID[op.GetJob()]; j == nil || len(j.postponed) == 0 {
		return Result{}, nil // cancelled meanwhile
	}
	j, tasks := lc.jobs.writable(op.GetJob()), new(sharding.Set)
	for _, p := range j.postponed {
		if slices.ContainsFunc(op.GetPauses(), p.awaits) {
			tasks.Union(p.Tasks)
		}
	}
	j.postponed.remove(tasks)
	lc.step.events.tasksBecomeReady(j, tasks)
	j.ready.Union(tasks)
	lc.jobChanged(j)
	return Result{Count: tasks.Len()}, nil
}

// completeDeferred gives a deferred job its finished spec, and with it its tasks.
func (lc *jobLifecycle) completeDeferred(op *journalv1.Submit) (Result, error) {
	j := lc.jobs.byID[op.GetCompletesJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetCompletesJob(), ErrNotFound)
	}
	if !j.IsDeferred() {
		return Result{Job: j.ID, Existed: true}, nil
	}
	if err := cmp.Or(checkSubmit(lc.jobs, lc.limits, op), checkCompletion(lc.jobs, j, op)); err != nil {
		return Result{}, err
	}
	j = lc.jobs.writable(j.ID)
	lc.countLive(j, -1)
	complete := newJob(op, j.ID, j.epoch, j.Created, j.jobProgress)
	complete.Place.requireAccount(j.Place.unixAccount, complete.Spec)
	complete.Key, complete.User, complete.jobLinks, complete.sequential = j.Key, j.User, j.jobLinks, j.sequential
	complete.indexedState, complete.eventState, complete.changing = j.indexedState, j.eventState, j.changing
	*j = *complete
	before := lc.step.events.beginComparison(j)
	if !isSingle(j) { // only the job itself has had events
		before.groups = []taskGroup{{state: stateSubmitted, tasks: sharding.NewSet(sharding.Run{Count: j.Size})}}
	}
	for _, r := range op.GetReuse() {
		reuseResults(lc.jobs, j, r, op.GetOrigins())
	}
	lc.jobs.index.countOrigins(j, 1)
	lc.countLive(j, 1)
	if j.records != nil {
		j.records.growth.Records, _ = inheritedRecords(lc.jobs, op) // checkSubmit has returned the error
		j.records.addReused(j, op)
	}
	lc.releaseReady(j)
	lc.jobChanged(j)
	lc.step.events.recordDifferences(j, before)
	for _, id := range j.dependents { // they may wait for tasks whose results were reused
		if d := lc.jobs.writable(id); d != nil && !d.terminal && d.dependsOnTasks() {
			lc.checkJobDependencies(d)
			lc.releaseReady(d)
			lc.jobChanged(d)
		}
	}
	return Result{Job: j.ID}, nil
}

// cancel fails the tasks that have not started and, with terminate, stops those that run. To
// cancel what has ended is no error, as in AWS Batch.
func (lc *jobLifecycle) cancel(op *journalv1.Cancel) (Result, error) {
	j := lc.jobs.byID[op.GetJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetJob(), ErrNotFound)
	}
	if op.Index != nil && op.GetIndex() >= j.Size {
		return Result{}, fmt.Errorf("job %d has %d tasks, there is no index %d: %w", j.ID, j.Size, op.GetIndex(), ErrNotFound)
	}
	if op.Index != nil && j.multiNode != nil {
		return Result{}, fmt.Errorf("%w: job %d is a multi-node job, whose ranks end together: cancel or terminate the whole job", ErrConflict, j.ID)
	}
	if j.terminal {
		return Result{}, nil
	}
	if op.Index != nil && j.IsDeferred() {
		return Result{}, fmt.Errorf("%w: the tasks of job %d are not known before its dependencies have ended: cancel the whole job", ErrConflict, j.ID)
	}
	j = lc.jobs.writable(j.ID)
	why := op.GetReason()
	if why == "" {
		why = reasonCancelled
		if op.GetTerminate() {
			why = reasonTerminated
		}
	}
	ownReason := ""
	repeated := op.GetKeepReasons() && j.isStopRepeated(op.Index, op.GetTerminate())
	switch keep := op.GetKeepReasons() && j.Array; {
	case repeated:
	case keep && op.Index != nil:
		ownReason = why
	case keep && j.cancel && why != j.cancelReason:
		r := j.writableCancelReasons()
		r.first, j.cancelReason = cmp.Or(r.first, j.cancelReason), why
	default:
		j.cancelReason = why
	}
	if op.GetKeepReasons() && op.GetTerminate() {
		lc.markTerminated(j, op.Index)
	}
	if op.Index != nil {
		lc.cancelTask(j, op.GetIndex(), op.GetTerminate(), ownReason)
		lc.jobChanged(j)
		return Result{}, nil
	}
	if !repeated || !j.cancel {
		j.cancelledBy = op.GetUser()
	}
	j.cancel, j.terminate = true, j.terminate || op.GetTerminate()
	byFailures := j.Spec.GetMaxFailures() != nil && why == tooManyFailures(j)
	lc.cancelCompanions(j, byFailures || !j.TasksEnded())
	if j.multiNode != nil {
		lc.multiNode.cancel(j)
	} else {
		lc.cancelWaiting(j, lc.leases.unstarted(j))
		for id := range j.leases.all() {
			lc.step.emit(RevokeEffect{Worker: lc.leases.byID[id].Worker, Revoke: &volleyv1.Revoke{LeaseId: id, Kill: j.terminate}})
		}
	}
	lc.jobChanged(j)
	return Result{}, nil
}

// cancelDelegate passes a cancel on to the job that runs task i of a flow or a sweep.
func (lc *jobLifecycle) cancelDelegate(j *Job, i uint64, delegate *Job) {
	if terminate := j.terminate || j.stopping.Contains(i); !delegate.isStopRepeated(nil, terminate) {
		// The whole of a job that exists is never refused.
		_, _ = lc.cancel(&journalv1.Cancel{Job: delegate.ID, Reason: j.stopReasonOf(i), Terminate: terminate, KeepReasons: true})
	}
}

// markTerminated adds one task, or all if index is nil, to cancelReasons.terminated, unless they have ended.
func (lc *jobLifecycle) markTerminated(j *Job, index *uint64) {
	switch {
	case j.multiNode != nil, !j.Array && j.leased == 0:
	case index == nil:
		terminated := j.writableCancelReasons().terminated
		terminated.Union(lc.leases.unstarted(j))
		terminated.Union(j.delegatedTasks())
		for id := range j.leases.all() {
			terminated.Union(lc.leases.byID[id].remaining)
		}
	case !j.taskSucceeded(*index) && !j.taskFailed(*index):
		j.writableCancelReasons().terminated.Add(*index)
	}
}

// cancelTask is cancel for one task. If ownReason is empty, the reason is the job's, or the one that the task has.
func (lc *jobLifecycle) cancelTask(j *Job, i uint64, terminate bool, ownReason string) {
	if _, r := j.recordOf(i); r.phase().terminal() || j.cancelled.Contains(i) || j.depFailed.Contains(i) {
		return
	}
	keepReason := func() {
		if ownReason != "" {
			j.writableCancelReasons().own[i] = ownReason
		}
	}
	if j.delegatedTasks().Contains(i) { // see cancelDelegate
		keepReason()
		j.killing.Add(i)
		if terminate {
			j.stopping.Add(i)
		}
		return
	}
	one := sharding.NewSet(sharding.Run{First: i, Count: 1})
	for id := range j.leases.all() {
		l := lc.leases.byID[id]
		if !l.remaining.Contains(i) {
			continue
		}
		if terminate || !l.running.Contains(i) {
			keepReason()
			j.killing.Add(i)
			if terminate {
				j.stopping.Add(i)
			}
			lc.step.emit(RevokeEffect{Worker: l.Worker, Revoke: &volleyv1.Revoke{LeaseId: id, Runs: []uint64{i, 1}, Kill: terminate}})
		}
		return
	}
	keepReason()
	lc.cancelWaiting(j, one)
}

// cancelWaiting cancels tasks that no lease holds.
func (lc *jobLifecycle) cancelWaiting(j *Job, set *sharding.Set) {
	for _, g := range j.groupByCancelReason(set) {
		lc.step.events.waitingTasksFail(j, g.tasks, g.reason)
	}
	lc.cancelTasks(j, set)
}

func (lc *jobLifecycle) cancelTasks(j *Job, set *sharding.Set) {
	if set.Empty() {
		return
	}
	j.ready.Subtract(set)
	j.postponed.remove(set)
	j.killing.Subtract(set)
	j.stopping.Subtract(set)
	j.cancelled.Union(set)
	j.failed += set.Len()
	lc.notifyFailed(j, set)
	if !j.sequential {
		return
	}
	// Usually one run; several where reused results have split the sequence.
	for r := range set.Ranges() {
		if r.End() < j.Size {
			lc.updateTaskReady(j, r.End())
		}
	}
}

// preempt stops one task, or all tasks of a lease, so that they are queued again.
func (lc *jobLifecycle) preempt(op *journalv1.Preempt) (Result, error) {
	l := lc.leases.byID[op.GetLeaseId()]
	if l == nil || op.Index != nil && !l.remaining.Contains(op.GetIndex()) {
		return Result{}, fmt.Errorf("preempt of lease %d: %w", op.GetLeaseId(), ErrNotFound)
	}
	j := lc.jobs.byID[l.Job]
	if l.halt != nil && (l.halt.set == nil || op.Index != nil && l.halt.set.Contains(op.GetIndex())) {
		return Result{Lease: l.ID, Existed: true}, nil
	}
	j = lc.jobs.writable(j.ID)
	h := halt{cause: haltPreempt, status: reasonPreempted}
	if op.GetReason() != "" {
		h.status += ": " + op.GetReason()
	}
	if op.GetHost() {
		h.status = hostReason(lc.workers.byNum[l.Worker].Name())
	}
	if waiting := lc.jobs.byID[op.GetForJob()]; waiting != nil {
		h.status, h.forJob = preemptedForStatus(waiting), waiting.ID
	}
	if op.GetIdle() {
		h.cause = haltIdle
	}
	if op.GetSilent() {
		h = halt{cause: haltSilent, status: reasonSilent}
	}
	if op.Index != nil {
		h.set = sharding.NewSet(sharding.Run{First: op.GetIndex(), Count: 1})
	}
	lc.haltLease(l, h)
	lc.leases.sendHalt(l)
	lc.jobChanged(j)
	return Result{Lease: l.ID}, nil
}

// haltLease halts all tasks of a lease, or those in h.set. leaseTable.sendHalt notifies the worker.
func (lc *jobLifecycle) haltLease(l *Lease, h halt) {
	if len(l.Numbers) > 0 {
		lc.haltMultiNode(l, h)
		return
	}
	if l.halt != nil && l.halt.set == nil {
		return // all of it is stopped already
	}
	if l.halt != nil && h.set != nil {
		h.set.Union(l.halt.set)
	}
	h.at = lc.step.now
	h.keepEarlier(l.halt)
	l.halt = &h
	l.returnRequested.Union(l.Unstarted(l.remaining.Len()))
	if h.set != nil {
		l.returnRequested.Intersect(h.set)
	}
	lc.leases.updateBacklog(l)
}

// haltMultiNode is haltLease for a lease of a multi-node job. It ends the whole attempt.
func (lc *jobLifecycle) haltMultiNode(l *Lease, h halt) {
	j := lc.jobs.writable(l.Job)
	e := multiNodeEnd{status: h.status, forJob: h.forJob, exit: noExit, rank: noRank, lost: h.cause == haltDevice, host: h.cause == haltPreempt, at: lc.step.now}
	e.uncharged = h.cause != haltSilent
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
	lc.jobChanged(j)
}

// releaseMultiNode ends an attempt that has not started in time, or records how much of that time
// has passed.
func (lc *jobLifecycle) releaseMultiNode(op *journalv1.GangRelease) (Result, error) {
	j := lc.jobs.byID[op.GetJob()]
	if j == nil || j.multiNode == nil || j.multiNode.Phase != MultiNodeHeld || j.multiNode.Attempt != op.GetAttempt() {
		return Result{}, fmt.Errorf("release of multi-node job %d, attempt %d: %w: it is not held", op.GetJob(), op.GetAttempt(), ErrConflict)
	}
	j = lc.jobs.writable(j.ID)
	if ms := op.GetPassedMs(); ms > 0 {
		j.multiNode.Passed = max(j.multiNode.Passed, ms)
		return Result{}, nil
	}
	j.multiNode.proposeEnd(multiNodeEnd{status: reasonReleased, detail: op.GetReason(), exit: noExit, rank: noRank, uncharged: true, at: lc.step.now})
	lc.jobChanged(j)
	return Result{}, nil
}

func (lc *jobLifecycle) updateMultiNodeJobsOn(w *Worker) {
	for _, id := range w.leases {
		if l := lc.leases.byID[id]; len(l.Numbers) > 0 {
			lc.jobChanged(lc.jobs.writable(l.Job))
		}
	}
}

// rerun makes tasks of a job that has ended runnable again, with all of their retries.
func (lc *jobLifecycle) rerun(op *journalv1.Rerun) (Result, error) {
	j := lc.jobs.byID[op.GetJob()]
	if j == nil {
		return Result{}, fmt.Errorf("job %d: %w", op.GetJob(), ErrNotFound)
	}
	if j.IsPointJob() {
		return Result{}, errPointJob(j)
	}
	if j.IsFlow() || j.Spec.GetStepOf() != nil {
		return Result{}, fmt.Errorf("%w: job %d, %s, is part of a flow: use `volley rerun FLOW`, with --from STEP or --only STEP to choose", ErrConflict, j.ID, j.Name())
	}
	if !j.terminal {
		return Result{}, fmt.Errorf("%w: job %d has not ended yet: wait for it or terminate it first", ErrConflict, j.ID)
	}
	if j.IsCompanion() {
		return Result{}, fmt.Errorf("%w: job %d is a %s: run that job again", ErrConflict, j.ID, j.Name())
	}
	if op.Task != nil {
		return lc.rerunTask(j, op.GetTask())
	}
	if op.GetFailedOnly() && j.allSucceeded() {
		return Result{}, nil
	}
	if err := lc.checkRestart(j, op.GetFailedOnly()); err != nil {
		return Result{}, err
	}
	return Result{Count: lc.restart(lc.jobs.writable(j.ID), op.GetFailedOnly())}, nil
}

// checkRestart says why a job that has ended cannot run again now.
func (lc *jobLifecycle) checkRestart(j *Job, failedOnly bool) error {
	if failedOnly && j.fatalWarning != nil {
		return fmt.Errorf("%w: no task of job %d has failed: remove the cause of %s or add `warnings: {%[3]s: warn}`, and run its job file again", ErrConflict, j.ID, j.fatalWarning.GetKind())
	}
	if failedOnly && j.failed > 0 && hasTooManyFailedRecords(j, j.taskSucceeded) {
		return fmt.Errorf("%w: job %d has skipped more records than its maxFailures allows: run its job file again, which tries them too", ErrConflict, j.ID)
	}
	if LacksUnits(j) {
		return fmt.Errorf("%w: the source of job %d was not listed to its end: run its script again", ErrConflict, j.ID)
	}
	return cmp.Or(lc.bindings.checkMayRunAgain(j), lc.pools.checkAccepts(j.Spec), lc.quotas.checkJobs(j.User, j.Spec))
}

// restart does a rerun that is allowed, and counts its tasks.
func (lc *jobLifecycle) restart(j *Job, failedOnly bool) (count uint64) {
	before := lc.step.events.beginComparison(j)
	if j.multiNode != nil {
		count = j.Size
		lc.multiNode.rerun(j)
	} else {
		// A map whose records were all skipped has failed without a failed task.
		failedOnly = failedOnly && (j.failed > 0 || j.Growth().hasUnreadRows() || j.companionError != "" && !j.records.allFailed())
		if count = rerunTasks(j, failedOnly); !failedOnly {
			j.records = j.records.forRerun(j.Spec)
		}
	}
	lc.reopen(j)
	lc.step.events.recordDifferences(j, before)
	return count
}

// rerunTask runs one failed task of an ended array again.
func (lc *jobLifecycle) rerunTask(j *Job, i uint64) (Result, error) {
	// A job that runs again forgets what was cancelled, and why.
	if j.multiNode != nil || j.cancel || j.otherReasons != nil || !j.cancelled.Empty() || !j.depFailed.Empty() || tooManyFailures(j) != "" {
		return Result{}, fmt.Errorf("%w: job %d or some of its tasks were ended early, so its failed tasks run again together: use `volley rerun %[2]d`", ErrConflict, j.ID)
	}
	if _, r := j.recordOf(i); r.phase() != phaseFailed {
		return Result{}, fmt.Errorf("%w: task %s has not failed", ErrConflict, j.TaskID(i))
	}
	if err := lc.checkRestart(j, true); err != nil {
		return Result{}, err
	}
	j = lc.jobs.writable(j.ID)
	before := lc.step.events.beginComparison(j)
	renewAttempts(j, i)
	j.failed--
	lc.reopen(j)
	lc.step.events.recordDifferences(j, before)
	return Result{Count: 1}, nil
}

// reopen makes an ended job live, after some of its tasks were made to wait again.
func (lc *jobLifecycle) reopen(j *Job) {
	if !j.IsPointJob() {
		lc.ended = slices.DeleteFunc(lc.ended, func(id uint64) bool { return id == j.ID })
	}
	j.terminal, j.cancel, j.terminate = false, false, false
	j.Stopped, j.otherReasons, j.partsReleased = 0, nil, false
	j.fatalWarning = nil
	setReasonsToWait(lc, j, j.IsHeld(), j.Spec.GetNotBefore() > lc.step.now)
	renewBudget(j)
	setPace(lc, j, nil)
	companions := j.companions
	j.jobLinks = j.withCompanions(nil, "")
	lc.purgeCompanions(companions)
	lc.countLive(j, 1)
	lc.checkJobDependencies(j)
	lc.releaseReady(j)
	lc.jobChanged(j)
}

// rerunTasks makes tasks that have ended wait again, and counts them.
func rerunTasks(j *Job, failedOnly bool) uint64 {
	count := j.cancelled.Len() + j.depFailed.Len()
	// Some of these were cancelled between two attempts. They get all of their retries, too.
	waited := j.cancelled.Clone()
	waited.Union(j.depFailed)
	j.cancelled.Reset()
	j.depFailed.Reset()
	j.killing.Reset()
	j.stopping.Reset()
	j.reclaimed = nil
	for base, c := range j.chunks {
		for k := range c.recs {
			p, i := c.recs[k].phase(), base<<chunkBits+uint64(k)
			again := p == phaseWaiting && waited.Contains(i)
			if !again && (!p.terminal() || failedOnly && p != phaseFailed) {
				continue
			}
			c, k, r := j.writableRecord(i)
			if !again {
				count++
			}
			if p == phaseReused {
				j.skipped--
				*r = record{}
				c.setOutput(k, nil)
				if j.reusesDetails {
					c.dropDetails(k)
				}
				continue
			}
			renewAttempts(j, i)
		}
	}
	if failedOnly {
		j.failed = 0
	} else {
		j.failed, j.succeeded, j.stoppedEarly, j.best = 0, 0, 0, Best{}
	}
	return count
}

// renewAttempts lets a task wait again, with all of its retries.
func renewAttempts(j *Job, i uint64) {
	c, k, r := j.writableRecord(i)
	r.setPhase(phaseWaiting)
	c.dropEarlyStop(k)
	r.setLost(0)
	j.dropRequiredCheckpoint(i)
	if c.uncharged == nil {
		c.uncharged = make(map[uint16]uint16)
	}
	c.uncharged[k] = r.attempt
}

// purge forgets jobs that have ended and that no other job waits for.
func (lc *jobLifecycle) purge(op *journalv1.Purge) error {
	for _, id := range op.GetJobs() {
		if !lc.jobs.purgeable(id) {
			return fmt.Errorf("purge of job %d: %w", id, ErrConflict)
		}
	}
	purged := 0
	var companions, steps []uint64
	var free []uint64 // jobs whose output may not be needed any more
	for _, id := range op.GetJobs() {
		j := lc.jobs.byID[id]
		if j == nil { // named twice
			continue
		}
		parts := append(j.points.ownJobs(), id)
		if op.GetDelete() {
			free = append(append(free, parts...), j.originJobs()...)
		}
		for _, id := range parts {
			lc.step.events.jobPurged(lc.jobs.byID[id])
			lc.jobs.remove(lc.jobs.byID[id])
			lc.limits.forgetJob(id)
			lc.step.emit(ForgetEffect{Job: id})
		}
		companions, steps = append(companions, j.companions...), append(steps, j.flow.stepJobs()...)
		purged++
	}
	lc.dropPurged(purged)
	lc.purgeCompanions(companions)
	if steps = slices.DeleteFunc(steps, func(id uint64) bool { return !lc.jobs.purgeable(id) }); len(steps) > 0 {
		_ = lc.purge(&journalv1.Purge{Jobs: steps, Delete: op.GetDelete()}) // those that a later run has kept stay
	}
	for _, id := range lc.jobs.unneeded(free) {
		lc.step.emit(ForgetEffect{Job: id, Delete: true})
	}
	return nil
}

// dropPurged removes the n purged jobs from ended. Mostly they are its first, so it looks no further
// than it must, and closes the gaps from the front.
func (lc *jobLifecycle) dropPurged(n int) {
	var kept []uint64
	end := 0
	for ; end-len(kept) < n; end++ {
		if id := lc.ended[end]; lc.jobs.byID[id] != nil {
			kept = append(kept, id)
		}
	}
	lc.ended = lc.ended[n:]
	copy(lc.ended, kept)
}

// registerDependencies adds the job to the dependents of each job that it depends on.
func (lc *jobLifecycle) registerDependencies(j *Job) {
	for _, d := range j.depends {
		if d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL && d.GetJob() == 0 {
			j.sequential = true
			continue
		}
		dep := lc.jobs.writable(d.GetJob())
		dep.jobLinks = dep.withDependent(j.ID)
	}
	lc.checkJobDependencies(j)
}

// checkJobDependencies evaluates the whole-job dependencies that are not satisfied yet. One on a
// purged job counts as satisfied, since its outcome is no longer known.
func (lc *jobLifecycle) checkJobDependencies(j *Job) {
	for i, d := range j.depends {
		if d.GetJob() == 0 || d.GetType() == nToN || j.isSatisfied(i) {
			continue
		}
		dep := lc.jobs.byID[d.GetJob()]
		ok, failed := dep == nil, false
		if dep != nil {
			ok, failed = jobDependencyState(dep, d)
		}
		if ok {
			j.satisfy(i)
		}
		if failed {
			lc.failUnstarted(j)
		}
	}
}

// jobDependencyState says whether the job or task that d names has ended as d asks, or
// in another way.
func jobDependencyState(dep *Job, d *journalv1.Depend) (ok, failed bool) {
	if d.GetType() == afterStart {
		return dep.hasStarted(d.Index), false
	}
	ok, failed = dep.terminal && dep.allSucceeded(), dep.terminal && !dep.allSucceeded()
	if d.Index != nil {
		ok, failed = dep.taskSucceeded(d.GetIndex()), dep.taskFailed(d.GetIndex())
	}
	if d.Index != nil && hasFatalFinding(dep, d.GetIndex()) {
		ok = false
		failed = true
	}
	if d.GetAnyOutcome() {
		return ok || failed, false
	}
	if d.GetType() == afterFailure {
		return failed, ok
	}
	return ok, failed
}

// releaseReady makes the tasks ready whose dependencies are satisfied: at submit, when the last
// dependency on a whole job is satisfied, and after a rerun. Tasks that are leased or have ended
// stay as they are.
func (lc *jobLifecycle) releaseReady(j *Job) {
	if j.cancel || j.IsFlow() || j.UnsatisfiedDependencies() > 0 || j.multiNode != nil && j.multiNode.Phase != MultiNodeWaiting {
		return
	}
	if j.IsKeptWaiting() {
		return
	}
	if j.IsDeferred() {
		lc.startCompanion(j, volleyv1.CompanionKind_COMPANION_KIND_RECORDS)
		return
	}
	free := lc.leases.unstarted(j)
	for _, p := range j.postponed {
		free.Subtract(p.Tasks)
	}
	undrawn := TasksWithoutPoint(j)
	free.RemoveRange(undrawn.First, undrawn.Count)
	if !j.hasTaskDeps() {
		lc.step.events.tasksBecomeReady(j, free)
		j.ready.Union(free)
		return
	}
	// Work on sets, never task by task: then the cost depends on the number of records, even for
	// arrays of 10^8 tasks.
	ok, failed := free.Clone(), new(sharding.Set)
	if j.sequential {
		done, bad := j.outcomes()
		next := successors(done)
		next.Add(0)
		ok.Intersect(next)
		failed.Union(successors(bad))
	}
	for _, d := range j.depends {
		dep := lc.jobs.byID[d.GetJob()]
		if d.GetType() != nToN || dep == nil { // a purged one holds nothing back
			continue
		}
		done, bad := outcomesForDependents(dep)
		ok.Intersect(done)
		failed.Union(bad)
	}
	failed.Intersect(free)
	ok.Subtract(failed)
	lc.step.events.tasksBecomeReady(j, ok)
	j.ready.Union(ok)
	lc.dependencyFailed(j, failed)
}

// successors is the set with 1 added to every index.
func successors(set *sharding.Set) *sharding.Set {
	next := new(sharding.Set)
	for r := range set.Ranges() {
		next.AddRange(r.First+1, r.Count)
	}
	return next
}

// taskEnded updates the tasks and jobs that depend on task i.
func (lc *jobLifecycle) taskEnded(j *Job, i uint64) {
	if j.sequential && i+1 < j.Size {
		lc.updateTaskReady(j, i+1)
	}
	for _, id := range j.dependents {
		d := lc.jobs.writable(id)
		if d == nil || d.terminal {
			continue
		}
		for n, dep := range d.depends {
			switch {
			case dep.GetJob() != j.ID:
			case dep.GetType() == nToN:
				lc.updateTaskReady(d, i)
			case dep.Index != nil && dep.GetIndex() == i:
				lc.jobDependencyChanged(d, j, n)
			}
		}
		lc.jobChanged(d)
	}
}

// jobEnded updates the jobs that depend on the whole of j.
func (lc *jobLifecycle) jobEnded(j *Job) {
	for _, id := range j.dependents {
		d := lc.jobs.writable(id)
		if d == nil || d.terminal {
			continue
		}
		for n, dep := range d.depends {
			if dep.GetJob() == j.ID && dep.Index == nil && dep.GetType() != nToN {
				lc.jobDependencyChanged(d, j, n)
			}
		}
		lc.jobChanged(d)
	}
}

// jobDependencyChanged checks the n-th dependency of d again, which is on job j or a task of it.
func (lc *jobLifecycle) jobDependencyChanged(d, j *Job, n int) {
	ok, failed := jobDependencyState(j, d.depends[n])
	switch {
	case d.isSatisfied(n):
	case failed:
		lc.failUnstarted(d)
	case ok:
		d.satisfy(n)
		lc.releaseReady(d)
	}
}

// updateTaskReady makes task i ready if its dependencies are satisfied, or fails it if one has
// failed.
func (lc *jobLifecycle) updateTaskReady(j *Job, i uint64) {
	_, r := j.recordOf(i)
	if r.phase().terminal() || j.cancelled.Contains(i) || j.depFailed.Contains(i) || lc.leases.isLeased(j, i) {
		return
	}
	switch ok, failed := lc.jobs.taskDependencyState(j, i); {
	case failed:
		lc.dependencyFailed(j, sharding.NewSet(sharding.Run{First: i, Count: 1}))
	case j.IsKeptWaiting():
	case ok && !j.cancel && j.UnsatisfiedDependencies() == 0 && !j.postponed.contains(i) && i < TasksWithoutPoint(j).First:
		lc.step.events.taskBecomesReady(j, i)
		j.ready.Add(i)
	}
}

// dependencyFailed fails the given tasks, and in a sequential job all that
// follow one of them without a gap: as ranges, since a chain may be 10^8 long.
// Behind a gap, a task has a predecessor that has started or succeeded.
func (lc *jobLifecycle) dependencyFailed(j *Job, hit *sharding.Set) {
	if hit.Empty() {
		return
	}
	if j.sequential {
		chain := new(sharding.Set)
		for r := range lc.leases.unstarted(j).Ranges() {
			part := sharding.NewSet(r)
			part.Intersect(hit)
			if first, ok := part.Min(); ok {
				chain.AddRange(first, r.End()-first)
			}
		}
		hit.Union(chain)
	}
	lc.markDependencyFailed(j, hit)
}

// failUnstarted fails everything of a job that no lease holds, because a
// dependency of the whole job failed.
func (lc *jobLifecycle) failUnstarted(j *Job) { lc.markDependencyFailed(j, lc.leases.unstarted(j)) }

// markDependencyFailed fails exactly the tasks in hit, and passes that on to dependent jobs.
func (lc *jobLifecycle) markDependencyFailed(j *Job, hit *sharding.Set) {
	if hit.Empty() {
		return
	}
	lc.step.events.waitingTasksFail(j, hit, j.dependencyReason())
	j.ready.Subtract(hit)
	j.postponed.remove(hit)
	j.depFailed.Union(hit)
	j.failed += hit.Len()
	lc.notifyFailed(j, hit)
}

// notifyFailed updates the jobs that depend on tasks in hit, which have all failed. It costs
// nothing for a job without dependents, so cancelling 10^8 tasks stays quick.
func (lc *jobLifecycle) notifyFailed(j *Job, hit *sharding.Set) {
	for _, id := range j.dependents {
		if d := lc.jobs.writable(id); d != nil && !d.terminal {
			lc.dependentFailed(d, j, hit)
		}
	}
}

// dependentFailed is notifyFailed for one dependent d. A single index goes through the cheaper
// updateTaskReady, because unstarted walks all records of d.
func (lc *jobLifecycle) dependentFailed(d, j *Job, hit *sharding.Set) {
	first, _ := hit.Min()
	for n, dep := range d.depends {
		switch {
		case dep.GetJob() != j.ID:
		case dep.GetAnyOutcome(), dep.GetHasNewerType():
			lc.jobDependencyChanged(d, j, n)
		case dep.GetType() == nToN && hit.Len() == 1:
			lc.updateTaskReady(d, first)
		case dep.GetType() == nToN:
			mine := lc.leases.unstarted(d)
			mine.Intersect(hit)
			lc.dependencyFailed(d, mine)
		case dep.Index != nil && hit.Contains(dep.GetIndex()):
			lc.failUnstarted(d)
		}
	}
	lc.jobChanged(d)
}

// restore adds a job of a snapshot. Its chunks and leases follow in frames of their own.
func (lc *jobLifecycle) restore(m *journalv1.SnapshotJob) (*Job, error) {
	if lc.jobs.byID[m.GetId()] != nil {
		return nil, fmt.Errorf("job %d is there twice", m.GetId())
	}
	if b := m.GetBill(); len(b.GetSources()) != len(b.GetSerials()) {
		return nil, fmt.Errorf("the bill of job %d has %d sources and %d serials", m.GetId(), len(b.GetSources()), len(b.GetSerials()))
	}
	if err := restorePointSpec(lc.jobs, m); err != nil {
		return nil, err
	}
	j, err := readJob(m, lc.jobs.epoch)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(lc.multiNode.restore(j, m.GetGang()), restoreFlowRun(j, m.GetFlowRun())); err != nil {
		return nil, fmt.Errorf("job %d: %w", j.ID, err)
	}
	lc.jobs.add(j)
	if j.IsTooEarly() {
		lc.tooEarly.Add(j.ID)
	}
	if !j.terminal {
		lc.countLive(j, 1)
	}
	return j, nil
}

// check is the part of CheckInvariants about the tasks of jobs and what is derived from them.
func (lc *jobLifecycle) check() error {
	ended := map[uint64]bool{}
	for _, id := range lc.ended {
		if j := lc.jobs.byID[id]; j == nil || !j.terminal || ended[id] {
			return fmt.Errorf("job %d is listed as ended and is not, or twice", id)
		}
		ended[id] = true
	}
	live := 0
	for _, j := range lc.jobs.byID {
		if err := lc.checkJob(j); err != nil {
			return fmt.Errorf("job %d: %w", j.ID, err)
		}
		live += b2i(!j.terminal)
		if j.terminal && j.IsPointJob() {
			ended[j.ID] = true
		}
	}
	if live != lc.live || len(ended) != len(lc.jobs.byID)-live {
		return fmt.Errorf("%d of %d jobs are live, counted as %d live and %d ended", live, len(lc.jobs.byID), lc.live, len(ended))
	}
	if err := lc.granted.check(lc.jobs.byID); err != nil {
		return err
	}
	return lc.classes.check(lc.jobs.byID)
}

func (lc *jobLifecycle) checkJob(j *Job) error {
	if j.Size == 0 && j.whyEmpty() == "" || j.Size > maxSize {
		return fmt.Errorf("size %d", j.Size)
	}
	if i, ok := j.ready.Max(); ok && i < j.Size && i >= TasksWithoutPoint(j).First {
		return fmt.Errorf("task %d is ready without a point", i)
	}
	if !subset(j.stopping, j.killing) {
		return fmt.Errorf("stopping is not within killing")
	}
	for i, d := range j.depends {
		dep := lc.jobs.byID[d.GetJob()]
		if dep != nil && (dep.ID >= j.ID || d.Index != nil && d.GetIndex() >= dep.Size || d.GetType() == nToN && dep.Size != j.Size) {
			return fmt.Errorf("dependency %d cannot be", i)
		}
	}
	for _, id := range j.companions {
		if c := lc.jobs.byID[id]; c == nil || c.Spec.GetCompanion().GetJob() != j.ID {
			return fmt.Errorf("job %d is not its companion", id)
		}
	}
	if j.IsCompanion() && lc.jobs.servedBy(j) == nil {
		return fmt.Errorf("it serves no job")
	}
	seen := new(sharding.Set)
	disjoint := func(name string, set *sharding.Set) error {
		if i, ok := set.Max(); ok && i >= j.Size {
			return fmt.Errorf("index %d of %s is not below its size %d", i, name, j.Size)
		}
		both := set.Clone()
		both.Intersect(seen)
		if i, ok := both.Min(); ok {
			return fmt.Errorf("index %d is in %s and in another set", i, name)
		}
		seen.Union(set)
		return nil
	}
	leased, running, slots, sparing := uint64(0), uint64(0), uint64(0), 0
	for id := range j.leases.all() {
		l := lc.leases.byID[id]
		if l == nil || l.Job != j.ID {
			return fmt.Errorf("lists lease %d, which is not its own", id)
		}
		leased += l.remaining.Len()
		running += l.running.Len()
		slots += l.slots
		sparing += b2i(l.waitingForPermits > 0) + b2i(l.loan.holdsJobBack)
		if err := disjoint(fmt.Sprintf("lease %d", id), l.remaining); err != nil {
			return err
		}
	}
	for i := range j.delegatedTasks().All() {
		_, r := j.recordOf(i)
		leased, slots, running = leased+1, slots+1, running+uint64(b2i(r.phase() == phaseRunning))
	}
	for _, n := range []struct {
		name string
		set  *sharding.Set
	}{{"ready", j.ready}, {"cancelled", j.cancelled}, {"depFailed", j.depFailed}, {"delegated", j.delegatedTasks()}} {
		if err := disjoint(n.name, n.set); err != nil {
			return err
		}
	}
	for _, p := range j.postponed {
		if err := disjoint("postponed", p.Tasks); err != nil {
			return err
		}
	}
	if err := cmp.Or(j.checkCheckpoints(), j.records.check(j), checkUpdates(lc, j)); err != nil {
		return err
	}
	var succeeded, failed, skipped uint64
	for base, c := range j.chunks {
		for k := range c.recs {
			i := base<<chunkBits + uint64(k)
			p := c.recs[k].phase()
			if p.terminal() && seen.Contains(i) {
				return fmt.Errorf("index %d has ended and is in a set as well", i)
			}
			switch p {
			case phaseReused:
				skipped++
				succeeded++
			case phaseSucceeded:
				succeeded++
			case phaseFailed:
				failed++
			case phaseRunning:
				if !lc.leases.isLeased(j, i) {
					return fmt.Errorf("index %d runs without a lease", i)
				}
			default:
			}
		}
	}
	failed += j.cancelled.Len() + j.depFailed.Len()
	got := [7]uint64{j.leased, j.running, j.slots, uint64(j.leasesWaitingForPermits), j.succeeded, j.failed, j.skipped}
	if want := [7]uint64{leased, running, slots, uint64(sparing), succeeded, failed, skipped}; got != want {
		return fmt.Errorf("counters (leased, running, slots, sparing, succeeded, failed, skipped) are %v, should be %v", got, want)
	}
	if j.ready.Len()+leased+succeeded+failed > j.Size {
		return fmt.Errorf("more tasks than its size %d", j.Size)
	}
	if j.multiNode != nil {
		if err := lc.multiNode.check(j); err != nil {
			return err
		}
		if j.terminal != j.multiNode.Done() {
			return fmt.Errorf("terminal is %v in phase %d", j.terminal, j.multiNode.Phase)
		}
	} else if j.terminal != (succeeded+failed == j.Size && !j.AwaitsRecords() && lc.jobs.liveCompanion(j) == nil) {
		return fmt.Errorf("terminal is %v with %d of %d ended", j.terminal, succeeded+failed, j.Size)
	}
	if c := j.Spec.GetConcurrency(); c > 0 && j.slots > c && !j.hasChangedConcurrency() {
		return fmt.Errorf("%d slots exceed its concurrency %d", j.slots, c)
	}
	return nil
}
