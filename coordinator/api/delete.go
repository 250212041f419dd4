// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxDelete bounds the jobs of one request, and so the size of its journal
// entry.
const maxDelete = 1000

// DeleteJobs implements JobService.
func (c *jobController) DeleteJobs(ctx context.Context, req *volleyv1.DeleteJobsRequest) (*volleyv1.DeleteJobsResponse, error) {
	if n := len(req.GetJobIds()); n == 0 || n > maxDelete {
		return nil, invalid("job_ids has %d entries, want 1 to %d", n, maxDelete)
	}
	op := &journalv1.Purge{Delete: true}
	for _, id := range req.GetJobIds() {
		var refused error
		if err := viewWholeJob(ctx, c.engine, id, func(st *state.State, j *state.Job) {
			switch {
			case !j.Terminal():
				refused = status.Errorf(codes.FailedPrecondition, "job %s has not ended: `volley cancel %s --terminate` ends it", j.IDString(), j.IDString())
			case !st.Purgeable(j.ID):
				refused = status.Errorf(codes.FailedPrecondition, "another job waits for job %s: see `volley show %s`", j.IDString(), j.IDString())
			}
			op.Jobs = append(op.Jobs, j.ID)
		}); err != nil {
			return nil, err
		}
		if refused != nil {
			return nil, refused
		}
	}
	slices.Sort(op.Jobs)
	op.Jobs = slices.Compact(op.Jobs)
	if _, err := c.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: op}}); err != nil {
		return nil, toStatus(err)
	}
	return &volleyv1.DeleteJobsResponse{}, nil
}
