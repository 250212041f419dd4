// SPDX-License-Identifier: Apache-2.0

package rankerrors

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/text/failure"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// tailBytes has room for the tracebacks of eight processes under a launcher, and for its report.
	tailBytes     = 4 * failure.TailBytes
	parallelReads = 16
)

// Tasks has the calls of a client that describe tasks.
type Tasks interface {
	Children(context.Context, *volleyv1.ListChildrenRequest) iter.Seq2[*volleyv1.Child, error]
	Describe(ctx context.Context, withSpec bool, ids ...string) ([]*volleyv1.JobDetail, error)
}

// Rank names a rank by the id of its job.
type Rank struct {
	Job   string
	Index uint64
}

// Reader reads through the API.
type Reader struct {
	Tasks Tasks
	// Logs is called concurrently. The request names the rank too.
	Logs func(context.Context, Rank, *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error]
}

// CompleteCause gives a cause the errors of all ranks, if its example is a rank or a point with ranks. The example may change.
func (r Reader) CompleteCause(ctx context.Context, c *volleyv1.Cause) {
	task, _, isRank := strings.Cut(c.GetExampleTask(), "#")
	if !strings.Contains(task, ":") {
		if isRank {
			failure.SetRankErrors(c, task, r.ReadErrors(ctx, task, 0))
		}
		return
	}
	details, _ := r.Tasks.Describe(ctx, false, task) // the cause is of use as it is
	for _, d := range details {
		if point := d.GetChild(); point.GetPointJob() != "" {
			failure.SetRankErrors(c, task, r.ReadErrors(ctx, point.GetPointJob(), 0))
			c.ExampleTask = strings.TrimSuffix(c.GetExampleTask(), fmt.Sprintf("#%d", point.GetPointRank())) // the task stands for that rank
		}
	}
}

// ReadErrors returns the distinct errors of an attempt of a multi-node job, the cause first. Attempt 0 is the last.
func (r Reader) ReadErrors(ctx context.Context, job string, attempt uint32) []*failure.RankError {
	var ranks []*volleyv1.Child
	var last uint32
	for c, err := range r.Tasks.Children(ctx, &volleyv1.ListChildrenRequest{JobId: job}) {
		if err != nil {
			return nil
		}
		ranks = append(ranks, c)
		for _, a := range c.GetAttempts() {
			last = max(last, a.GetAttempt())
		}
	}
	if attempt == 0 {
		attempt = last
	}
	found := make([][]*failure.RankError, len(ranks))
	var readers errgroup.Group
	readers.SetLimit(parallelReads)
	for i, c := range ranks {
		for _, a := range c.GetAttempts() {
			hasSucceeded := a.ExitCode != nil && a.GetExitCode() == 0 && a.GetStatusReason() == why.Exited
			if a.GetAttempt() == attempt && !hasSucceeded {
				readers.Go(func() error {
					found[i] = r.readRank(ctx, job, c.GetIndex(), a)
					return nil
				})
			}
		}
	}
	_ = readers.Wait() // none fails
	return failure.OrderRankErrors(slices.Concat(found...))
}

func (r Reader) readRank(ctx context.Context, job string, rank uint64, a *volleyv1.Attempt) []*failure.RankError {
	if a.ExitCode == nil && a.GetStatusReason() != "" { // it has never run, or its node is lost
		return failure.FindRankErrors(rank, a, nil, nil)
	}
	task := fmt.Sprintf("%s#%d", job, rank)
	tails := map[volleyv1.LogStream][]byte{}
	sizes := map[volleyv1.LogStream]int64{}
	for m, err := range r.Logs(ctx, Rank{job, rank}, &volleyv1.ReadLogsRequest{JobId: task, Attempt: a.GetAttempt(), TailBytes: tailBytes, MaskSecrets: true}) {
		if err == nil {
			tails[m.GetStream()] = append(tails[m.GetStream()], m.GetData()...)
			sizes[m.GetStream()] = m.GetPosition()
		}
	}
	found := failure.FindRankErrors(rank, a, tails[volleyv1.LogStream_LOG_STREAM_STDOUT], tails[volleyv1.LogStream_LOG_STREAM_STDERR])
	for _, e := range found {
		query := &volleyv1.LogQuery{Stream: e.Stream, Offset: sizes[e.Stream] - int64(e.BytesFromEnd), Length: 1}
		if e.BytesFromEnd == 0 || query.GetOffset() < 0 {
			continue
		}
		for m, err := range r.Logs(ctx, Rank{job, rank}, &volleyv1.ReadLogsRequest{JobId: task, Attempt: a.GetAttempt(), Query: query}) {
			if err != nil {
				break // the time of its end will do
			}
			for _, note := range m.GetExcerpt().GetTimes() {
				e.AtMS = min(e.AtMS, note.GetAtMs())
			}
		}
	}
	return found
}
