// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/rankerrors"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ownCalls gives the job service the form of a client, so that notifications read the errors of ranks as commands do.
type ownCalls struct{ jobs *jobService }

func newRankErrorReader(jobs *jobService) rankerrors.Reader {
	return rankerrors.Reader{Tasks: ownCalls{jobs}, Logs: ownCalls{jobs}.readLogs}
}

// Children implements rankerrors.Tasks.
func (o ownCalls) Children(ctx context.Context, req *volleyv1.ListChildrenRequest) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for {
			page, err := o.jobs.ListChildren(ctx, req)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, c := range page.GetChildren() {
				if !yield(c, nil) {
					return
				}
			}
			req.PageToken = page.GetNextPageToken()
			if req.GetPageToken() == "" {
				return
			}
		}
	}
}

// Describe implements rankerrors.Tasks.
func (o ownCalls) Describe(ctx context.Context, _ bool, ids ...string) ([]*volleyv1.JobDetail, error) {
	response, err := o.jobs.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: ids})
	return response.GetJobs(), err
}

func (o ownCalls) readLogs(ctx context.Context, _ rankerrors.Rank, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	return func(yield func(*volleyv1.ReadLogsResponse, error) bool) {
		stream := &collectedLogs{ctx: ctx}
		if err := o.jobs.ReadLogs(req, stream); err != nil {
			yield(nil, err)
			return
		}
		for _, m := range stream.responses {
			if !yield(m, nil) {
				return
			}
		}
	}
}

// collectedLogs is a stream that keeps what is sent.
type collectedLogs struct {
	grpc.ServerStream
	ctx       context.Context //nolint:containedctx // a stream has one
	responses []*volleyv1.ReadLogsResponse
}

func (c *collectedLogs) Context() context.Context { return c.ctx }

func (c *collectedLogs) Send(m *volleyv1.ReadLogsResponse) error {
	c.responses = append(c.responses, proto.CloneOf(m))
	return nil
}
