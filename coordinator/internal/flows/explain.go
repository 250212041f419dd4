// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxToldSteps is how many steps an explanation gives the reason of.
const maxToldSteps = 3

// Explain says why a flow, or the step of one of its tasks, is in its state. It returns nil if the flow's dependencies
// say that. Without details it names no step. Call it in a view.
func Explain(st *state.State, j *state.Job, task *uint64, withDetails bool) *volleyv1.ExplainJobResponse {
	if !j.IsFlow() || j.UnsatisfiedDependencies() > 0 {
		return nil
	}
	out := &volleyv1.ExplainJobResponse{State: j.State(), Tier: volleyv1.WaitTier_WAIT_TIER_NONE, Reason: "flow " + j.IDString()}
	steps := Describe(st, j).GetSteps()
	var failed []*volleyv1.StepStatus // while the flow goes on
	switch {
	case task != nil && len(steps) > 0:
		out.State, steps = j.TaskState(st, *task), steps[*task:*task+1]
	case out.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED:
		out.Reason += " has succeeded"
		steps = slices.DeleteFunc(steps, func(s *volleyv1.StepStatus) bool { return !s.GetTolerated() })
	case j.Terminal() && j.Proto().GetBill().GetStoppedAtBudget():
		out.Reason += " was stopped"
		out.Remedy = fmt.Sprintf("run its file again, or `volley rerun %d`: both go on from there, with a fresh budget", j.ID)
		if withDetails {
			out.Reason = describeBudgetStop(j.Proto(), steps)
		}
		return out
	case j.Terminal():
		out.Reason += describeFailure(j.Proto())
		steps = slices.DeleteFunc(steps, func(s *volleyv1.StepStatus) bool { return s.GetState() != flow.Failed || s.GetTolerated() })
		out.Remedy = fmt.Sprintf("run its file again, or `volley rerun %d`: both go on from there", j.ID)
		if keepsFacts(j.Spec) && slices.ContainsFunc(j.FlowRun().GetSteps(), func(s *journalv1.StepRun) bool { return isPartlyDone(st.Job(s.GetJob())) }) {
			out.Remedy = fmt.Sprintf("run its file again with --keep-done, or `volley rerun %d`: both keep the tasks that have succeeded", j.ID)
		}
	default:
		failed = slices.DeleteFunc(slices.Clone(steps), func(s *volleyv1.StepStatus) bool { return s.GetState() != flow.Failed || s.GetTolerated() })
		steps = currentSteps(steps)
	}
	if len(steps) > 0 && !slices.ContainsFunc(steps, func(s *volleyv1.StepStatus) bool { return s.GetState() != flow.Waiting }) {
		out.Tier = volleyv1.WaitTier_WAIT_TIER_DEPENDENCY
	}
	if withDetails {
		addSteps(out, j, slices.Insert(steps, min(len(steps), 1), failed...)) // early enough to be named
	} else if !j.Terminal() {
		out.Reason += " has not ended"
	}
	return out
}

// describeFailure tells a cancelled flow from one that has failed by itself.
func describeFailure(j *volleyv1.Job) string {
	switch {
	case !j.GetCancelled():
		return " has failed"
	case j.GetCancelledBy() != "":
		return " was stopped by " + j.GetCancelledBy()
	}
	return " was stopped"
}

// describeBudgetStop gives the reason once, and then says what has become of the steps that have not succeeded.
func describeBudgetStop(j *volleyv1.Job, steps []*volleyv1.StepStatus) string {
	var failed, stopped, notRun []string
	for _, s := range steps {
		switch {
		case bill.HasKeptFromStarting(s):
			notRun = append(notRun, s.GetName())
		case s.GetState() != flow.Failed, s.GetTolerated():
		case bill.IsStopReason(s.GetReason()):
			stopped = append(stopped, s.GetName()+" (job "+s.GetJob().GetId()+")")
		default:
			failed = append(failed, describeStep(s, j))
		}
	}
	parts := []string{"flow " + j.GetId() + ": " + j.GetStatusReason()}
	if len(stopped) > 0 {
		parts = append(parts, "not finished: "+render.FirstNames(stopped))
	}
	if len(notRun) > 0 {
		parts = append(parts, "not run: "+render.FirstNames(notRun))
	}
	return strings.Join(append(parts, failed[:min(len(failed), maxToldSteps)]...), "; ")
}

// currentSteps returns those that run, or wait for something other than a step.
func currentSteps(steps []*volleyv1.StepStatus) []*volleyv1.StepStatus {
	isUnfinished := map[string]bool{}
	for _, s := range steps {
		isUnfinished[s.GetName()] = s.GetState() == flow.Waiting || s.GetState() == flow.Running
	}
	return slices.DeleteFunc(steps, func(s *volleyv1.StepStatus) bool {
		waitsForStep := s.GetJob() == nil && s.GetWaitsUntil() == 0 && slices.ContainsFunc(s.GetAfterSteps(), func(name string) bool { return isUnfinished[name] })
		return !isUnfinished[s.GetName()] || waitsForStep
	})
}

// addSteps tells of the first few steps.
func addSteps(out *volleyv1.ExplainJobResponse, j *state.Job, steps []*volleyv1.StepStatus) {
	separator := ": "
	for _, s := range steps[:min(len(steps), maxToldSteps)] {
		out.Reason, separator = out.GetReason()+separator+describeStep(s, j.Proto()), "; "
		if events := s.GetAwaitedEvents(); len(events) > 0 {
			out.Remedy = fmt.Sprintf("send it with `volley event send %d %s`", j.ID, events[0])
		}
	}
	if len(steps) > maxToldSteps {
		out.Reason += fmt.Sprintf("; and %d more", len(steps)-maxToldSteps)
	}
}

func describeStep(s *volleyv1.StepStatus, j *volleyv1.Job) string {
	name := "step " + s.GetName()
	if s.GetJob() != nil {
		name += " (job " + s.GetJob().GetId() + ")"
	}
	switch {
	case s.GetState() == flow.Waiting:
		return name + " " + s.GetReason()
	case bill.HasKeptFromStarting(s):
		return name + " was not run: " + s.GetReason()
	case s.GetState() == flow.Skipped:
		return name + " was skipped: " + s.GetReason()
	case s.GetTolerated():
		return name + " failed (" + s.GetReason() + "), and another step made up for it"
	case s.GetState() == flow.Failed && j.GetCancelled() && s.GetReason() == why.Plain(j.GetStatusReason()):
		return name + " did not finish (" + s.GetReason() + ")"
	case s.GetState() == flow.Failed:
		return name + " failed: " + s.GetReason()
	case s.GetState() == flow.Succeeded:
		return name + " has succeeded"
	case s.GetJob().GetState() == volleyv1.JobState_JOB_STATE_RUNNING:
		return name + " is running"
	}
	return name + " has not started yet"
}
