// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/flow"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// flowService implements FlowService.
type flowService struct {
	volleyv1.UnimplementedFlowServiceServer

	engine   Engine
	warnings warningReader
	secrets  *secret.Keeper // may be nil
}

// viewFlow copies a flow for a caller who needs this access.
func (s *flowService) viewFlow(ctx context.Context, need request.Access, id string) (view *flows.View, jobID string, err error) {
	warnings := map[*volleyv1.Job]*viewedWarnings{}
	err = request.ViewWholeJobFor(ctx, s.engine, need, id, func(st *state.State, j *state.Job) {
		if jobID = j.IDString(); j.IsFlow() {
			finder := causesOfOneJob(ctx, st, s.secrets)
			view = flows.ViewWithJobs(st, j, func(j *state.Job) *volleyv1.Job {
				job := j.Proto()
				job.Summary = state.SummarizeWithRemarks(st, j)
				state.AddStepsToBill(st, j, job)
				job.Failure = finder.OfJob(j)
				job = presentJob(request.RightsOf(ctx).AccessTo(st, j), job)
				if !job.GetHidden() {
					warnings[job] = s.warnings.view(st, j, nil)
				}
				return job
			})
			for i := range j.FlowRun().GetSteps() {
				view.StepFailures = append(view.StepFailures, finder.OfStep(j, i))
			}
		}
	})
	if err != nil {
		return nil, "", err
	}
	for job, viewed := range warnings {
		job.Warnings, job.FoundKinds = s.warnings.complete(ctx, viewed)
	}
	if view == nil {
		err = request.Invalid("job %s is not a flow: it has no steps", jobID)
	}
	return view, jobID, err
}

// GetFlow implements FlowService.
func (s *flowService) GetFlow(ctx context.Context, req *volleyv1.GetFlowRequest) (*volleyv1.GetFlowResponse, error) {
	view, _, err := s.viewFlow(ctx, request.SeeJob, req.GetJobId())
	if err != nil {
		return nil, err
	}
	out, err := view.Describe()
	if out.GetJob().GetHidden() {
		out = redactFlow(out)
	}
	maskOfJob(ctx, s.engine, s.secrets, out.GetJob().GetId()).maskFlow(out)
	return out, request.ToStatus(err)
}

// SendFlowEvent implements FlowService.
func (s *flowService) SendFlowEvent(ctx context.Context, req *volleyv1.SendFlowEventRequest) (*volleyv1.SendFlowEventResponse, error) {
	view, id, err := s.viewFlow(ctx, request.ChangeJob, req.GetJobId())
	if err != nil {
		return nil, err
	}
	entry, err := view.PlanEvent(req.GetEvent())
	out := &volleyv1.SendFlowEventResponse{JobId: id}
	if entry != nil {
		_, err = s.engine.Do(engine.WithResponse(ctx, out), entry)
	}
	return out, request.ToStatus(err)
}

// MarkStep implements FlowService.
func (s *flowService) MarkStep(ctx context.Context, req *volleyv1.MarkStepRequest) (*volleyv1.MarkStepResponse, error) {
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	mark := &volleyv1.StepMark{User: who.User, Reason: strings.Join(strings.Fields(req.GetReason()), " "), Time: time.Now().UnixMilli()}
	if n := utf8.RuneCountInString(mark.Reason); n == 0 || n > maxReason {
		return nil, request.Invalid("reason has %d characters, want 1 to %d: say why the step counts as succeeded", n, maxReason)
	}
	var job uint64
	if err := request.ViewWholeJobFor(ctx, s.engine, request.ChangeJob, req.GetJobId(), func(_ *state.State, j *state.Job) { job = j.ID }); err != nil {
		return nil, err
	}
	out := &volleyv1.RerunJobResponse{}
	response := func() *volleyv1.MarkStepResponse {
		return &volleyv1.MarkStepResponse{JobId: out.GetJobId(), Notes: out.GetNotes(), Warnings: out.GetWarnings(), Steps: out.GetChildren()}
	}
	ctx = engine.WithResponder(ctx, func(*state.State, state.Result) proto.Message { return response() })
	err = journalRerun(ctx, s.engine, job, out, func(st *state.State, j *state.Job) (*journalv1.Rerun, error) {
		if !j.IsFlow() {
			return nil, request.Invalid("job %d is not a flow: it has no steps", j.ID)
		}
		return flows.PlanRepair(flows.NewView(st, j), flow.Repair{Choice: &volleyv1.Flow{}, Mark: mark, MarkedStep: req.GetStep()})
	})
	if err != nil {
		return nil, err
	}
	return response(), nil
}

// redactFlow returns what everybody may see of a flow: the state of each step, and its job, which viewFlow has
// redacted. A step without a job is named by its number. Conditions and reasons may quote results.
func redactFlow(flow *volleyv1.GetFlowResponse) *volleyv1.GetFlowResponse {
	out := &volleyv1.GetFlowResponse{Job: flow.GetJob()}
	for i, s := range flow.GetSteps() {
		public := &volleyv1.StepStatus{
			Name: fmt.Sprintf("#%d", i+1), State: s.GetState(), Job: s.GetJob(), Kept: s.GetKept(), Tolerated: s.GetTolerated(),
			StartedAt: s.GetStartedAt(), StoppedAt: s.GetStoppedAt(),
		}
		if s.GetJob() != nil {
			public.Name = s.GetName()
		}
		out.Steps = append(out.Steps, public)
	}
	return out
}
