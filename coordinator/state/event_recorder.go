// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// eventRecorder collects the events of the entry that is being applied. The other parts call it
// wherever they change the state of tasks; it finds the changes of whole jobs by itself. It keeps
// nothing from one entry to the next, so the events of an entry do not depend on snapshots.
type eventRecorder struct {
	events []Event
	now    int64
	// ending is the last run of attempts that have ended alike. Most results only make it longer.
	ending endingRun
	// comparing is the job whose events come from recordDifferences, and not from the other methods.
	comparing *Job
}

// endingRun says which attempt would continue the events from position first on.
type endingRun struct {
	lease *Lease // nil: none would
	next  uint64
	how   attemptEnding
	first int
}

// attemptEnding is what the events of an attempt's end depend on, beside its lease.
type attemptEnding struct {
	reason, exit uint16
	phase        phase
	// reported: the start had been recorded before. ran: the process was started.
	reported, ran bool
}

// maxIdleEvents bounds the buffer that is kept after an entry with very many events.
const maxIdleEvents = 1 << 14

// beginEntry forgets the events of the previous entry.
func (er *eventRecorder) beginEntry(now int64) {
	if cap(er.events) > maxIdleEvents {
		er.events = nil
	}
	er.events, er.now, er.ending.lease = er.events[:0], now, nil
}

// isSingle reports whether the job and its only task share their events.
func isSingle(j *Job) bool { return j.Size == 1 && !j.Array && j.multiNode == nil }

// appendEvent appends an event, and returns it for the rest of its fields.
func (er *eventRecorder) appendEvent(j *Job, tasks sharding.Run, from, to volleyv1.JobState, attempt uint32) *Event {
	if isSingle(j) {
		tasks = sharding.Run{}
	}
	er.ending.lease = nil
	if j.IsCompanion() {
		return new(Event) // users see only the job that it serves
	}
	if j.IsDeferred() && tasks.Count > 0 {
		return new(Event) // its tasks begin with its completion
	}
	er.events = append(er.events, Event{
		Job: j.ID, Tasks: tasks, Time: er.now, from: uint8(from), to: uint8(to),
		Attempt: uint16(min(attempt, math.MaxUint16)), exit: noExit, Cancelled: j.cancel, Terminated: j.terminate,
	})
	return &er.events[len(er.events)-1]
}

// unstartedState is the state of the tasks of a lease that were not reported as started.
func unstartedState(j *Job, l *Lease) volleyv1.JobState {
	if l.queued && j.Size == 1 { // see Job.Queued
		return stateRunnable
	}
	return stateStarting
}

// tasksGranted records that ready tasks were added to a lease, or that a queued lease has got its slot.
func (er *eventRecorder) tasksGranted(j *Job, l *Lease, tasks *sharding.Set) {
	if unstartedState(j, l) == stateRunnable {
		return
	}
	for run := range tasks.Ranges() {
		er.appendEvent(j, run, stateRunnable, stateStarting, l.Attempt).Worker = l.Worker
	}
}

// taskStarted records that the process of a task runs.
func (er *eventRecorder) taskStarted(j *Job, l *Lease, i uint64) {
	if n := len(er.events); n > 0 {
		if e := &er.events[n-1]; e.Job == j.ID && e.To() == stateRunning && e.Worker == l.Worker && uint32(e.Attempt) == l.Attempt && e.Tasks.Count > 0 && e.Tasks.End() == i {
			e.Tasks.Count++
			return
		}
	}
	one := sharding.Run{First: i, Count: 1}
	if unstartedState(j, l) == stateRunnable {
		er.appendEvent(j, one, stateRunnable, stateStarting, l.Attempt).Worker = l.Worker
	}
	er.appendEvent(j, one, stateStarting, stateRunning, l.Attempt).Worker = l.Worker
}

// attemptEnded records the end of an attempt, whose record r has its new phase. It is called for
// every result.
func (er *eventRecorder) attemptEnded(j *Job, l *Lease, i uint64, r *record, e *attemptEnd) {
	how := attemptEnding{reason: r.reason, exit: r.exit, phase: r.phase(), reported: e.startRecorded, ran: e.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED}
	if run := &er.ending; run.lease == l && run.next == i && run.how == how {
		er.extendEndingRun(1)
		return
	}
	er.beginEndingRun(j, l, i, how)
}

// extendEndingRun records that so many more tasks, which follow that of the last attemptEnded, have ended as it has.
func (er *eventRecorder) extendEndingRun(tasks uint64) {
	er.ending.next += tasks
	for n := er.ending.first; n < len(er.events); n++ {
		er.events[n].Tasks.Count += tasks
	}
}

