// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func registerStepFlags(cmd *cobra.Command, choice *client.StepChoice) {
	f := cmd.Flags()
	f.StringSliceVar(&choice.From, "from", nil, "in a flow, run these `steps` again, and all that follow them")
	f.StringSliceVar(&choice.Only, "only", nil, "in a flow, run only these `steps`")
	f.StringSliceVar(&choice.Skip, "skip", nil, "in a flow, go on as if these `steps` had succeeded")
}

func newFlowPicture(a *app, w io.Writer, flow *volleyv1.GetFlowResponse) progress.FlowPicture {
	return progress.FlowPicture{Flow: flow, Style: a.style(w), Width: a.width(w), ASCII: a.ascii()}
}

// printFlow tells why steps of a flow have failed, and draws it.
func printFlow(ctx context.Context, a *app, s *session, w io.Writer, id string, warnings []*volleyv1.Finding) (*volleyv1.GetFlowResponse, error) {
	flow, err := s.Flow(ctx, id)
	if err != nil {
		return nil, err
	}
	failed := failedSteps(flow)
	picture := newFlowPicture(a, w, flow)
	picture.Warnings = warnings
	picture.Causes = tellFailedSteps(ctx, a, s, picture.Style, id, failed)
	picture.ToldSteps = failed[:min(len(failed), maxToldSteps)]
	_, err = io.WriteString(w, picture.Summary(time.Now()))
	return flow, err
}

// failedSteps returns those that fail the flow, unless they are hidden or were cancelled before they ran.
func failedSteps(flow *volleyv1.GetFlowResponse) (failed []*volleyv1.StepStatus) {
	for _, s := range flow.GetSteps() {
		failsFlow := s.GetState() == volleyv1.StepState_STEP_STATE_FAILED && !s.GetTolerated()
		if flow.GetJob().GetBill().GetStoppedAtBudget() && s.GetJob().GetBill().GetStoppedAtBudget() {
			continue // the summary tells that of the whole flow
		}
		hasOutput := !s.GetJob().GetHidden() && (s.GetJob().GetStartedAt() > 0 || s.GetJob().GetFinishedAttempts() > 0)
		if failsFlow && (s.GetFailure() != nil || hasOutput) {
			failed = append(failed, s)
		}
	}
	return failed
}

// nextFlowCommands suggests what to type after a flow has ended. isContinued says that the same command continues it.
func nextFlowCommands(flow *volleyv1.GetFlowResponse, isContinued bool) string {
	id := flow.GetJob().GetId()
	switch {
	case flow.GetJob().GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED:
		return fmt.Sprintf("volley logs %s · volley results %[1]s", id)
	case isContinued:
		return fmt.Sprintf("volley logs %s --failed · the same command continues the flow", id)
	}
	return fmt.Sprintf("volley logs %s --failed · volley rerun %[1]s && volley wait %[1]s", id)
}

func showFlow(ctx context.Context, a *app, s *session, d *volleyv1.JobDetail) error {
	flow, err := printFlow(ctx, a, s, a.out, d.GetJob().GetId(), d.GetJob().GetWarnings())
	if err != nil {
		return err
	}
	f, job := facts{style: a.outStyle()}, flow.GetJob()
	addDescriptionFacts(&f, d.GetSpec())
	f.add("day", "%s", render.Clean(strings.TrimSuffix(flow.GetDay()+" in "+d.GetSpec().GetFlow().GetCalendar().GetZone(), " in ")))
	f.add("schedule", "%s", render.Clean(d.GetSpec().GetFiring().GetSchedule()))
	f.add("events", "%s", render.Clean(strings.Join(flow.GetEvents(), ", ")))
	f.add("commit", "%s", commitText(d.GetSpec().GetProvenance()))
	f.add("created", "%s", render.Time(job.GetCreatedAt()))
	f.add("user", "%s", render.Clean(job.GetUser()))
	f.add("cancelled by", "%s", render.Clean(job.GetCancelledBy()))
	addKeepFacts(&f, d.GetJob())
	addOwnershipFacts(&f, d)
	for _, dep := range d.GetDependsOn() {
		f.add("depends on", "%s", dependencyText(dep))
	}
	_, err = fmt.Fprintf(a.out, "\n%s", f.String())
	warnNoWorker(a.err, s, job)
	return err
}

// withSteps adds the day, the events and the steps of a flow to the object that describes its job.
func withSteps(ctx context.Context, s *session, job *volleyv1.Job, object render.Object) (render.Object, error) {
	if !job.GetFlow() {
		return object, nil
	}
	flow, err := s.Flow(ctx, job.GetId())
	if err != nil {
		return nil, err
	}
	if cost := progress.FlowCost(flow); cost.GetTotal() > 0 {
		object = append(object, costFields(cost)...)
	}
	return append(object, slices.DeleteFunc(render.Message(flow), func(f render.Field) bool { return f.Name == "job" })...), nil
}

// flowPlanText is "6 steps: 2 done before in job 4".
func flowPlanText(p *volleyv1.PlanJobResponse) string {
	kept := 0
	for _, step := range p.GetFlow().GetSteps() {
		if step.GetKept() {
			kept++
		}
	}
	text := render.Plural(len(p.GetFlow().GetSteps()), "step")
	if kept > 0 && !p.GetSameWork() {
		text += fmt.Sprintf(": %d done before in job %s", kept, p.GetPreviousJobId())
	}
	return text
}

// printFlowReasons says why succeeded steps run again, or why they do not.
func printFlowReasons(w io.Writer, p *volleyv1.PlanJobResponse) {
	if p.GetSameWork() || p.GetRepairs() {
		return
	}
	for _, reason := range p.GetReasons() {
		fmt.Fprintln(w, render.Clean(reason))
	}
}

// printFlowLogs prints the output of one step after another, or follows all.
func printFlowLogs(ctx context.Context, a *app, s *session, id string, o logsOptions) error {
	flow, err := s.Flow(ctx, id)
	for _, step := range flow.GetSteps() {
		if step.GetJob() != nil {
			err = errors.Join(err, printJobLogs(ctx, a, s, step.GetJob(), o))
		}
	}
	return err
}
