// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// followJobLogs prints the output of all tasks of a job or flow until it ends. It only reads: it starts no worker, and
// an interrupt leaves the job running.
func followJobLogs(ctx context.Context, a *app, s *session, job *volleyv1.Job, o logsOptions) error {
	const workerPatience = 3 * time.Second // a background process may be starting
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(workerPatience, func() {
		if d, err := s.Job(ctx, client.Ref{ID: job.GetId()}); err == nil {
			warnNoWorker(a.err, s, d.GetJob())
		}
	}).Stop()
	output := newOutputFollower(a, true, func() { cancel(errInterrupted) })
	output.OnlyFailed = o.failed
	output.OmitsPrefix = o.noPrefix
	whileJobRuns, noteEnd := context.WithCancel(ctx)
	began := time.Now().UnixMilli()
	output.ReadLogs = func(ctx context.Context, ref client.Ref, task *volleyv1.Child, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
		if !client.Terminal(task.GetState()) {
			awaitWorker(whileJobRuns, s)
		}
		ofTask := o
		if isNew := task.GetAttempts()[0].GetStartedAt() > began; isNew && !o.failed { // --tail cuts only the past
			ofTask.tail = 0
		}
		return followTaskLogs(newLogReader(ctx, s, ref), ofTask, proto.CloneOf(req).GetAfter())
	}
	stop := output.Start(ctx, s.Client, job.GetId())
	var err error
	for _, watchErr := range s.Watch(ctx, job.GetId(), time.Second) {
		err = watchErr
	}
	noteEnd()
	stop(err == nil)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// awaitWorker waits until a process runs the folder's tasks. Until then, a task that is queued again has only its old output.
func awaitWorker(ctx context.Context, s *session) {
	const pause = 250 * time.Millisecond
	for s.LacksWorker() {
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// followTaskLogs yields the output of a task until it ends. printed is where an earlier call has broken off, or nil.
func followTaskLogs(read logReader, o logsOptions, printed []*volleyv1.LogPosition) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	req := &volleyv1.ReadLogsRequest{Attempt: o.attempt, Streams: o.streams(), Follow: true, After: printed}
	if o.tail == 0 || len(printed) > 0 {
		return read(req)
	}
	return func(yield func(*volleyv1.ReadLogsResponse, error) bool) {
		tails, err := readTails(read, o)
		if err != nil && client.Kind(err) != client.NotFound { // it may not have started
			yield(nil, err)
			return
		}
		if !resumeAfterTails(req, tails) {
			tails = nil
		}
		for _, t := range tails {
			if len(t.lines) == 0 {
				continue
			}
			if !yield(&volleyv1.ReadLogsResponse{Index: t.end.Index, Stream: t.end.Stream, Attempt: t.end.Attempt, Position: t.end.Bytes, Data: t.lines}, nil) {
				return
			}
		}
		read(req)(yield)
	}
}
