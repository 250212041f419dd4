// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// stepsIn returns the steps of a flow that are in one of the states, or all. One that waits counts as pending.
func stepsIn(flow *volleyv1.GetFlowResponse, states []volleyv1.JobState) []*volleyv1.StepStatus {
	return slices.DeleteFunc(slices.Clone(flow.GetSteps()), func(s *volleyv1.StepStatus) bool {
		state := volleyv1.JobState(volleyv1.JobState_value["JOB_STATE_"+render.Enum(s.GetState())])
		if s.GetState() == volleyv1.StepState_STEP_STATE_WAITING {
			state = volleyv1.JobState_JOB_STATE_PENDING
		}
		return len(states) > 0 && !slices.Contains(states, state)
	})
}

func stepListing(flow *volleyv1.Job) render.Listing[*volleyv1.StepStatus] {
	return render.Listing[*volleyv1.StepStatus]{
		Name: func(s *volleyv1.StepStatus) string { return flow.GetName() + "." + s.GetName() },
		Columns: []render.Column[*volleyv1.StepStatus]{
			{Name: "STEP", Cell: (*volleyv1.StepStatus).GetName},
			{Name: "STATE", Cell: func(s *volleyv1.StepStatus) string { return render.Enum(s.GetState()) }},
			{Name: "JOB", Right: true, Cell: func(s *volleyv1.StepStatus) string { return cmp.Or(s.GetJob().GetId(), "-") }},
			{Name: "STARTED", Wide: true, Cell: func(s *volleyv1.StepStatus) string { return render.Time(s.GetStartedAt()) }},
			{Name: "STOPPED", Wide: true, Cell: func(s *volleyv1.StepStatus) string { return render.Time(s.GetStoppedAt()) }},
			{Name: "AFTER", Sparse: true, Cell: (*volleyv1.StepStatus).GetAfter},
			{Name: "REASON", Sparse: true, Cell: (*volleyv1.StepStatus).GetReason},
		},
	}
}

// stepResults yields a row for each step whose job has ended, with what its only or its best task has reported.
func stepResults(ctx context.Context, s *session, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		flow, err := s.Flow(ctx, req.GetJobId())
		if err != nil {
			yield(nil, err)
		}
		for _, step := range stepsIn(flow, req.GetStates()) {
			job := step.GetJob()
			if !client.Terminal(job.GetState()) {
				continue
			}
			var detail *volleyv1.JobDetail
			if !job.GetArray() || job.GetBest() != nil {
				detail, err = s.Job(ctx, client.ChildRef(job, job.GetBest().GetIndex()))
			}
			row := cmp.Or(detail.GetChild(), &volleyv1.Child{})
			row.Index, row.State, row.Params = uint64(slices.Index(flow.GetSteps(), step)), job.GetState(), fmt.Sprintf(`{"step":%q}`, step.GetName())
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// flowNeedsStep says how to name a step for a command, with one that keeps files as the example if there is one.
func flowNeedsStep(command string, d *volleyv1.JobDetail) error {
	example := "STEP"
	for _, step := range d.GetSpec().GetFlow().GetSteps() {
		if step.GetSpec().GetOutputs() != nil {
			example = step.GetName()
		}
	}
	return usagef("job %s is a flow: name a step, as in `volley %s %s.%s`", d.GetJob().GetId(), command, d.GetJob().GetName(), example)
}

// explainMissingStep replaces the error for a name that no job has, if that is FLOW.STEP of a step that has not run.
func explainMissingStep(ctx context.Context, s *session, name string, notFound error) error {
	if client.Kind(notFound) != client.NotFound {
		return notFound
	}
	step, task := findStep(ctx, s, name)
	if step == nil || step.GetJob() != nil {
		return notFound
	}
	return &client.Error{Kind: client.NotFound, Msg: render.Clean(fmt.Sprintf("step %s of job %s has not run: %s", step.GetName(), task.ID, step.GetReason()))}
}

// findStep returns the step that FLOW.STEP names, or nil, and its task in the flow.
func findStep(ctx context.Context, s *session, name string) (*volleyv1.StepStatus, client.Ref) {
	dot := strings.LastIndexByte(name, '.')
	if dot <= 0 {
		return nil, client.Ref{}
	}
	flow, _ := s.Flow(ctx, name[:dot]) // it may be no flow
	for i, step := range flow.GetSteps() {
		if step.GetName() == name[dot+1:] {
			return step, client.Ref{ID: flow.GetJob().GetId(), Index: uint64(i), Child: true}
		}
	}
	return nil, client.Ref{}
}
