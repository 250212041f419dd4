// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// FlowEffect says that a flow has changed, so that more of it may be due.
type FlowEffect struct{ Job uint64 }

func (FlowEffect) effect() {}

// flowJobs applies the leader's decisions on flows. As pointJobs does for sweeps, it brings a flow, its tasks and the
// jobs of its steps into agreement at the end of each entry.
type flowJobs struct {
	step      *applyContext
	jobs      *jobTable
	lifecycle *jobLifecycle
}

// finishChange passes the change of a flow on to its steps, or that of a step's job on to its flow.
func (fj *flowJobs) finishChange(j *Job) {
	if !j.IsFlow() {
		fj.followJob(j)
		return
	}
	if timeout := j.Spec.GetFlow().GetTimeoutMs(); timeout > 0 && j.flow.TimesOutAt == 0 && j.UnsatisfiedDependencies() == 0 {
		j.flow.TimesOutAt = fj.step.now + timeout
	}
	tasksChanged := false
	for i := range j.Size {
		fj.passCancelOn(j, i)
		if fj.updateTask(j, i) {
			tasksChanged = true
		}
	}
	if tasksChanged {
		fj.lifecycle.jobChanged(j)
	} else {
		fj.step.emit(FlowEffect{Job: j.ID})
	}
}

// setStep replaces step i of a writable flow.
func (fj *flowJobs) setStep(j *Job, i uint64, s *journalv1.StepRun) {
	fj.jobs.index.countStepJobs(jobsOfStep(j.flow.Steps[i]), -1)
	fj.jobs.index.countStepJobs(jobsOfStep(s), 1)
	j.flow.Steps[i] = s
}

func (fj *flowJobs) endStep(s *journalv1.StepRun, state volleyv1.StepState, reason string) {
	s.State, s.Reason, s.StoppedAt, s.WaitsUntil = state, reason, fj.step.now, 0
}

// followJob records in its step that a job was submitted, has started or has ended.
func (fj *flowJobs) followJob(job *Job) {
	of := job.Spec.GetStepOf()
	whole, i := fj.jobs.byID[of.GetJob()], uint64(of.GetIndex())
	if whole == nil || whole.flow.Number != of.GetRun() && whole.flow.Steps[i].GetJob() != job.ID { // a repair leaves steps running
		return
	}
	s := whole.flow.Steps[i]
	isNew := s.GetJob() == 0 && s.GetState() == stepWaiting
	if !isNew && (s.GetState() != stepRunning || !job.terminal && s.GetStartedAt() == job.Started) {
		return
	}
	whole, s = fj.jobs.writable(whole.ID), proto.CloneOf(s)
	if isNew {
		s.Job, s.Series, s.Earlier, s.PassedOver = job.ID, cmp.Or(of.GetSeries(), job.ID), nil, false
		beginTry(s)
	}
	if s.StartedAt = job.Started; job.terminal {
		fj.endTry(s, whole.Spec.GetFlow().GetSteps()[i], job)
	}
	leaveForNextRun(whole.flow, s)
	fj.setStep(whole, i, s)
	fj.lifecycle.jobChanged(whole)
}

func beginTry(s *journalv1.StepRun) {
	s.State, s.Reason, s.WaitsUntil, s.Tries = stepRunning, "", 0, s.GetTries()+1
}

// endTry ends a step with its job, unless it has time for another try.
func (fj *flowJobs) endTry(s *journalv1.StepRun, written *volleyv1.FlowStep, job *Job) {
	if job.allSucceeded() {
		fj.endStep(s, stepSucceeded, "")
		return
	}
	reason := why.Plain(job.statusReason())
	if failure := MainFailure(job); failure != nil && !job.cancel {
		if reason = why.Short(failure.ExitCode, failure.GetReason(), failure.GetStatusReason()); job.Size > 1 && job.Array {
			reason = fmt.Sprintf("%d of %d tasks: %s", job.failed, job.Size, reason)
		}
	}
	wasStoppedByUser := job.cancel && job.cancelReason != tooManyFailures(job)
	mayTryAgain := !wasStoppedByUser && job.fatalWarning == nil // a try repeats only tasks that have failed
	switch next := fj.step.now + written.GetRetryEveryMs(); {
	case written.GetRetryEveryMs() > 0 && next <= job.Created+written.GetRetryForMs() && mayTryAgain:
		s.State, s.WaitsUntil, s.Reason = stepWaiting, next, fmt.Sprintf("waits for try %d, after %s", s.GetTries()+1, reason)
	case s.GetTries() > 1:
		fj.endStep(s, stepFailed, fmt.Sprintf("%s, in the last of %d tries", reason, s.GetTries()))
	default:
		fj.endStep(s, stepFailed, reason)
	}
}