// beginEndingRun records the end of an attempt with the steps before it that were never reported: a
// short task ends before its worker has told of its start.
func (er *eventRecorder) beginEndingRun(j *Job, l *Lease, i uint64, how attemptEnding) {
	first, one, from := len(er.events), sharding.Run{First: i, Count: 1}, stateRunning
	if !how.reported {
		if unstartedState(j, l) == stateRunnable {
			er.appendEvent(j, one, stateRunnable, stateStarting, l.Attempt).Worker = l.Worker
		}
		if how.ran {
			er.appendEvent(j, one, stateStarting, stateRunning, l.Attempt).Worker = l.Worker
		} else {
			from = stateStarting
		}
	}
	to, reason := stateRunnable, j.reasons[how.reason].status
	switch how.phase {
	case phaseSucceeded:
		to = stateSucceeded
	case phaseFailed:
		if to = stateFailed; isSingle(j) && j.cancel {
			reason = j.cancelReason // as in Job.statusReason
		}
	default:
	}
	end := er.appendEvent(j, one, from, to, l.Attempt)
	end.Worker, end.exit, end.Reason = l.Worker, how.exit, reason
	er.ending = endingRun{lease: l, next: i + 1, how: how, first: first}
}

// tasksReturned records that tasks have left a lease without having started.
func (er *eventRecorder) tasksReturned(j *Job, l *Lease, tasks *sharding.Set, to volleyv1.JobState) {
	from := unstartedState(j, l)
	if from == to {
		return
	}
	groups := []taskGroup{{tasks: tasks}}
	if to == stateFailed {
		groups = j.groupByCancelReason(tasks)
	}
	for _, g := range groups {
		for run := range g.tasks.Ranges() {
			e := er.appendEvent(j, run, from, to, max(l.Attempt, 1)-1)
			e.Worker, e.Reason = l.Worker, g.reason
		}
	}
}

// tasksBecomeReady records that tasks which no lease holds may be granted. Call it before they are added
// to Job.ready.
func (er *eventRecorder) tasksBecomeReady(j *Job, tasks *sharding.Set) {
	if er.comparing == j {
		return
	}
	if !j.ready.Empty() {
		tasks = tasks.Clone()
		tasks.Subtract(j.ready)
	}
	er.appendEventsOfSet(j, tasks, statePending, taskGroup{state: stateRunnable})
}

// taskBecomesReady is tasksBecomeReady for one task.
func (er *eventRecorder) taskBecomesReady(j *Job, i uint64) {
	if er.comparing != j && !j.ready.Contains(i) {
		er.appendEvent(j, sharding.Run{First: i, Count: 1}, statePending, stateRunnable, uint32(j.attemptOf(i)))
	}
}

// readyTasksBecomePending records that tasks may not be granted any more.
func (er *eventRecorder) readyTasksBecomePending(j *Job, tasks *sharding.Set) {
	if er.comparing != j {
		er.appendEventsOfSet(j, tasks, stateRunnable, taskGroup{state: statePending})
	}
}

// waitingTasksFail records that tasks which no lease holds fail. Call it before they are removed from
// Job.ready.
func (er *eventRecorder) waitingTasksFail(j *Job, tasks *sharding.Set, reason string) {
	if er.comparing == j {
		return
	}
	ready, pending := tasks.Clone(), tasks.Clone()
	ready.Intersect(j.ready)
	pending.Subtract(ready)
	er.appendEventsOfSet(j, ready, stateRunnable, taskGroup{state: stateFailed, reason: reason})
	er.appendEventsOfSet(j, pending, statePending, taskGroup{state: stateFailed, reason: reason})
}

// appendEventsOfSet records that tasks have joined a group, with an event for each run whose last attempts agree.
func (er *eventRecorder) appendEventsOfSet(j *Job, tasks *sharding.Set, from volleyv1.JobState, to taskGroup) {
	for run, r := range alikeRuns(&j.taskRecords, tasks, to.hasRun) {
		e := er.appendEvent(j, run, from, to.state, uint32(r.attempt))
		if e.Reason = to.reason; to.hasRun {
			e.Reason = j.reasons[r.reason].status
		}
	}
}

// taskStatesBefore is what recordDifferences needs.
type taskStatesBefore struct {
	groups []taskGroup // nil: the job is new
	outer  *Job        // the previous eventRecorder.comparing
}

// beginSubmit is beginComparison for a new job.
func (er *eventRecorder) beginSubmit(j *Job) taskStatesBefore {
	before := taskStatesBefore{outer: er.comparing}
	er.comparing = j
	return before
}

// beginComparison begins a rare change of many tasks of a job without leases, whose steps are of no
// interest. Its cost grows with the number of records.
func (er *eventRecorder) beginComparison(j *Job) taskStatesBefore {
	before := er.beginSubmit(j)
	before.groups = taskGroups(j)
	return before
}

