// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Watch yields the job at once and after changes, at most once an interval
// (0: the coordinator's default), and ends after the terminal state. It lives
// through a restart of the coordinator. An error is the last element.
func (c *Client) Watch(ctx context.Context, id string, interval time.Duration) iter.Seq2[*volleyv1.Job, error] {
	return func(yield func(*volleyv1.Job, error) bool) {
		req := &volleyv1.WatchJobRequest{JobId: id, MinIntervalMs: int32(min(interval.Milliseconds(), 1<<30))}
		p := c.newRetryWait()
		for {
			done, err := c.watchOnce(ctx, req, &p, yield)
			if done {
				return
			}
			err = c.wrap(ctx, "watch job "+id, err)
			if !isTemporary(err) || !p.wait(ctx, err) {
				yield(nil, c.wrap(ctx, "watch job "+id, err)) // ctx may have ended meanwhile
				return
			}
		}
	}
}

// watchOnce follows one stream. It is done when the caller has had enough or
// the job has ended.
func (c *Client) watchOnce(ctx context.Context, req *volleyv1.WatchJobRequest, p *retryWait, yield func(*volleyv1.Job, error) bool) (done bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := c.jobs.WatchJob(ctx, req)
	if err != nil {
		return false, err
	}
	for {
		m, err := s.Recv()
		if errors.Is(err, io.EOF) {
			if cause := ended(ctx); cause != nil {
				return false, cause
			}
			// The stream ended before the job did: the coordinator shuts down.
			return false, &Error{Kind: Unreachable, Msg: "the coordinator" + c.at() + " has stopped"}
		}
		if err != nil {
			return false, err
		}
		if m.Job == nil {
			continue
		}
		p.reset()
		if !yield(m.Job, nil) || Terminal(m.Job.State) {
			return true, nil
		}
	}
}

// Terminal says whether a job or task of this state has ended.
func Terminal(s volleyv1.JobState) bool {
	return s == volleyv1.JobState_JOB_STATE_SUCCEEDED || s == volleyv1.JobState_JOB_STATE_FAILED
}

// Results yields one row per index. It lives through a restart of the coordinator. An error is
// the last element.
func (c *Client) Results(ctx context.Context, req *volleyv1.ListResultsRequest) iter.Seq2[*volleyv1.Child, error] {
	op := "list results of job " + req.JobId
	ranked := req.Order == volleyv1.ResultOrder_RESULT_ORDER_METRIC
	return func(yield func(*volleyv1.Child, error) bool) {
		req := proto.CloneOf(req)
		limit := req.Limit
		var rows, last uint64 // so many were yielded, the last of them with this index
		repeated := false     // the list begins anew: up to the last one it was yielded before
		for m, err := range resumed(ctx, c, op, func(ctx context.Context) (grpc.ServerStreamingClient[volleyv1.ListResultsResponse], error) {
			if repeated = ranked && rows > 0; repeated {
				req.Limit = 0 // better ones may have come, which do not count
			}
			return c.jobs.ListResults(ctx, req)
		}, func(*volleyv1.ListResultsResponse) bool { return true }) {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, row := range m.Rows {
				if repeated || !ranked && rows > 0 && row.Index <= last {
					repeated = repeated && row.Index != last
					continue
				}
				last = row.Index
				rows++
				if !yield(row, nil) || rows == limit {
					return
				}
			}
		}
		if repeated {
			yield(nil, &Error{Kind: Unreachable, Op: op, Msg: fmt.Sprintf("the coordinator was away, and task %d, the last that was listed, has no result any more: list them again", last)})
		}
	}
}

// Best returns the best tasks of a job by its metric, at most limit of them, and how many
// have a value of it; 0: the coordinator is too old to say.
func (c *Client) Best(ctx context.Context, job string, limit uint64) (rows []*volleyv1.Child, ranked uint64, err error) {
	req := &volleyv1.ListResultsRequest{JobId: job, Order: volleyv1.ResultOrder_RESULT_ORDER_METRIC, Limit: limit}
	err = c.retry(ctx, func() error {
		s, err := c.jobs.ListResults(ctx, req)
		for rows, ranked = nil, 0; err == nil; {
			var m *volleyv1.ListResultsResponse
			if m, err = s.Recv(); err == nil {
				rows = append(rows, m.Rows...)
				ranked += m.Ranked // only the first says it
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, 0, c.wrap(ctx, "list results of job "+job, err)
	}
	return rows, ranked, nil
}

// resumed yields the messages of a stream. When the coordinator was away it goes on with
// another one, which open has to begin behind the last message. received is told of each
// before it is yielded, and false where that cannot be.
func resumed[T any](ctx context.Context, c *Client, op string, open func(context.Context) (grpc.ServerStreamingClient[T], error), received func(*T) bool) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for p := c.newRetryWait(); ; {
			var lost error
			more := false // without a message stream has waited already
			for m, err := range stream(ctx, c, op, open) {
				if err != nil {
					lost = err
					break
				}
				p.reset()
				more = received(m)
				if !yield(m, nil) {
					return
				}
			}
			if lost == nil {
				return
			}
			if !more || !isTemporary(lost) || !p.wait(ctx, lost) {
				yield(nil, c.wrap(ctx, op, lost))
				return
			}
		}
	}
}

// stream yields the messages of a server stream. It opens it again only as
// long as nothing was received: a second stream would repeat what the caller
// has had.
func stream[T any](ctx context.Context, c *Client, op string, open func(context.Context) (grpc.ServerStreamingClient[T], error)) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var s grpc.ServerStreamingClient[T]
		var m *T
		err := c.retry(ctx, func() (err error) {
			if s, err = open(ctx); err != nil {
				return err
			}
			if m, err = s.Recv(); errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
		if err != nil {
			yield(nil, c.wrap(ctx, op, err))
			return
		}
		for m != nil {
			if !yield(m, nil) {
				return
			}
			m, err = s.Recv()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(nil, c.wrap(ctx, op, err))
				return
			}
		}
	}
}
