// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/volley-batch/volley/internal/job/bill"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// EntryOfBudgetStop returns the entry with which a budget stops its job; nil: there is nothing to stop. That is the
// cancel itself, unless the job is a flow with Flow.cleanup_at_budget. deniedJob has asked for the permit, and may be 0.
func EntryOfBudgetStop(st *State, cancel *journalv1.Cancel, deniedJob uint64) *journalv1.Entry {
	flow := st.Job(cancel.GetJob())
	if flow == nil || !flow.Spec.GetFlow().GetCleanupAtBudget() {
		return &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: cancel}}
	}
	stop := &journalv1.FlowStop{Reason: cancel.GetReason(), Terminate: cancel.GetTerminate()}
	stepJob := findStepJob(&st.jobs, flow, deniedJob)
	switch {
	case flow.Live():
		return &journalv1.Entry{Op: &journalv1.Entry_FlowChange{FlowChange: &journalv1.FlowChange{Job: flow.ID, Run: flow.flow.Number, Stop: stop, DeniedJob: stepJob}}}
	case stepJob != 0: // a user has cancelled the flow, and that stays its reason
		return &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: CancelOfStep(stop, stepJob)}}
	}
	return nil
}

// CancelOfStep passes the stop of a flow on to the job of a step.
func CancelOfStep(stop *journalv1.FlowStop, job uint64) *journalv1.Cancel {
	return &journalv1.Cancel{Job: job, Reason: stop.GetReason(), Terminate: stop.GetTerminate(), KeepReasons: true}
}

// findStepJob returns the job of the flow's step that a job is, or of which it runs a point; 0: there is none.
func findStepJob(jobs *jobTable, flow *Job, job uint64) uint64 {
	for j := jobs.byID[job]; j != nil; j = wholeOf(jobs, j) {
		if j.Spec.GetStepOf().GetJob() == flow.ID {
			return j.ID
		}
	}
	return 0
}

// stopFlow applies FlowChange.stop. The leader then cancels the other steps that are not to go on.
func stopFlow(fj *flowJobs, flow *Job, op *journalv1.FlowChange) (Result, error) {
	denied := op.GetDeniedJob()
	if op.GetStop().GetReason() == "" || findStepJob(fj.jobs, flow, denied) != denied {
		return Result{}, fmt.Errorf("%w: the stop of flow %d has no reason, or job %d is none of its steps", ErrInvalid, flow.ID, denied)
	}
	if flow.flow.Stop == nil {
		flow = fj.jobs.writable(flow.ID)
		flow.flow.Stop = op.GetStop()
		fj.lifecycle.jobChanged(flow)
	}
	if denied == 0 {
		return Result{}, nil
	}
	return fj.lifecycle.cancel(CancelOfStep(op.GetStop(), denied))
}

// leaveForNextRun sees to it that a step which has ended without success after its flow's stop is neither tolerated
// nor kept. s is about to be stored.
func leaveForNextRun(run *flowRun, s *journalv1.StepRun) {
	if run.Stop == nil || s.GetKept() {
		return
	}
	isSkipped := s.GetState() == stepSkipped && !s.GetPassedOver()
	if isSkipped || s.GetState() == stepFailed {
		s.Outdated = true
		s.MadeUpBy = nil
	}
}

// StepsNotRun counts the steps of a flow that its budget has kept from starting, by the state that they have for that.
func StepsNotRun(j *Job) (failed, skipped uint64) {
	for _, s := range j.FlowRun().GetSteps() {
		switch {
		case s.GetJob() != 0, !bill.IsStopReason(s.GetReason()):
		case s.GetState() == stepFailed:
			failed++
		case s.GetState() == stepSkipped:
			skipped++
		}
	}
	return failed, skipped
}
