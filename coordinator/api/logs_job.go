// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// logPageTasks is how many tasks' logs are requested at once.
	logPageTasks = 4096
	// logPageNodes is how many nodes are asked at once. Each may send ahead up to
	// the flow-control window of a request, 1 MiB.
	logPageNodes = 16
	// logMessageBytes is the amount of buffered output that triggers a message to
	// the client.
	logMessageBytes = 64 << 10
)

// jobLogs reads the output of the tasks of a job, page after page.
type jobLogs struct {
	engine  Engine
	fetcher *logFetcher
	job     uint64
	states  []volleyv1.JobState
	// each is the request that applies to every task.
	each *volleyv1.ReadLogsRequest
	// next is the first position of the next page, if there are more.
	next uint64
	more bool
	// end is the first position that is not wanted.
	end uint64
	// reportsMissing is ReadJobLogsRequest.report_missing.
	reportsMissing bool

	send func(*volleyv1.ReadJobLogsResponse) error
	// logs are buffered for sending and hold bytes of text. failed is the error
	// of a failed send.
	logs   []*volleyv1.TaskLog
	bytes  int
	failed error
}

// loggedTask is a task of the job, and where its output is.
type loggedTask struct {
	// deleted: its result is reused from a job that no longer exists. Other tasks may well have no output
	// of their own, if they shared a process.
	deleted bool
	// index is the task's own.
	index uint64
	at    attemptLocation
	// lost is why the output cannot be located. It is reported for reused
	// results.
	lost error
}

// locate finds the output of the next tasks.
func (r *jobLogs) locate(ctx context.Context) (tasks []loggedTask, err error) {
	err = request.ViewJobByNumber(ctx, r.engine, r.job, func(st *state.State, j *state.Job) {
		nodes := map[uint32]bool{}
		for scanned := 0; scanned < maxScan && len(tasks) < logPageTasks; scanned++ {
			if scanned&0x3ff == 0 {
				r.next = j.NextTouched(r.next)
			}
			r.more = r.next < j.Size && r.next < r.end
			if !r.more {
				return
			}
			if len(r.states) == 0 || slices.Contains(r.states, j.TaskState(st, r.next)) {
				t := loggedTask{index: j.IndexAt(r.next)}
				t.at, _, t.lost = locateAttempt(st, j, new(r.next), r.each, 0)
				if t.lost == nil && !nodes[t.at.worker] {
					if len(nodes) == logPageNodes {
						return
					}
					nodes[t.at.worker] = true
				}
				t.deleted = t.at.reused && (t.lost != nil || st.Job(t.at.job) == nil)
				if t.lost == nil || t.deleted {
					tasks = append(tasks, t)
				}
			}
			r.next++
		}
	})
	return tasks, err
}

// readPage sends the output of tasks in their order. Each node is asked once.
func (r *jobLogs) readPage(ctx context.Context, tasks []loggedTask) error {
	ctx, cancel := context.WithCancel(ctx)
	attempts := map[uint32][]attemptLocation{}
	for _, t := range tasks {
		if t.lost == nil {
			attempts[t.at.worker] = append(attempts[t.at.worker], t.at)
		}
	}
	nodes := map[uint32]*nodeLogs{}
	for worker, list := range attempts {
		nodes[worker] = r.fetcher.fetchBatch(ctx, r.each, list, r.flush)
	}
	defer func() {
		cancel()
		for _, n := range nodes {
			n.close()
		}
	}()
	for _, t := range tasks {
		err := t.lost
		if err == nil {
			err = nodes[t.at.worker].read(ctx, t.at, func(m *volleyv1.TaskOutput) error {
				r.add(&volleyv1.TaskLog{Index: t.index, Attempt: t.at.attempt, Stream: m.GetStream(), Data: m.GetData()})
				return r.failed
			})
		}
		switch st := status.Convert(err); {
		case ctx.Err() != nil:
			return request.ToStatus(ctx.Err())
		case r.failed != nil:
			return r.failed
		case err != nil && r.isReported(t, st.Code()):
			r.add(&volleyv1.TaskLog{Index: t.index, Attempt: t.at.attempt, ErrorCode: int32(st.Code()), Error: st.Message()})
		}
	}
	r.flush()
	return r.failed
}

// isReported reports whether the client is told that reading a task has failed with this code.
func (r *jobLogs) isReported(t loggedTask, code codes.Code) bool {
	return code != codes.NotFound || t.deleted || r.reportsMissing
}

func (r *jobLogs) add(l *volleyv1.TaskLog) {
	r.logs = append(r.logs, l)
	if r.bytes += len(l.GetData()) + len(l.GetError()); r.bytes >= logMessageBytes {
		r.flush()
	}
}

// flush sends the buffered logs.
func (r *jobLogs) flush() {
	if len(r.logs) > 0 && r.failed == nil {
		r.failed = r.send(&volleyv1.ReadJobLogsResponse{Logs: r.logs})
	}
	r.logs, r.bytes = nil, 0
}
