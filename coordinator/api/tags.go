// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/tags"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// tagService changes the tags of resources.
type tagService struct {
	volleyv1.UnimplementedTagServiceServer

	engine Engine
}

// ChangeTags implements TagService.
func (s *tagService) ChangeTags(ctx context.Context, req *volleyv1.ChangeTagsRequest) (*volleyv1.ChangeTagsResponse, error) {
	removed := &volleyv1.Tag{}
	for _, removed.Key = range req.GetRemoveKeys() {
		if err := tags.Check([]*volleyv1.Tag{removed}); err != nil {
			return nil, request.Invalid("%v", err)
		}
	}
	if n := len(req.GetRemoveKeys()); n > tags.MaxCount {
		return nil, request.Invalid("remove_keys has %d entries, at most %d are allowed", n, tags.MaxCount)
	}
	if err := jobspec.CheckLength("name", req.GetName(), jobspec.MaxKey); err != nil {
		return nil, err
	}
	op := &volleyv1.ChangeTagsRequest{Kind: req.GetKind(), Name: req.GetName(), Add: tags.Sorted(req.GetAdd()), RemoveKeys: req.GetRemoveKeys()}
	if op.GetKind() == volleyv1.ResourceKind_RESOURCE_KIND_JOB {
		if err := request.ViewWholeJobFor(ctx, s.engine, request.ChangeJob, req.GetName(), func(_ *state.State, j *state.Job) { op.Name = j.IDString() }); err != nil {
			return nil, err
		}
	}
	out := &volleyv1.ChangeTagsResponse{}
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_TagsChange{TagsChange: op}}, engine.Views{
		Before: func(st *state.State) error { return checkMayChangeTags(st, request.RightsOf(ctx), op) },
		After:  func(st *state.State, _ state.Result) { out.Tags, _ = state.TagsOf(st, op.GetKind(), op.GetName()) },
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

func checkMayChangeTags(st *state.State, who request.Caller, op *volleyv1.ChangeTagsRequest) error {
	switch kind := op.GetKind(); {
	case kind == volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION:
		return checkMayChangeDefinition(st, who, op.GetName())
	case kind == volleyv1.ResourceKind_RESOURCE_KIND_JOB, who.IsOperator(): // the job's access was checked
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "%s may change the tags of jobs and definitions only: those of %q need the role operator", who.User, request.Clip(op.GetName()))
}
