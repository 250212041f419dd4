// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"fmt"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
)

var errCredentialsNotLent = errors.New("its sandbox keeps the worker's credentials from jobs: " +
	"remove `credentials: worker`, or use workers that have --allow-metadata, and an instance role as their only credentials")

// credentialLender decides whether a job with JobSpec.uses_worker_credentials gets those. They may open the cluster's
// store, with the checkpoints of all users, so it gets only what its tasks could take anyway.
type credentialLender struct {
	tasksHaveOtherUser, tasksReachMetadata bool
}

func newCredentialLender(cfg *Config) credentialLender {
	return credentialLender{tasksHaveOtherUser: cfg.tasksHaveOtherUser(), tasksReachMetadata: cfg.Sandbox == nil || cfg.Sandbox.AllowMetadata}
}

func (l credentialLender) mayLend(own remote.Credentials) bool {
	return !l.tasksHaveOtherUser || (l.tasksReachMetadata && own.IsOfInstance)
}

func (l credentialLender) lend(ctx context.Context) (secret string, err error) {
	own, err := remote.ExportWorkerCredentials(ctx)
	if err == nil && !l.mayLend(own) {
		err = errCredentialsNotLent
	}
	if err != nil {
		return "", fmt.Errorf("this node cannot write to S3: %w", err)
	}
	return own.Secret, nil
}

// checkMayWrite returns why a job cannot write to S3 from this node.
func (l credentialLender) checkMayWrite(ctx context.Context, j *Job) error {
	switch {
	case j.s3 != nil:
		return nil
	case !j.Spec.GetUsesWorkerCredentials():
		return errors.New("the job has no credentials for S3")
	case !l.tasksHaveOtherUser:
		return nil
	}
	_, err := l.lend(ctx)
	return err
}

// findForCompanion is the apirelay.S3Credentials of a companion.
func (l credentialLender) findForCompanion(ctx context.Context, companion *Job) (string, error) {
	if companion.s3 == nil && companion.Spec.GetUsesWorkerCredentials() {
		return l.lend(ctx)
	}
	return companion.renewedS3Credentials(), nil
}
