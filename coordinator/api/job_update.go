// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobUpdater holds and releases jobs, and changes their settings.
type jobUpdater struct{}

// UpdateJob implements JobService.
func (jobUpdater) UpdateJob(context.Context, *volleyv1.UpdateJobRequest) (*volleyv1.UpdateJobResponse, error) {
	return nil, status.Error(codes.Unimplemented, "jobs cannot be updated")
}
