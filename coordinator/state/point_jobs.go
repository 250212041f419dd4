// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// pointJobs keeps sweeps of multi-node jobs in step with their point jobs. It works at the end of each entry, so
// the other parts treat a sweep as any array, and a point job as any multi-node job.
type pointJobs struct {
	step      *applyContext
	jobs      *jobTable
	lifecycle *jobLifecycle
}

// finishChange passes the change of a point job on to its sweep, or the reverse.
func (pj *pointJobs) finishChange(j *Job) {
	if j.IsPointJob() {
		pj.updateTask(j)
	} else if j.points != nil {
		pj.stopCancelled(j)
		pj.startReady(j)
	}
}

// startReady gives point jobs to the ready tasks of a sweep, as far as its concurrency allows. They then wait
// in line from the same moment as the tasks of an array would.
func (pj *pointJobs) startReady(sweep *Job) {
	tasks, points := sweep.ready.Clone(), sweep.points
	tasks.Subtract(points.live)
	for i := range tasks.All() {
		if most := sweep.Concurrency(); most > 0 && points.live.Len() >= most {
			return
		}
		points.live.Add(i)
		if point := pj.jobs.writable(points.jobs[i]); point != nil {
			sweep.addPointTotals(point, -1) // they come again with its next end
			setUpdates(pj.lifecycle, point, updatesOfPoint(sweep))
			if point.HasChangedTimeout() { // its workers may know an earlier one
				pj.step.emit(TimeoutEffect{Job: point.ID, TimeoutMS: point.TimeoutMS()})
			}
			pj.lifecycle.restart(point, false)
			continue
		}
		points.jobs[i] = pj.jobs.nextID
		pj.submit(sweep, i)
	}
}

// submit makes the point job of a task. Quotas and queues have accepted it with the sweep.
func (pj *pointJobs) submit(sweep *Job, i uint64) {
	lc := pj.lifecycle
	op := &journalv1.Submit{Spec: pointSpec(sweep, i), Size: sharding.Ranks(sweep.Spec.GetMultiNode()), User: sweep.User, ShownReasons: sweep.shownReasons}
	j := newJob(op, pj.jobs.nextID, pj.jobs.epoch, pj.step.now, newJobProgress(sweep.countInterruptions))
	j.Place.requireAccount(sweep.Place.unixAccount, j.Spec)
	setUpdates(lc, j, updatesOfPoint(sweep))
	pj.jobs.nextID++
	pj.jobs.add(j)
	lc.countLive(j, 1)
	before := pj.step.events.beginSubmit(j)
	lc.releaseReady(j)
	lc.jobChanged(j)
	pj.step.events.recordDifferences(j, before)
}

// pointSpec returns the spec of the point job of task i. It shares its parts with that of the sweep.
func pointSpec(sweep *Job, i uint64) *volleyv1.JobSpec {
	spec := &volleyv1.JobSpec{}
	for field, value := range sweep.Spec.ProtoReflect().Range {
		spec.ProtoReflect().Set(field, value)
	}
	spec.SweepPoint = &volleyv1.SweepPoint{Job: sweep.ID, Index: i, Sweep: spec.GetSpace().GetSweep(), DrawnPoint: sweep.addedRecord(i)}
	spec.Space, spec.Concurrency, spec.DependsOn = nil, 0, nil // these and the next are about the sweep as a whole
	spec.MaxFailures, spec.Results, spec.Deferred = nil, nil, nil
	spec.Budget = nil
	spec.Held = false
	spec.NotBefore = 0
	spec.StepOf, spec.NextInScoreGroup = nil, nil
	return spec
}

// stopCancelled cancels or terminates the point jobs of the tasks for which that was asked.
func (pj *pointJobs) stopCancelled(sweep *Job) {
	tasks := sweep.points.live.Clone()
	if !sweep.cancel {
		wanted := sweep.ready.Clone()
		wanted.Union(sweep.points.granted)
		wanted.Subtract(sweep.killing)
		tasks.Subtract(wanted)
	}
	for i := range tasks.All() {
		pj.lifecycle.cancelDelegate(sweep, i, pj.jobs.byID[sweep.points.jobs[i]])
	}
}

// updateTask gives a sweep's task the state of its point job, and the attempts and the result of its shownRank.
func (pj *pointJobs) updateTask(point *Job) {
	sweep, i := pj.jobs.writable(point.Spec.GetSweepPoint().GetJob()), point.Spec.GetSweepPoint().GetIndex()
	if !sweep.points.live.Contains(i) {
		return
	}
	if point.terminal {
		sweep.points.live.Remove(i)
		sweep.addPointTotals(point, 1)
	}
	if sweep.taskFailed(i) { // it was cancelled while it waited
		pj.lifecycle.jobChanged(sweep)
		return
	}
	_, r := sweep.recordOf(i)
	from, to := sweep.taskState(i, &r, pj.lifecycle.leases), taskStateOfPoint(point)
	if to == stateRunnable && point.multiNode.Attempt == 0 {
		return
	}
	countDelegatedTask(sweep, i, from, -1)
	countDelegatedTask(sweep, i, to, 1)
	shown := copyShownRank(sweep, i, point)
	hasRun := from != stateRunnable && uint32(shown.attempt) == point.multiNode.Attempt
	if hasRun && point.leases.Len() == 0 {
		sweep.attempts++
		sweep.taskUS += unpackDuration(shown.duration)
	}
	switch {
	case to == stateRunning:
		shown.setPhase(phaseRunning)
		shown.exit, shown.reason = noExit, 0
	case to == stateSucceeded:
		shown.setPhase(phaseSucceeded)
		sweep.succeeded++
		sweep.updateBest(i, sweep.metricOf(i))
	case to == stateFailed && hasRun:
		shown.setPhase(phaseFailed)
		was := sweep.reasons[shown.reason]
		shown.reason = internFailure(sweep, point.statusReason(), was.detail, sweep.findings.resolve(was.findings))
		sweep.failed++
	case to == stateFailed:
		sweep.writableCancelReasons().own[i] = point.statusReason()
		sweep.cancelled.Add(i)
		sweep.failed++
	}
	pj.step.events.pointTaskChanged(sweep, i, point.multiNode.Attempt, from, to, hasRun)
	if point.terminal {
		sweep.clearTaskMarks(i)
		pj.lifecycle.taskEnded(sweep, i)
	}
	pj.lifecycle.jobChanged(sweep)
}

