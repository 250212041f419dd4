// SPDX-License-Identifier: Apache-2.0

package request

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Access is what a caller may do with a job. Each level includes those before it.
type Access uint8

// The levels of access.
const (
	// SeeJob is for everybody, and shows only the public fields.
	SeeJob Access = iota
	ReadJob
	ChangeJob
)

// RequireAccess returns a refusal unless a includes need.
func (a Access) RequireAccess(need Access, j *state.Job) error {
	if a >= need {
		return nil
	}
	job := OwnedJob(j)
	if need == ChangeJob {
		return status.Error(codes.PermissionDenied, why.ReadOnly(job))
	}
	return status.Error(codes.PermissionDenied, why.Hidden(job))
}

// OwnedJob returns what a refusal says of a job.
func OwnedJob(j *state.Job) why.OwnedJob {
	return &volleyv1.Job{Id: j.IDString(), Name: j.Name(), User: j.User, Group: j.Spec.GetGroup()}
}

// ViewJobFor is ViewJob for a call that needs more than to see the job.
func ViewJobFor(ctx context.Context, eng Engine, need Access, id string, f func(st *state.State, j *state.Job, task *uint64)) error {
	var refused error
	who := RightsOf(ctx)
	if err := ViewJob(ctx, eng, id, func(st *state.State, j *state.Job, task *uint64) {
		if refused = who.AccessTo(st, j).RequireAccess(need, j); refused == nil {
			f(st, j, task)
		}
	}); err != nil {
		return err
	}
	return refused
}

// ViewWholeJobFor is ViewWholeJob for a call that needs more than to see the job.
func ViewWholeJobFor(ctx context.Context, eng Engine, need Access, id string, f func(st *state.State, j *state.Job)) error {
	var refused error
	who := RightsOf(ctx)
	if err := ViewWholeJob(ctx, eng, id, func(st *state.State, j *state.Job) {
		if refused = who.AccessTo(st, j).RequireAccess(need, j); refused == nil {
			f(st, j)
		}
	}); err != nil {
		return err
	}
	return refused
}
