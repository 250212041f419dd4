// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"iter"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/rankerrors"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newRankErrorReader(s *session) rankerrors.Reader {
	readLogs := func(ctx context.Context, rank rankerrors.Rank, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
		return s.ReadLogs(ctx, rankRef(rank.Job, rank.Index), req)
	}
	return rankerrors.Reader{Tasks: s, Logs: readLogs}
}

func rankRef(job string, rank uint64) client.Ref {
	return client.Ref{ID: job, Index: rank, Child: true, Rank: true}
}

// findFirstToFail returns a failed task itself, or if it is a rank or has ranks, the rank whose error came first.
func findFirstToFail(ctx context.Context, s *session, job *volleyv1.Job, index uint64) client.Ref {
	task := client.ChildRef(job, index)
	if !job.GetMultiNode() && !job.GetMultiNodeSweep() {
		return task
	}
	d, err := s.Job(ctx, task)
	if err != nil {
		return task
	}
	id := cmp.Or(d.GetChild().GetPointJob(), job.GetId())
	if found := newRankErrorReader(s).ReadErrors(ctx, id, 0); len(found) > 0 {
		return rankRef(id, found[0].FirstRank())
	}
	return task
}
