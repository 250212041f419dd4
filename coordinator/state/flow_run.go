// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	stepWaiting   = volleyv1.StepState_STEP_STATE_WAITING
	stepRunning   = volleyv1.StepState_STEP_STATE_RUNNING
	stepSucceeded = volleyv1.StepState_STEP_STATE_SUCCEEDED
	stepFailed    = volleyv1.StepState_STEP_STATE_FAILED
	stepSkipped   = volleyv1.StepState_STEP_STATE_SKIPPED
)

// flowRun connects the tasks of a flow with its steps. It is nil in other jobs.
type flowRun struct {
	// Its steps and lists of events are replaced, never written to.
	*journalv1.FlowRun
	// running has the tasks whose step has been submitted and has not ended. They count as leased, with a slot each.
	running *sharding.Set
}

// newFlowRun copies m, which may be nil.
func newFlowRun(m *journalv1.FlowRun) *flowRun {
	if m == nil {
		return nil
	}
	return (&flowRun{FlowRun: m, running: noTasks}).clone()
}

func (r *flowRun) clone() *flowRun {
	if r == nil {
		return nil
	}
	return &flowRun{FlowRun: r.snapshot(), running: r.running.Clone()}
}

func (r *flowRun) snapshot() *journalv1.FlowRun {
	if r == nil {
		return nil
	}
	return &journalv1.FlowRun{Number: r.Number, TimesOutAt: r.TimesOutAt, Steps: slices.Clone(r.Steps), Events: r.Events, EarlierEvents: r.EarlierEvents, KeepDone: r.KeepDone, Stop: r.Stop}
}

// stepJobs lists the jobs that the flow shows or may come to show.
func (r *flowRun) stepJobs() (jobs []uint64) {
	if r == nil {
		return nil
	}
	for _, s := range r.Steps {
		jobs = append(jobs, jobsOfStep(s)...)
	}
	return jobs
}

func jobsOfStep(s *journalv1.StepRun) []uint64 {
	return slices.DeleteFunc([]uint64{s.GetJob(), s.GetEarlier().GetJob()}, func(id uint64) bool { return id == 0 })
}

func hasStepEnded(s *journalv1.StepRun) bool { return s.GetState() >= stepSucceeded }

// firstFailure returns a step of a flow that has failed and that no other has made up for; -1: there is none.
func firstFailure(j *Job) int {
	if j.failed == 0 {
		return -1
	}
	makesUp := func(n uint32) bool { return j.flow.Steps[n].GetState() == stepSucceeded }
	for i, s := range j.flow.Steps {
		if j.taskFailed(uint64(i)) && !slices.ContainsFunc(s.GetMadeUpBy(), makesUp) {
			return i
		}
	}
	return -1
}

// flowReason is the status reason of a flow that has ended by itself.
func flowReason(j *Job) string {
	if j.flow.Stop != nil {
		return j.flow.Stop.GetReason()
	}
	if i := firstFailure(j); i >= 0 {
		return "Step " + j.Spec.GetFlow().GetSteps()[i].GetName() + " failed"
	}
	return ""
}

// checkFlowRun refuses a run that does not fit the spec and size of its job. A job that is no flow has none.
func checkFlowRun(spec *volleyv1.JobSpec, size uint64, run *journalv1.FlowRun) error {
	if spec.GetFlow() == nil && run == nil {
		return nil
	}
	isMalformed := func(s *journalv1.StepRun) bool {
		return s.GetState() < stepWaiting || s.GetState() > stepSkipped || slices.ContainsFunc(s.GetMadeUpBy(), func(n uint32) bool { return uint64(n) >= size })
	}
	switch {
	case size == 0 || uint64(len(spec.GetFlow().GetSteps())) != size || uint64(len(run.GetSteps())) != size:
		return fmt.Errorf("%w: a flow has one task for each step", ErrInvalid)
	case spec.GetSpace() != nil, spec.GetMultiNode() != nil, spec.GetDeferred() != nil, spec.GetStepOf() != nil, spec.GetResults() != nil, spec.GetConcurrency() != 0, spec.GetMaxFailures() != nil:
		return fmt.Errorf("%w: a flow has settings that only its steps can have", ErrInvalid)
	case slices.ContainsFunc(run.GetSteps(), func(s *journalv1.StepRun) bool {
		earlier := s.GetEarlier()
		return isMalformed(s) || earlier != nil && (isMalformed(earlier) || !hasStepEnded(earlier) || earlier.GetEarlier() != nil)
	}):
		return fmt.Errorf("%w: a step of the flow is malformed", ErrInvalid)
	}
	return nil
}