// MainFailure is how most of a job's tasks that have run have failed or, in a multi-node job, the rank that failed first.
// It is nil if no task has.
func MainFailure(j *Job) *volleyv1.FailureGroup {
	if j.fatalWarning != nil {
		return nil
	}
	if j.multiNode != nil && j.multiNode.Attempt > 0 {
		status, detail, _, exit := j.multiNode.LastEnd()
		return &volleyv1.FailureGroup{StatusReason: status, Reason: detail, ExitCode: exit}
	}
	groups := j.Failures()
	if len(groups) == 0 {
		return nil
	}
	return groups[max(0, slices.IndexFunc(groups, func(g *volleyv1.FailureGroup) bool { return g.ExitCode != nil }))]
}

// passCancelOn stops step i if that was asked of its task, or a dependency of the flow has failed.
func (fj *flowJobs) passCancelOn(j *Job, i uint64) {
	s := j.flow.Steps[i]
	switch {
	case hasStepEnded(s), !j.cancel && !j.killing.Contains(i) && !j.cancelled.Contains(i) && !j.depFailed.Contains(i):
	case s.GetState() == stepRunning:
		fj.lifecycle.cancelDelegate(j, i, fj.jobs.byID[s.GetJob()])
	default:
		s = proto.CloneOf(s)
		fj.endStep(s, stepFailed, why.Plain(cmp.Or(j.taskStatusReason(i, &record{}), j.stopReasonOf(i))))
		fj.setStep(j, i, s)
	}
}

// updateTask gives task i the state of its step, and reports whether that was a change. It runs from the step's submit
// to its end, also between tries. That of a skipped step succeeds. None has attempts.
func (fj *flowJobs) updateTask(j *Job, i uint64) bool {
	s, wasRunning := j.flow.Steps[i], j.flow.running.Contains(i)
	if !hasStepEnded(s) && (s.GetJob() == 0 || wasRunning) || j.UnsatisfiedDependencies() > 0 || j.taskSucceeded(i) || j.taskFailed(i) {
		return false
	}
	path := []volleyv1.JobState{statePending}
	if wasRunning {
		path[0] = stateRunning
		countDelegatedTask(j, i, stateRunning, -1)
	} else if s.GetTries() > 0 && !s.GetKept() {
		path = append(path, stateRunnable, stateStarting, stateRunning)
		j.noteStart(fj.step.now)
		j.attempts++ // the flow stays RUNNING between its steps
	}
	_, _, r := j.writableRecord(i)
	*r = record{exit: noExit, reason: j.internReason(taskReasonOfStep(s), "")}
	switch s.GetState() {
	case stepSucceeded, stepSkipped:
		r.setPhase(phaseSucceeded)
		path, j.succeeded = append(path, stateSucceeded), j.succeeded+1
	case stepFailed:
		r.setPhase(phaseFailed)
		path, j.failed = append(path, stateFailed), j.failed+1
	default:
		r.setPhase(phaseRunning)
		countDelegatedTask(j, i, stateRunning, 1)
	}
	fj.step.events.stepTaskChanged(j, i, path, j.taskStatusReason(i, r))
	if hasStepEnded(s) {
		j.clearTaskMarks(i)
		fj.lifecycle.taskEnded(j, i)
	}
	return true
}

