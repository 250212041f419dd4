// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/credential"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pageSize is that of ListJobs and ListChildren when the request has none.
const pageSize = 1000

// Plan says what a reuse submit of the spec would do.
func (c *Client) Plan(ctx context.Context, spec *volleyv1.JobSpec) (*volleyv1.PlanJobResponse, error) {
	return c.PlanSubmission(ctx, Submission{Spec: spec})
}

// PlanSubmission says what the submission would do with Reuse, and with KeepDone if
// it has that.
func (c *Client) PlanSubmission(ctx context.Context, s Submission) (*volleyv1.PlanJobResponse, error) {
	r, err := call(ctx, c, "plan job", c.jobs.PlanJob, &volleyv1.PlanJobRequest{Spec: s.Spec, KeepDone: s.KeepDone})
	return r, blameText("plan job", s.Spec, err)
}

// Describe answers with jobs and tasks by id, in the order of the ids.
// Unknown ones are left out.
func (c *Client) Describe(ctx context.Context, withSpec bool, ids ...string) ([]*volleyv1.JobDetail, error) {
	r, err := call(ctx, c, "describe job", c.jobs.DescribeJobs, &volleyv1.DescribeJobsRequest{JobIds: ids, WithSpec: withSpec})
	if half := len(ids) / 2; half > 0 && status.Code(err) == codes.ResourceExhausted {
		// Together they are too large for a message: each may have a manifest of megabytes.
		first, err := c.Describe(ctx, withSpec, ids[:half]...)
		if err != nil {
			return nil, err
		}
		second, err := c.Describe(ctx, withSpec, ids[half:]...)
		return append(first, second...), err
	}
	return r.GetJobs(), err
}

// Job answers with one job, or NotFound. The task is set when ref names one,
// and for single jobs.
func (c *Client) Job(ctx context.Context, ref Ref) (*volleyv1.JobDetail, error) {
	jobs, err := c.Describe(ctx, true, ref.String())
	if err != nil {
		return nil, err
	}
	if len(jobs) > 0 {
		return jobs[0], nil
	}
	if ref.Child {
		if jobs, err = c.Describe(ctx, false, ref.ID); err != nil {
			return nil, err
		}
	}
	if len(jobs) == 0 {
		return nil, &Error{Kind: NotFound, Msg: "there is no job " + ref.String()}
	}
	return nil, &Error{Kind: NotFound, Msg: noChild(jobs[0].GetJob(), ref)}
}

// noChild says which tasks a job has that has not the one of ref.
func noChild(j *volleyv1.Job, ref Ref) string {
	switch n := j.GetSize(); {
	case j.GetMultiNode():
		return fmt.Sprintf("there is no %s: job %s has the ranks 0 to %d", ref, j.GetId(), n-1)
	case ref.Rank:
		return fmt.Sprintf("there is no %s: job %s is no multi-node job, its tasks are written %s", ref, j.GetId(), Ref{ID: ref.ID, Index: 0, Child: true})
	default:
		return fmt.Sprintf("there is no %s: job %s has the indexes 0 to %d", ref, j.GetId(), n-1)
	}
}

// List lists jobs, page after page. It changes the request's page token.
func (c *Client) List(ctx context.Context, req *volleyv1.ListJobsRequest) iter.Seq2[*volleyv1.Job, error] {
	if req.PageSize == 0 {
		req.PageSize = pageSize
	}
	return pages(func() ([]*volleyv1.Job, string, error) {
		r, err := call(credential.WithUser(ctx), c, "list jobs", c.jobs.ListJobs, req)
		req.PageToken = r.GetNextPageToken()
		return r.GetJobs(), req.PageToken, err
	})
}

// Children lists the tasks of a job by index, page after page. It changes
// the request's page token.
func (c *Client) Children(ctx context.Context, req *volleyv1.ListChildrenRequest) iter.Seq2[*volleyv1.Child, error] {
	if req.PageSize == 0 {
		req.PageSize = pageSize
	}
	return pages(func() ([]*volleyv1.Child, string, error) {
		r, err := call(ctx, c, "list tasks of job "+req.JobId, c.jobs.ListChildren, req)
		req.PageToken = r.GetNextPageToken()
		return r.GetChildren(), req.PageToken, err
	})
}

// pages makes one sequence of pages. An error is the last element.
func pages[T any](page func() ([]*T, string, error)) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for {
			items, next, err := page()
			if err != nil {
				yield(nil, err)
				return
			}
			for _, it := range items {
				if !yield(it, nil) {
					return
				}
			}
			if next == "" {
				return
			}
		}
	}
}

// Cancel fails everything of a job that has not started.
func (c *Client) Cancel(ctx context.Context, id, reason string) error {
	_, err := call(ctx, c, "cancel job "+id, c.jobs.CancelJob, &volleyv1.CancelJobRequest{JobId: id, Reason: reason})
	return err
}

// Terminate cancels a job and stops what runs. It does not wait for the end.
func (c *Client) Terminate(ctx context.Context, id, reason string) error {
	_, err := call(ctx, c, "terminate job "+id, c.jobs.TerminateJob, &volleyv1.TerminateJobRequest{JobId: id, Reason: reason})
	return err
}

// Delete deletes jobs that have ended, with what they have left on nodes; all or none. It is
// never retried.
func (c *Client) Delete(ctx context.Context, ids ...string) error {
	_, err := call(ctx, c, "", c.jobs.DeleteJobs, &volleyv1.DeleteJobsRequest{JobIds: ids})
	return err
}

// Rerun makes the failed tasks of a terminal job runnable again, or all of
// them, and says how many. It is never retried.
func (c *Client) Rerun(ctx context.Context, id string, failedOnly bool) (uint64, error) {
	r, err := call(ctx, c, "rerun job "+id, c.jobs.RerunJob, &volleyv1.RerunJobRequest{JobId: id, FailedOnly: failedOnly})
	return r.GetChildren(), err
}

// Explain says why a job or task waits or failed.
func (c *Client) Explain(ctx context.Context, ref Ref) (*volleyv1.ExplainJobResponse, error) {
	return call(ctx, c, fmt.Sprintf("explain job %s", ref), c.jobs.ExplainJob, &volleyv1.ExplainJobRequest{JobId: ref.String()})
}
