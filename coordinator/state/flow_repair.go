// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/job/inputtree"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// repairLiveFlow gives a flow its next run while some of its steps go on. The new number of the run fences the
// decisions that the leader has made on the old one.
func repairLiveFlow(fj *flowJobs, j *Job, op *journalv1.Rerun) (Result, error) {
	if err := checkFlowRepair(j, op); err != nil {
		return Result{}, err
	}
	j = fj.jobs.writable(j.ID)
	if len(op.GetSteps()) > 0 {
		j.Spec = inputtree.Clone(j.Spec)
		j.Spec.Flow.Steps = op.GetSteps()
	}
	result, before := Result{Job: j.ID}, fj.step.events.beginComparison(j)
	for i, next := range op.GetFlowRun().GetSteps() {
		if was := j.flow.Steps[i]; hasStepEnded(was) && was.GetState() != next.GetState() {
			reopenTaskOfStep(j, uint64(i))
			result.Count += uint64(b2i(!hasStepEnded(next)))
		}
		fj.setStep(j, uint64(i), next)
	}
	j.flow.FlowRun = newFlowRun(op.GetFlowRun()).FlowRun
	fj.lifecycle.jobChanged(j)
	fj.step.events.recordDifferences(j, before)
	return result, nil
}

// checkFlowRepair lets a step stay as it is or, unless it runs, lose its job.
func checkFlowRepair(j *Job, op *journalv1.Rerun) error {
	if err := checkFlowRun(j.Spec, j.Size, op.GetFlowRun()); err != nil {
		return err
	}
	haveSameName := func(a, b *volleyv1.FlowStep) bool { return a.GetName() == b.GetName() }
	if len(op.GetSteps()) > 0 && !slices.EqualFunc(op.GetSteps(), j.Spec.GetFlow().GetSteps(), haveSameName) {
		return fmt.Errorf("%w: a repair of flow %d must keep its steps", ErrInvalid, j.ID)
	}
	for i, next := range op.GetFlowRun().GetSteps() {
		was := j.flow.Steps[i]
		stays := next.GetState() == was.GetState() && next.GetJob() == was.GetJob()
		isMarked := next.GetState() == stepSucceeded && was.GetState() != stepRunning
		waitsAgain := next.GetState() == stepWaiting && next.GetTries() == 0 && hasStepEnded(was)
		hasOtherEarlier := next.GetEarlier() != nil && next.GetEarlier().GetJob() != was.GetEarlier().GetJob()
		if hasOtherEarlier || !stays && (next.GetJob() != 0 || !isMarked && !waitsAgain) {
			return fmt.Errorf("%w: step %d of flow %d has changed meanwhile", ErrConflict, i, j.ID)
		}
	}
	return nil
}

// reopenTaskOfStep makes task i of a writable flow wait again.
func reopenTaskOfStep(j *Job, i uint64) {
	j.succeeded -= uint64(b2i(j.taskSucceeded(i)))
	j.failed -= uint64(b2i(j.taskFailed(i)))
	j.cancelled.Remove(i)
	j.depFailed.Remove(i)
	if j.otherReasons != nil {
		reasons := j.writableCancelReasons()
		delete(reasons.own, i)
		reasons.terminated.Remove(i)
	}
	renewAttempts(j, i)
}