// recordDifferences records what has changed since beginComparison.
func (er *eventRecorder) recordDifferences(j *Job, before taskStatesBefore) {
	er.comparing = before.outer
	if before.groups == nil {
		j.eventState = uint8(stateSubmitted)
	}
	if !j.terminal && (j.multiNode == nil || !j.multiNode.Done()) {
		er.recordJobState(j) // a job begins before its tasks, and ends after them
	}
	all := sharding.Run{Count: j.Size}
	switch {
	case before.groups != nil:
	case len(j.chunks) == 0 && j.ready.Len() == j.Size: // most submits
		er.appendEvent(j, all, stateSubmitted, stateRunnable, 0)
		return
	case len(j.chunks) == 0 && j.ready.Empty() && j.failed == 0:
		er.appendEvent(j, all, stateSubmitted, statePending, 0)
		return
	default:
		before.groups = []taskGroup{{state: stateSubmitted, tasks: sharding.NewSet(all)}}
	}
	for _, to := range taskGroups(j) {
		for _, from := range before.groups {
			if from.state != to.state {
				moved := to.tasks.Clone()
				moved.Intersect(from.tasks)
				er.appendEventsOfSet(j, moved, from.state, to)
			}
		}
	}
}

// multiNodeGranted records the ranks of a new attempt, after its leases were opened.
func (er *eventRecorder) multiNodeGranted(j *Job, leases *leaseTable) {
	spare := sharding.NewSet(sharding.Run{Count: j.Size})
	for id := range j.leases.all() {
		l := leases.byID[id]
		er.tasksGranted(j, l, l.remaining)
		spare.Subtract(l.remaining)
	}
	er.appendEventsOfSet(j, spare, stateRunnable, taskGroup{state: statePending})
}

// pointTaskChanged records that a task has followed its point job into another state, if it has. hasRun: its
// record is that of the given attempt.
func (er *eventRecorder) pointTaskChanged(sweep *Job, i uint64, attempt uint32, from, to volleyv1.JobState, hasRun bool) {
	_, r := sweep.recordOf(i)
	one := sharding.Run{First: i, Count: 1}
	if from == stateStarting && (hasRun || to == stateSucceeded) {
		er.appendEvent(sweep, one, from, stateRunning, attempt).Worker = r.worker
		from = stateRunning
	}
	if from == to {
		return
	}
	e := er.appendEvent(sweep, one, from, to, attempt)
	e.Reason = sweep.taskStatusReason(i, &r)
	if hasRun {
		e.Worker, e.exit, e.Reason = r.worker, r.exit, sweep.reasons[r.reason].status
	}
}

// stepTaskChanged records that the task of a step has gone from the first of some states through the others.
func (er *eventRecorder) stepTaskChanged(j *Job, i uint64, states []volleyv1.JobState, reason string) {
	for n, to := range states[1:] {
		if e := er.appendEvent(j, sharding.Run{First: i, Count: 1}, states[n], to, 0); to >= stateSucceeded {
			e.Reason = reason
		}
	}
}

// recordJobState records the state of an array or a multi-node job if it has changed. It is called when a
// job ends, so that this comes before what follows from it, and at the end of every entry.
func (er *eventRecorder) recordJobState(j *Job) {
	if isSingle(j) || er.comparing == j {
		return
	}
	from, to := volleyv1.JobState(j.eventState), j.State()
	if from == to {
		return
	}
	j.eventState = uint8(to)
	if (from == stateRunnable || from == stateStarting) && to != stateStarting && er.hasStartedTask(j) {
		if from == stateRunnable {
			er.appendJobEvent(j, from, stateStarting)
			from = stateStarting
		}
		if to != stateRunning {
			er.appendJobEvent(j, from, stateRunning)
			from = stateRunning
		}
	}
	er.appendJobEvent(j, from, to)
}

func (er *eventRecorder) hasStartedTask(j *Job) bool {
	// One entry may cancel thousands of waiting jobs, which must not search its events each.
	return len(j.chunks) > 0 && slices.ContainsFunc(er.events, func(e Event) bool { return e.Job == j.ID && e.To() == stateRunning })
}

func (er *eventRecorder) appendJobEvent(j *Job, from, to volleyv1.JobState) {
	e := er.appendEvent(j, sharding.Run{}, from, to, 0)
	e.extra = &eventExtra{counts: j.Counts()}
	if j.multiNode != nil {
		e.Attempt = uint16(min(j.multiNode.Attempt, math.MaxUint16))
	}
	if to == stateSucceeded || to == stateFailed {
		e.Reason = j.statusReason()
	}
}

// jobPurged leaves the note that a job is gone.
func (er *eventRecorder) jobPurged(j *Job) {
	note := &struct { // one allocation
		eventExtra
		summary JobSummary
	}{summary: SummaryOf(j)}
	note.purged = &note.summary
	er.appendEvent(j, sharding.Run{}, 0, 0, 0).extra = &note.eventExtra
}