// taskStateOfPoint is the state that a point job gives its task. That runs once the main rank has started.
func taskStateOfPoint(point *Job) volleyv1.JobState {
	switch _, r := point.recordOf(shownRank(point)); {
	case point.multiNode.Phase == MultiNodeWaiting && point.IsHeld():
		return stateRunnable // see withdrawReady
	case point.multiNode.Phase == MultiNodeWaiting || point.multiNode.Done():
		return multiNodeState(point)
	case r.phase() >= phaseRunning:
		return stateRunning
	default:
		return stateStarting
	}
}

// countDelegatedTask puts task i into the set and the counters of a state that is not final or, with n = -1, takes it out.
func countDelegatedTask(j *Job, i uint64, state volleyv1.JobState, n int) {
	set := j.ready
	switch state {
	case stateRunnable:
	case stateStarting, stateRunning:
		set = j.delegatedTasks()
		j.leased += uint64(n)
		j.slots += uint64(n)
		j.running += uint64(n * b2i(state == stateRunning))
	default:
		return
	}
	if n > 0 {
		set.Add(i)
	} else {
		set.Remove(i)
	}
}

// shownRank is the rank that stands for a point job: the one that has made it fail, or else the first of the main node.
func shownRank(point *Job) uint64 {
	multi := point.multiNode
	if _, _, failed, _ := multi.LastEnd(); multi.Phase == MultiNodeFailed && failed != nil && !point.cancel {
		return *failed
	}
	return uint64(multi.spec.GetMainNode()) * multi.RanksPerNode()
}

// copyShownRank replaces all that a sweep has recorded of task i, and returns its record for writing.
func copyShownRank(sweep *Job, i uint64, point *Job) *record {
	rank := shownRank(point)
	src, last := point.recordOf(rank)
	at, later := uint16(rank&(chunkLen-1)), point.Created-sweep.Created
	c, k, r := sweep.writableRecord(i)
	c.dropDetails(k)
	copyDetails(sweep, i, point, rank)
	for n := range c.history[k] {
		c.history[k][n].setStart(src.history[at][n].start() + later)
	}
	if saved := point.checkpointOf(rank); saved.number > 0 {
		c.setCheckpoint(k, saved)
	}
	c.copyOutput(k, src, at)
	c.setMetric(k, point.metricOf(rank))
	if point.Started > 0 {
		sweep.noteStart(point.Started)
	}
	*r = last
	r.reason = internReasonOfPoint(sweep, point, point.reasons[last.reason])
	r.setStart(last.start() + later)
	return r
}

// restorePointSpec completes the spec of a job in a snapshot if that is a point job.
func restorePointSpec(jobs *jobTable, m *journalv1.SnapshotJob) error {
	at := m.GetSpec().GetSweepPoint()
	if at == nil {
		return nil
	}
	sweep := jobs.byID[at.GetJob()]
	if sweep == nil || sweep.points == nil || at.GetIndex() >= sweep.Size || sweep.points.jobs[at.GetIndex()] != 0 {
		return fmt.Errorf("job %d cannot be the point job of task %d:%d", m.GetId(), at.GetJob(), at.GetIndex())
	}
	m.Spec, sweep.points.jobs[at.GetIndex()] = pointSpec(sweep, at.GetIndex()), m.GetId()
	if m.GetTerminal() {
		return nil
	}
	sweep.points.live.Add(at.GetIndex())
	switch _, r := sweep.recordOf(at.GetIndex()); {
	case r.phase() == phaseRunning:
		countDelegatedTask(sweep, at.GetIndex(), stateRunning, 1)
	case MultiNodePhase(m.GetGang().GetPhase()) != MultiNodeWaiting:
		countDelegatedTask(sweep, at.GetIndex(), stateStarting, 1)
	}
	return nil
}

// check is the part of CheckInvariants that compares point jobs with their tasks.
func (pj *pointJobs) check() error {
	for _, point := range pj.jobs.byID {
		at := point.Spec.GetSweepPoint()
		if at == nil {
			continue
		}
		sweep, i := pj.jobs.byID[at.GetJob()], at.GetIndex()
		if sweep == nil || sweep.points.jobs[i] != point.ID || sweep.points.live.Contains(i) == point.terminal {
			return fmt.Errorf("point job %d: its sweep does not know it, or whether it has ended", point.ID)
		}
		_, r := sweep.recordOf(i)
		if got, want := sweep.taskState(i, &r, pj.lifecycle.leases), taskStateOfPoint(point); got != want && !point.terminal {
			return fmt.Errorf("point job %d: its task is %v, and should be %v", point.ID, got, want)
		}
	}
	return nil
}

// errPointJob refuses to do with a point job what only its sweep may.
func errPointJob(point *Job) error {
	return fmt.Errorf("%w: job %d runs task %s, and is part of that sweep: name the sweep", ErrConflict, point.ID, point.SweepTask())
}
