// SPDX-License-Identifier: Apache-2.0

package causes

import (
	"cmp"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Finder finds causes for one caller. Its methods return nil for what has not failed, was stopped on request, or is hidden.
type Finder struct {
	State   *state.State
	Caller  request.Caller
	Secrets *secret.Keeper // may be nil
	// WalksAllTasks is for a response about one job. A list goes by the first failures of each.
	WalksAllTasks bool
}

func (f Finder) mayRead(j *state.Job) bool { return f.Caller.AccessTo(f.State, j) != request.SeeJob }

// OfJob returns the cause of a job or a flow.
func (f Finder) OfJob(j *state.Job) *volleyv1.Cause {
	if j.State() != volleyv1.JobState_JOB_STATE_FAILED || state.WasStoppedOnRequest(j) || !f.mayRead(j) {
		return nil
	}
	if j.IsFlow() && !j.FailedByDependency(nil) {
		return f.ofFlow(j)
	}
	job := j.Proto()
	if j.FatalWarning() != nil {
		return f.newCause(j, &volleyv1.FailureGroup{StatusReason: job.GetStatusReason()})
	}
	if job.GetCompanionError() != "" {
		return f.newCause(j, &volleyv1.FailureGroup{StatusReason: job.GetCompanionError()})
	}
	kinds := failure.OwnKinds(job, f.failuresOf(j))
	if len(kinds) == 0 {
		kinds = append(kinds, cmp.Or(f.firstSkipped(j), &volleyv1.FailureGroup{StatusReason: job.GetStatusReason()}))
	}
	c := f.newCause(j, kinds[0])
	c.HasOtherErrors = len(kinds) > 1
	addCounts(c, job)
	return c
}

// failuresOf returns for a multi-node job only the rank that has failed first.
func (f Finder) failuresOf(j *state.Job) []*volleyv1.FailureGroup {
	switch multi := j.MultiNode(); {
	case multi != nil:
		status, detail, rank, exit := multi.LastEnd()
		if rank == nil {
			return nil
		}
		return []*volleyv1.FailureGroup{{StatusReason: status, Reason: detail, ExitCode: exit, Examples: []uint64{*rank}}}
	case f.WalksAllTasks:
		return j.Failures()
	}
	return state.FirstFailures(j)
}

// firstSkipped returns a task that has skipped a record, or nil. Such records can fail a job whose tasks succeed.
func (f Finder) firstSkipped(j *state.Job) *volleyv1.FailureGroup {
	const mostTasks = 32
	seen := 0
	for index := range j.WithFailedRecords() {
		if found := state.StoredFindings(j, index); finding.RecordsSkipped.IsIn(found) || finding.RecordsFailed.IsIn(found) {
			return endOf(f.State.Task(j, index))
		}
		seen++
		if seen == mostTasks {
			break
		}
	}
	return nil
}

// OfTask returns the cause of a task. The tasks of a flow are its steps.
func (f Finder) OfTask(j *state.Job, index uint64) *volleyv1.Cause {
	if j.IsFlow() {
		return f.OfStep(j, int(index))
	}
	if j.TaskState(f.State, index) != volleyv1.JobState_JOB_STATE_FAILED || !f.mayRead(j) {
		return nil
	}
	task := f.State.Task(j, index)
	if task.GetTerminated() || (j.Proto().GetCancelled() && failure.IsSecondary(j.Proto(), task.GetStatusReason())) {
		return nil
	}
	return f.newCause(j, endOf(task))
}

// endOf returns how a task has ended. That is not its last attempt if it was cancelled before the next one.
func endOf(task *volleyv1.Child) *volleyv1.FailureGroup {
	end := &volleyv1.FailureGroup{StatusReason: task.GetStatusReason(), Examples: []uint64{task.GetIndex()}}
	if n := len(task.GetAttempts()); n > 0 && task.GetAttempts()[n-1].GetStatusReason() == task.GetStatusReason() {
		end.Reason = task.GetAttempts()[n-1].GetReason()
		end.ExitCode = task.GetAttempts()[n-1].ExitCode
	}
	return end
}

// OfStep returns the cause of step i of a flow, also if the flow tolerates its failure.
func (f Finder) OfStep(whole *state.Job, i int) *volleyv1.Cause {
	step := whole.FlowRun().GetSteps()[i]
	if step.GetState() != flow.Failed || !f.mayRead(whole) {
		return nil
	}
	var c *volleyv1.Cause
	switch job := f.State.Job(step.GetJob()); {
	case job != nil:
		c = f.OfJob(job)
	case !state.WasStoppedOnRequest(whole):
		c = &volleyv1.Cause{Error: secret.NewMask(f.Secrets, whole.Spec).Replace(cmp.Or(step.GetReason(), "no reason was recorded"))}
	}
	if c == nil {
		return nil
	}
	addStep(c, whole, i)
	if step.GetTries() > 1 {
		c.Attempts = step.GetTries()
	}
	return c
}

// ofFlow returns the cause of the first step that has failed the flow and has one.
func (f Finder) ofFlow(whole *state.Job) (c *volleyv1.Cause) {
	run := flow.Run{State: whole.FlowRun()}
	for i, step := range run.State.GetSteps() {
		switch {
		case step.GetState() != flow.Failed, run.IsTolerated(i):
		case c == nil:
			c = f.OfStep(whole, i)
		default:
			c.OtherSteps = append(c.OtherSteps, whole.Spec.GetFlow().GetSteps()[i].GetName())
		}
	}
	return c
}

// newCause returns the cause that the end of a task, or of the job as a whole, gives. It changes end.
func (f Finder) newCause(j *state.Job, end *volleyv1.FailureGroup) *volleyv1.Cause {
	// Before the reason is taken apart, which could divide a secret.
	mask := secret.NewMask(f.Secrets, j.Spec)
	end.Reason = mask.Replace(end.GetReason())
	if end.GetStatusReason() != why.Exited {
		end.StatusReason = mask.Replace(end.GetStatusReason())
	}
	c := &volleyv1.Cause{JobId: j.IDString(), JobName: j.Name()}
	failure.SetError(c, end)
	if len(end.GetExamples()) > 0 {
		position := j.PositionOf(end.GetExamples()[0])
		if _, attempt, _ := j.AttemptNode(position, 0); attempt > 1 {
			c.Attempts = attempt
		}
		if end.ExitCode != nil { // otherwise it may never have run
			c.ExampleTask = nameTask(j, position)
		}
	}
	addFiring(c, j)
	if whole := f.State.Job(j.Spec.GetStepOf().GetJob()); whole != nil {
		addStep(c, whole, int(j.Spec.GetStepOf().GetIndex()))
	}
	return c
}

func nameTask(j *state.Job, position uint64) string {
	if j.Array || j.MultiNode() != nil {
		return j.TaskID(position)
	}
	return j.IDString()
}

// addCounts counts records if the error is that of a record, and else tasks.
func addCounts(c *volleyv1.Cause, job *volleyv1.Job) {
	isOfRecords := c.GetExampleRecord() != "" || job.GetCounts().GetFailed() == 0
	hasOwnTasks := !job.GetMultiNode() && !job.GetFlow() && !job.GetDeferred()
	switch {
	case isOfRecords && job.GetRecords().GetFailed() > 0:
		c.Unit = "record"
		c.Failed = job.GetRecords().GetFailed()
		c.Total = job.GetRecords().GetTotal()
	case hasOwnTasks && job.GetSize() > 1:
		c.Unit = "task"
		c.Failed = job.GetCounts().GetFailed()
		c.Total = job.GetSize()
	}
}

func addStep(c *volleyv1.Cause, whole *state.Job, i int) {
	c.FlowId = whole.IDString()
	if steps := whole.Spec.GetFlow().GetSteps(); i < len(steps) {
		c.Step = steps[i].GetName()
	}
	addFiring(c, whole)
}

func addFiring(c *volleyv1.Cause, j *state.Job) {
	c.Schedule = j.Spec.GetFiring().GetSchedule()
	c.Day = j.Spec.GetFiring().GetDay()
}
