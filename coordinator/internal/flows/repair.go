// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/internal/job/calendar"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/overrides"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// PlanRepair returns the entry that carries out an order in a flow, which need not have ended; nil: there is nothing
// to do. The entry is valid only in the state that v was copied from.
func PlanRepair(v *View, order flow.Repair) (*journalv1.Rerun, error) {
	if err := v.compile(); err != nil {
		return nil, err
	}
	if err := v.run.Graph.CheckChoice(order.Choice); err != nil {
		return nil, request.Invalid("%v", err)
	}
	if names := v.run.Graph.Names; order.Mark != nil && !slices.Contains(names, order.MarkedStep) {
		return nil, request.Invalid("flow %d has no step %q; its steps: %s", v.id, request.Clip(order.MarkedStep), request.Clip(strings.Join(names, ", ")))
	}
	next, err := flow.PlanRepair(&v.run, order)
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "flow %d: %v", v.id, err)
	}
	if next == nil {
		return nil, nil
	}
	if !v.isLive {
		next.TimesOutAt = 0 // it counts anew, as after a rerun
	}
	return &journalv1.Rerun{Job: v.id, FailedOnly: true, FlowRun: next, Repairs: true, IsAttempt: v.spec.GetFiring() != nil}, nil
}

// PlanRepairByFile is PlanRepair for a submit that continues a live flow. The steps that have yet to start get the jobs
// of spec. unapplied names the other steps that were edited.
func PlanRepairByFile(v *View, spec *volleyv1.JobSpec) (op *journalv1.Rerun, unapplied []string, _ error) {
	steps, live := slices.Clone(spec.GetFlow().GetSteps()), v.spec.GetFlow().GetSteps()
	if !slices.EqualFunc(steps, live, hasSamePlaceInGraph) {
		return nil, nil, RefuseSecondAttempt(v.id, "its steps or conditions cannot change meanwhile")
	}
	edited := map[string]bool{}
	for i, step := range steps {
		edited[step.GetName()] = isStepEdited(step, live[i])
	}
	op, err := PlanRepair(v, flow.Repair{Choice: spec.GetFlow(), Edited: edited})
	if err != nil {
		return nil, nil, err
	}
	for i, s := range cmp.Or(op.GetFlowRun(), v.run.State).GetSteps() {
		if s.GetState() == flow.Waiting && s.GetJob() == 0 {
			continue
		}
		now, was := steps[i].GetSpec(), live[i].GetSpec()
		steps[i] = live[i]
		// In a day's run, data that a started step has read, or has written itself, is no edit.
		isChangeOfData := v.run.Graph.KeepsFacts && len(flow.FindEdits(now, was)) == 0 && proto.Equal(tasksOf(now), tasksOf(was))
		if edited[live[i].GetName()] && s.GetJob() != 0 && !isChangeOfData {
			unapplied = append(unapplied, live[i].GetName())
		}
	}
	if op != nil {
		op.Steps = steps
	}
	return op, unapplied, nil
}

// RefuseSecondAttempt is the error for a job that would work beside another of its run.
func RefuseSecondAttempt(live uint64, reason string) error {
	return status.Errorf(codes.FailedPrecondition, "job %d of the same run has not ended, and %s: wait for it, or end it with `volley cancel %[1]d --terminate`", live, reason)
}

func hasSamePlaceInGraph(a, b *volleyv1.FlowStep) bool {
	return a.GetName() == b.GetName() && a.GetMayFail() == b.GetMayFail() && slices.Equal(strings.Fields(a.GetAfter()), strings.Fields(b.GetAfter()))
}

func isStepEdited(now, was *volleyv1.FlowStep) bool {
	return !reuse.HaveSameProgram(now.GetSpec(), was.GetSpec()) || !proto.Equal(tasksOf(now.GetSpec()), tasksOf(was.GetSpec())) ||
		!hasSameRules(&volleyv1.Flow{Steps: []*volleyv1.FlowStep{now}}, &volleyv1.Flow{Steps: []*volleyv1.FlowStep{was}})
}