func taskReasonOfStep(s *journalv1.StepRun) string {
	switch {
	case s.GetState() == stepSkipped:
		return "Skipped: " + s.GetReason()
	case s.GetState() == stepFailed, s.GetMark() != nil:
		return s.GetReason()
	case s.GetKept():
		return "Kept from an earlier run"
	}
	return ""
}

// change records an event, or decisions on steps.
func (fj *flowJobs) change(op *journalv1.FlowChange) (Result, error) {
	j := fj.jobs.byID[op.GetJob()]
	if !isInRun(j, op.GetRun()) {
		return Result{}, fmt.Errorf("%w: flow %d has ended or was cancelled", ErrConflict, op.GetJob())
	}
	if op.GetStop() != nil {
		return stopFlow(fj, j, op)
	}
	if err := fj.checkStepChanges(j, op.GetSteps()); err != nil {
		return Result{}, err
	}
	if len(op.GetTellFailures()) > 0 {
		return tellStepFailures(fj, j, op.GetTellFailures()), nil
	}
	isNewEvent := op.GetEvent() != "" && !slices.Contains(j.flow.Events, op.GetEvent())
	if !isNewEvent && len(op.GetSteps()) == 0 {
		return Result{Existed: true}, nil
	}
	if j = fj.jobs.writable(j.ID); isNewEvent {
		j.flow.Events = append(slices.Clip(j.flow.Events), op.GetEvent())
	}
	for _, c := range op.GetSteps() {
		fj.changeStep(j, c)
	}
	fj.lifecycle.jobChanged(j)
	return Result{}, nil
}

// checkStepChanges refuses decisions that have been recorded or overtaken.
func (fj *flowJobs) checkStepChanges(j *Job, changes []*journalv1.StepChange) error {
	var decided sharding.Set
	for _, c := range changes {
		i := uint64(c.GetIndex())
		if i >= j.Size {
			return fmt.Errorf("%w: flow %d has no step %d", ErrInvalid, j.ID, i)
		}
		s, fits := j.flow.Steps[i], isStepWaiting(j, c.GetIndex()) && !decided.Contains(i)
		switch c.GetKind() {
		case journalv1.StepChangeKind_STEP_CHANGE_KIND_WAIT, journalv1.StepChangeKind_STEP_CHANGE_KIND_FAIL:
		case journalv1.StepChangeKind_STEP_CHANGE_KIND_SKIP, journalv1.StepChangeKind_STEP_CHANGE_KIND_PASS_OVER:
			fits = fits && s.GetJob() == 0
		case journalv1.StepChangeKind_STEP_CHANGE_KIND_KEEP:
			fits = fits && s.GetEarlier() != nil
		case journalv1.StepChangeKind_STEP_CHANGE_KIND_RETRY:
			if fits && s.GetJob() != 0 && s.GetWaitsUntil() == c.GetWaitsUntil() && len(changes) == 1 {
				return fj.lifecycle.checkRestart(fj.jobs.byID[s.GetJob()], true)
			}
			fits = false
		case journalv1.StepChangeKind_STEP_CHANGE_KIND_LATE:
			fits = !s.GetLate()
		default:
			fits = false
		}
		if !fits {
			return fmt.Errorf("%w: step %d of flow %d has changed meanwhile", ErrConflict, i, j.ID)
		}
		decided.Add(i)
	}
	return nil
}

