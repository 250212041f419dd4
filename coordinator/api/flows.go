// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// flowService implements FlowService.
type flowService struct {
	volleyv1.UnimplementedFlowServiceServer

	engine Engine
}

// viewFlow copies a flow for a caller who needs this access.
func (s *flowService) viewFlow(ctx context.Context, need request.Access, id string) (view *flows.View, jobID string, err error) {
	err = request.ViewWholeJobFor(ctx, s.engine, need, id, func(st *state.State, j *state.Job) {
		if jobID = j.IDString(); j.IsFlow() {
			view = flows.ViewWithJobs(st, j, func(j *state.Job) *volleyv1.Job { return presentJob(request.RightsOf(ctx).AccessTo(st, j), j.Proto()) })
		}
	})
	if err == nil && view == nil {
		err = request.Invalid("job %s is not a flow: it has no steps", jobID)
	}
	return view, jobID, err
}

// GetFlow implements FlowService.
func (s *flowService) GetFlow(ctx context.Context, req *volleyv1.GetFlowRequest) (*volleyv1.GetFlowResponse, error) {
	view, _, err := s.viewFlow(ctx, request.ReadJob, req.GetJobId())
	if err != nil {
		return nil, err
	}
	out, err := view.Describe()
	return out, request.ToStatus(err)
}

// SendFlowEvent implements FlowService.
func (s *flowService) SendFlowEvent(ctx context.Context, req *volleyv1.SendFlowEventRequest) (*volleyv1.SendFlowEventResponse, error) {
	view, id, err := s.viewFlow(ctx, request.ChangeJob, req.GetJobId())
	if err != nil {
		return nil, err
	}
	entry, err := view.PlanEvent(req.GetEvent())
	if entry != nil {
		_, err = s.engine.Do(ctx, entry)
	}
	return &volleyv1.SendFlowEventResponse{JobId: id}, request.ToStatus(err)
}
