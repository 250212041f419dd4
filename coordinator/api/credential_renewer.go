// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// credentialRenewer keeps the newest credentials for S3 of jobs.
type credentialRenewer struct {
	engine  Engine
	secrets *secret.Keeper // may be nil
}

// renew refuses all but the owner, operators too: the credentials say where the job's data comes from and goes.
func (r credentialRenewer) renew(ctx context.Context, job string, given *volleyv1.Secret) error {
	if err := jobspec.CheckRenewal(given); err != nil {
		return err
	}
	op := &journalv1.JobUpdate{}
	var isOwner bool
	var submitted *volleyv1.Secret
	var newest []byte
	if err := request.ViewWholeJobFor(ctx, r.engine, request.ChangeJob, job, func(st *state.State, j *state.Job) {
		op.Job = j.ID
		isOwner = request.RightsOf(ctx).Owns(j)
		submitted = s3CredentialsOf(j.Spec)
		newest = state.RenewedCredentials(st, j)
	}); err != nil {
		return err
	}
	switch {
	case !isOwner:
		return status.Errorf(codes.PermissionDenied, "s3_credentials: job %d belongs to another user", op.GetJob())
	case submitted == nil, r.secrets == nil:
		return status.Errorf(codes.FailedPrecondition, "s3_credentials: job %d has none to renew", op.GetJob())
	case submitted.GetLogin() != given.GetLogin():
		return status.Errorf(codes.FailedPrecondition, "s3_credentials: job %d was submitted with another AWS profile or endpoint", op.GetJob())
	case newest == nil:
		newest = submitted.GetSealed()
	}
	if value, _ := r.secrets.Open(remote.CredentialsSecret, newest); value == given.GetValue() { // a lost value differs
		return nil
	}
	sealed, err := r.secrets.Seal(remote.CredentialsSecret, given.GetValue())
	if err != nil {
		return request.ToStatus(fmt.Errorf("encrypt the credentials for S3: %w", err))
	}
	op.SealedS3Credentials = sealed
	return request.ToStatus(doWithViews(ctx, r.engine, &journalv1.Entry{Op: &journalv1.Entry_JobUpdate{JobUpdate: op}}, engine.Views{}))
}

// findRenewed is the remote.FindRenewed of a job whose records the coordinator reads.
func (r credentialRenewer) findRenewed(ctx context.Context, job uint64) (value string, mayCome bool) {
	var sealed []byte
	var isLive bool
	err := r.engine.View(ctx, func(st *state.State) {
		if j := st.Job(job); j != nil {
			sealed = state.RenewedCredentials(st, j)
			isLive = !j.Terminal()
		}
	})
	if err != nil || r.secrets == nil {
		return "", false
	}
	if sealed != nil {
		value, _ = r.secrets.Open(remote.CredentialsSecret, sealed) // the refusal of the old ones is reported
	}
	return value, isLive
}

// s3CredentialsOf returns the secret for S3 of a job, or the first of its steps, which all have one login. It may be nil.
func s3CredentialsOf(spec *volleyv1.JobSpec) *volleyv1.Secret {
	for _, v := range secretsOf(spec) {
		if v.GetName() == remote.CredentialsSecret {
			return v
		}
	}
	return nil
}