func (fj *flowJobs) changeStep(j *Job, c *journalv1.StepChange) {
	s, written := proto.CloneOf(j.flow.Steps[c.GetIndex()]), j.Spec.GetFlow().GetSteps()[c.GetIndex()]
	switch c.GetKind() {
	case journalv1.StepChangeKind_STEP_CHANGE_KIND_WAIT:
		s.Reason, s.WaitsUntil = c.GetReason(), c.GetWaitsUntil()
	case journalv1.StepChangeKind_STEP_CHANGE_KIND_SKIP:
		s.PassedOver = false
		fj.endStep(s, stepSkipped, c.GetReason())
	case journalv1.StepChangeKind_STEP_CHANGE_KIND_PASS_OVER:
		s.Job = s.GetEarlier().GetJob()
		fj.endStep(s, stepSkipped, c.GetReason())
	case journalv1.StepChangeKind_STEP_CHANGE_KIND_FAIL:
		fj.endStep(s, stepFailed, c.GetReason())
	case journalv1.StepChangeKind_STEP_CHANGE_KIND_KEEP:
		s = s.GetEarlier()
	case journalv1.StepChangeKind_STEP_CHANGE_KIND_RETRY:
		beginTry(s)
		fj.lifecycle.restart(fj.jobs.writable(s.GetJob()), true)
	default:
		s.Late = true
		fj.step.raise(&journalv1.Occurrence{Type: "step.late", Job: j.ID, Name: written.GetName(), Text: c.GetReason()}, slices.Concat(j.Spec.GetNotify(), written.GetSpec().GetNotify()))
	}
	if hasStepEnded(s) {
		s.Earlier = nil
	}
	if !hasStepEnded(j.flow.Steps[c.GetIndex()]) {
		leaveForNextRun(j.flow, s)
	}
	fj.setStep(j, uint64(c.GetIndex()), s)
}

// rerun gives a flow that has ended its next run.
func (fj *flowJobs) rerun(op *journalv1.Rerun) (Result, error) {
	j, run := fj.jobs.byID[op.GetJob()], op.GetFlowRun()
	if op.GetRepairs() && isInRun(j, run.GetNumber()-1) {
		return repairLiveFlow(fj, j, op)
	}
	if j == nil || !j.IsFlow() || !j.terminal || run.GetNumber() != j.flow.Number+1 {
		return Result{}, fmt.Errorf("%w: flow %d has not ended yet: wait for it or terminate it first", ErrConflict, op.GetJob())
	}
	if err := cmp.Or(checkFlowBeginning(fj.jobs, j.Spec, j.Size, run), fj.lifecycle.checkRestart(j, false)); err != nil {
		return Result{}, err
	}
	waiting := 0
	for _, s := range run.GetSteps() {
		waiting += b2i(!hasStepEnded(s))
	}
	if waiting == 0 && j.allSucceeded() && !op.GetRepairs() {
		return Result{Existed: true}, nil
	}
	j = fj.jobs.writable(j.ID)
	fj.jobs.index.countStepJobs(j.flow.stepJobs(), -1)
	j.flow = newFlowRun(run)
	j.flow.TimesOutAt = 0
	fj.jobs.index.countStepJobs(j.flow.stepJobs(), 1)
	fj.lifecycle.restart(j, false)
	return Result{Count: uint64(waiting)}, nil
}

// check is the part of CheckInvariants that compares steps with their tasks and jobs.
func (fj *flowJobs) check() error {
	for _, j := range fj.jobs.byID {
		of := j.Spec.GetStepOf()
		if whole := fj.jobs.byID[of.GetJob()]; whole != nil && (!whole.IsFlow() || uint64(of.GetIndex()) >= whole.Size) {
			return fmt.Errorf("job %d is a step that job %d does not have", j.ID, whole.ID)
		}
		if of != nil && !j.terminal && !fj.jobs.index.IsShownByFlow(j.ID) {
			return fmt.Errorf("job %d runs for a flow that does not know it", j.ID)
		}
		for i, s := range j.FlowRun().GetSteps() {
			if !fj.isStepConsistent(j, uint64(i), s) {
				return fmt.Errorf("flow %d: step %d is %v, unlike its task or its job %d", j.ID, i, s.GetState(), s.GetJob())
			}
		}
	}
	return nil
}

func (fj *flowJobs) isStepConsistent(j *Job, i uint64, s *journalv1.StepRun) bool {
	job := fj.jobs.byID[s.GetJob()]
	return !slices.ContainsFunc(jobsOfStep(s), func(id uint64) bool { return fj.jobs.byID[id] == nil }) &&
		(s.GetState() == stepRunning) == (job != nil && !job.terminal) &&
		j.flow.running.Contains(i) == (job != nil && !hasStepEnded(s)) &&
		(hasStepEnded(s) == (j.taskSucceeded(i) || j.taskFailed(i)) || j.UnsatisfiedDependencies() > 0)
}