// checkFlowBeginning is checkFlowRun for a submit or a rerun.
func checkFlowBeginning(jobs *jobTable, spec *volleyv1.JobSpec, size uint64, run *journalv1.FlowRun) error {
	for _, s := range run.GetSteps() {
		if !hasStepEnded(s) && (s.GetState() != stepWaiting || s.GetJob() != 0 || s.GetTries() != 0) {
			return fmt.Errorf("%w: a flow begins with a step that has started", ErrInvalid)
		}
		for _, id := range jobsOfStep(s) {
			if kept := jobs.byID[id]; kept == nil || !kept.terminal || kept.Spec.GetStepOf() == nil {
				return fmt.Errorf("%w: job %d, whose outcome the flow keeps, was just removed: try again", ErrConflict, id)
			}
		}
	}
	return checkFlowRun(spec, size, run)
}

// checkFlowSubmit is the part of checkSubmit about flows and their steps. It lets a step start once in a run.
func checkFlowSubmit(jobs *jobTable, op *journalv1.Submit) error {
	of := op.GetSpec().GetStepOf()
	switch whole, completed := jobs.byID[of.GetJob()], jobs.byID[op.GetCompletesJob()]; {
	case completed != nil && (op.GetFlowRun() != nil || !proto.Equal(of, completed.Spec.GetStepOf())):
		return fmt.Errorf("%w: job %d must keep its kind", ErrInvalid, completed.ID)
	case op.GetFlowRun() != nil && (!op.GetArray() || len(op.GetReuse()) > 0):
		return fmt.Errorf("%w: a flow is an array that reuses no tasks", ErrInvalid)
	case op.GetFlowRun() != nil && slices.ContainsFunc(op.GetDependsOn(), func(d *journalv1.Depend) bool { return d.GetJob() == 0 || d.GetType() == nToN }):
		return fmt.Errorf("dependsOn: %w: a flow can wait for whole jobs only", ErrInvalid)
	case completed != nil || of == nil:
	case !isInRun(whole, of.GetRun()) || !isStepWaiting(whole, of.GetIndex()) || whole.flow.Steps[of.GetIndex()].GetJob() != 0:
		return fmt.Errorf("%w: step %d of flow %d does not wait for its start", ErrConflict, of.GetIndex(), of.GetJob())
	}
	return checkFlowBeginning(jobs, op.GetSpec(), op.GetSize(), op.GetFlowRun())
}

// isInRun reports whether j, which may be nil, is a flow that goes on with the run of this number.
func isInRun(j *Job, run uint32) bool {
	return j != nil && j.IsFlow() && j.Live() && j.flow.Number == run
}

func isStepWaiting(j *Job, i uint32) bool {
	return uint64(i) < j.Size && j.flow.Steps[i].GetState() == stepWaiting && j.UnsatisfiedDependencies() == 0
}

// restoreFlowRun reads the run of a job in a snapshot, which is nil unless that is a flow.
func restoreFlowRun(j *Job, run *journalv1.FlowRun) error {
	j.flow = newFlowRun(run)
	for i, s := range run.GetSteps() {
		if s.GetJob() != 0 && !hasStepEnded(s) {
			countDelegatedTask(j, uint64(i), stateRunning, 1)
		}
	}
	return checkFlowRun(j.Spec, j.Size, run)
}
