// SPDX-License-Identifier: Apache-2.0

package console

import (
	"context"
	"fmt"
	"iter"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/rankerrors"
	"github.com/volley-batch/volley/internal/text/failure"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A shownCause is why a job or a step has failed, with the end of its example's output if that could be read.
type shownCause struct {
	*volleyv1.Cause
	Tail, TaskAddress string
}

// readCause completes a cause from that output. It returns nil for nil.
func readCause(r *request, cause *volleyv1.Cause) *shownCause {
	if cause == nil {
		return nil
	}
	shown := &shownCause{Cause: cause}
	if cause.GetExampleTask() == "" {
		return shown
	}
	addRankErrors(r, cause)
	ctx, cancel := context.WithTimeout(r.Context(), tailReadTimeout)
	defer cancel()
	task, err := r.client.Resolve(ctx, cause.GetExampleTask())
	if err != nil {
		return shown
	}
	shown.TaskAddress = fmt.Sprintf("jobs/%s/tasks/%d", task.ID, task.Index)
	if output, err := readOutputEnd(ctx, r, task); err == nil {
		failure.AddOutput(cause, output.stdout, output.stderr)
		_, shown.Tail = output.lastLines()
	}
	return shown
}

func addRankErrors(r *request, cause *volleyv1.Cause) {
	ctx, cancel := context.WithTimeout(r.Context(), tailReadTimeout)
	defer cancel()
	readLogs := func(ctx context.Context, rank rankerrors.Rank, req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
		return r.session.Logs(ctx, client.Ref{ID: rank.Job, Index: rank.Index, Child: true, Rank: true}, req)
	}
	rankerrors.Reader{Tasks: r.client, Logs: readLogs}.CompleteCause(ctx, cause)
}

// isRepaired reports whether a later job has done the work of a failed one.
func isRepaired(j *volleyv1.Job) bool {
	return j.GetSuccessor().GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED
}
