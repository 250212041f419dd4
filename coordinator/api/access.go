// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobAccess is what a caller may do with a job. Each level includes those before it.
type jobAccess uint8

const (
	// seeJob is for everybody: see publicFields.
	seeJob jobAccess = iota
	readJob
	changeJob
)

// presentJob returns the job as a caller with this access sees it. job is not changed: watchers share it.
func (a jobAccess) presentJob(job *volleyv1.Job) *volleyv1.Job {
	switch a {
	case seeJob:
		job = redact(job)
		job.Hidden, job.ReadOnly = true, true
	case readJob:
		job = proto.CloneOf(job)
		job.ReadOnly = true
	case changeJob:
	}
	return job
}

// requireAccess returns a refusal unless a includes need.
func (a jobAccess) requireAccess(need jobAccess, j *state.Job) error {
	if a >= need {
		return nil
	}
	job := ownedJob(j)
	if need == changeJob {
		return status.Error(codes.PermissionDenied, why.ReadOnly(job))
	}
	return status.Error(codes.PermissionDenied, why.Hidden(job))
}

// ownedJob returns what a refusal says of a job.
func ownedJob(j *state.Job) why.OwnedJob {
	return &volleyv1.Job{Id: j.IDString(), Name: j.Name(), User: j.User, Group: j.Spec.GetGroup()}
}

// viewJobFor is viewJob for a call that needs more than to see the job.
func viewJobFor(ctx context.Context, eng Engine, need jobAccess, id string, f func(st *state.State, j *state.Job, task *uint64)) error {
	var refused error
	who := rightsOf(ctx)
	if err := viewJob(ctx, eng, id, func(st *state.State, j *state.Job, task *uint64) {
		if refused = who.accessTo(st, j).requireAccess(need, j); refused == nil {
			f(st, j, task)
		}
	}); err != nil {
		return err
	}
	return refused
}

// viewWholeJobFor is viewWholeJob for a call that needs more than to see the job.
func viewWholeJobFor(ctx context.Context, eng Engine, need jobAccess, id string, f func(st *state.State, j *state.Job)) error {
	var refused error
	who := rightsOf(ctx)
	if err := viewWholeJob(ctx, eng, id, func(st *state.State, j *state.Job) {
		if refused = who.accessTo(st, j).requireAccess(need, j); refused == nil {
			f(st, j)
		}
	}); err != nil {
		return err
	}
	return refused
}