// linkToEarlierFlow sets RunLink.continues if a flow is the same day's work as the earlier one, which may be nil.
// Flows without a day are computations, of which variants may run side by side. Those are linked only for a repair.
// It warns of a variant that will run beside a live flow of its day.
func linkToEarlierFlow(spec *volleyv1.JobSpec, earlier *View, day calendar.Day) []*volleyv1.Finding {
	if earlier == nil || spec.GetRunLink() != nil || earlier.run.Day != day {
		return nil
	}
	hasDay := spec.GetFlow().GetDay() != "" || slices.ContainsFunc(spec.GetFlow().GetSteps(), usesDay)
	isVariant := len(overrides.Differences(spec.GetOverrides(), earlier.spec.GetOverrides())) > 0 || isOtherWork(spec, earlier)
	switch {
	case isVariant && hasDay && earlier.isLive:
		text := fmt.Sprintf("job %d for %s has not ended; this job has other settings or steps, and runs beside it", earlier.id, day)
		return []*volleyv1.Finding{finding.RunsBesideSameDay.New(request.FormatID(earlier.id), text)}
	case !isVariant && (hasDay || mendsFailedBranch(spec, earlier)):
		spec.RunLink = &volleyv1.RunLink{Continues: earlier.id}
	}
	return nil
}

// isOtherWork reports whether a live flow has nothing to repair, and spec has none of its steps, or gives each
// unfinished one other variables. Those may come from the shell, so that no flag tells the two apart.
func isOtherWork(spec *volleyv1.JobSpec, earlier *View) bool {
	variables := map[string]*volleyv1.JobSpec{}
	for _, step := range spec.GetFlow().GetSteps() {
		variables[step.GetName()] = &volleyv1.JobSpec{Env: step.GetSpec().GetEnv()}
	}
	sharesSteps := slices.ContainsFunc(earlier.spec.GetFlow().GetSteps(), func(was *volleyv1.FlowStep) bool { return variables[was.GetName()] != nil })
	differs := false
	for i, s := range earlier.run.State.GetSteps() {
		was := earlier.spec.GetFlow().GetSteps()[i]
		now := variables[was.GetName()]
		switch {
		case s.GetState() == flow.Succeeded, s.GetState() == flow.Skipped, earlier.run.IsTolerated(i):
		case s.GetState() == flow.Failed, now == nil && sharesSteps, now != nil && len(flow.FindEdits(now, &volleyv1.JobSpec{Env: was.GetSpec().GetEnv()})) == 0:
			return false
		default:
			differs = true
		}
	}
	return differs && earlier.isLive
}

func mendsFailedBranch(spec *volleyv1.JobSpec, earlier *View) bool {
	for i, s := range earlier.run.State.GetSteps() {
		if earlier.isLive && s.GetState() == flow.Failed && !earlier.run.IsTolerated(i) {
			_, unapplied, err := PlanRepairByFile(earlier, spec)
			return err == nil && len(unapplied) == 0
		}
	}
	return false
}

// previewRepair corrects the plan of a flow whose run is live, since a submit then makes no job.
func previewRepair(spec *volleyv1.JobSpec, earlier *View, out *volleyv1.PlanJobResponse) error {
	if earlier == nil || !earlier.isLive || spec.GetRunLink().GetContinues() != earlier.id {
		return nil
	}
	if choice := spec.GetFlow(); out.GetSameWork() && len(choice.GetFrom())+len(choice.GetOnly()) > 0 {
		return nil // the live flow carries out this very order
	}
	op, unapplied, err := PlanRepairByFile(earlier, spec)
	switch {
	case err != nil:
		return err
	case op == nil && len(unapplied) > 0:
		return RefuseSecondAttempt(earlier.id, "it has started "+render.FirstNames(unapplied)+" before the edit")
	case op == nil:
		out.SameWork = true
		return nil
	case len(unapplied) > 0:
		text := fmt.Sprintf("job %d has started %s before the edit, which this repair leaves out", earlier.id, render.FirstNames(unapplied))
		out.Warnings = append(out.Warnings, finding.EditNotApplied.New(request.FormatID(earlier.id), text))
	}
	out.Repairs, out.Flow = true, (&flow.Run{Graph: earlier.run.Graph, State: op.GetFlowRun(), Day: earlier.run.Day}).Describe()
	for _, step := range out.GetFlow().GetSteps() {
		if step.GetState() == flow.Running {
			step.Reason = "it is running, and goes on"
		}
	}
	return nil
}
