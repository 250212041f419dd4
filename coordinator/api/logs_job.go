// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protodelim"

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

// ReadJobLogs implements JobService.
func (s *logService) ReadJobLogs(req *volleyv1.ReadJobLogsRequest, stream grpc.ServerStreamingServer[volleyv1.ReadJobLogsResponse]) error {
	r := &jobLogs{
		engine: s.engine, fetcher: s.fetcher, states: req.GetStates(), next: req.GetFirstIndex(), send: stream.Send,
		each: &volleyv1.ReadLogsRequest{JobId: req.GetJobId(), Attempt: req.GetAttempt(), Streams: req.GetStreams(), TailBytes: req.GetTailBytes()},
	}
	if err := checkLogs(r.each); err != nil {
		return err
	}
	if err := checkStates(r.states); err != nil {
		return err
	}
	ctx := stream.Context()
	end := func() {}
	defer func() { end() }()
	if err := viewWholeJob(ctx, s.engine, req.GetJobId(), func(_ *state.State, j *state.Job) {
		r.job, r.more = j.ID, true
		end = s.followers.begin(j.ID, nil)
	}); err != nil {
		return err
	}
	for r.more {
		tasks, err := r.locate(ctx)
		if err == nil {
			err = r.readPage(ctx, tasks)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// jobLogs reads the output of the tasks of a job, page after page.
type jobLogs struct {
	engine Engine
	fetcher *logFetcher
	job    uint64
	states []volleyv1.JobState
	// each is the request that applies to every task.
	each *volleyv1.ReadLogsRequest
	// next is the first index of the next page, if there are more.
	next uint64
	more bool

	send func(*volleyv1.ReadJobLogsResponse) error
	// logs are buffered for sending and hold bytes of text. failed is the error
	// of a failed send.
	logs   []*volleyv1.TaskLog
	bytes  int
	failed error
}

// loggedTask is a task of the job, and where its output is.
type loggedTask struct {
	index uint64
	at    attemptPlace
	// lost is why the output cannot be located. It is reported for reused
	// results.
	lost error
}

// locate finds the output of the next tasks.
func (r *jobLogs) locate(ctx context.Context) (tasks []loggedTask, err error) {
	err = byNumber(ctx, r.engine, r.job, func(st *state.State, j *state.Job) {
		nodes := map[uint32]bool{}
		for scanned := 0; scanned < maxScan && len(tasks) < logPageTasks; scanned++ {
			if scanned&0x3ff == 0 {
				r.next = j.NextTouched(r.next)
			}
			if r.more = r.next < j.Size; !r.more {
				return
			}
			if len(r.states) == 0 || slices.Contains(r.states, j.TaskState(st, r.next)) {
				t := loggedTask{index: r.next}
				t.at, _, t.lost = locate(st, j, &t.index, r.each, 0)
				if t.lost == nil && !nodes[t.at.worker] {
					if len(nodes) == logPageNodes {
						return
					}
					nodes[t.at.worker] = true
				}
				if t.lost == nil || t.at.taken {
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
	attempts := map[uint32][]attemptPlace{}
	for _, t := range tasks {
		if t.lost == nil {
			attempts[t.at.worker] = append(attempts[t.at.worker], t.at)
		}
	}
	nodes := map[uint32]*nodeLogs{}
	for worker, list := range attempts {
		nodes[worker] = r.fetcher.askNode(ctx, r.each, list, r.flush)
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
			return toStatus(ctx.Err())
		case r.failed != nil:
			return r.failed
		case err != nil && (t.at.taken || st.Code() != codes.NotFound):
			r.add(&volleyv1.TaskLog{Index: t.index, Attempt: t.at.attempt, ErrorCode: int32(st.Code()), Error: st.Message()})
		}
	}
	r.flush()
	return r.failed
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

// nodeLogs is a node's response to a request for the output of several tasks.
type nodeLogs struct {
	fetcher *logFetcher
	req  *volleyv1.ReadLogsRequest
	pipe *io.PipeReader
	buf  *bufio.Reader
	done chan struct{}
	// begun is set once the first message was read. err is the error that ended
	// the response.
	begun bool
	err   error
}

// fetchBatch requests the output of several attempts from the node that ran
// them. They must be read in the same order. idle is called before waiting for
// more of the response. The caller must close the result.
func (f *logFetcher) askNode(ctx context.Context, req *volleyv1.ReadLogsRequest, attempts []attemptPlace, idle func()) *nodeLogs {
	ask := &volleyv1.LogRequest{Job: attempts[0].job, Streams: streamsOf(req), TailBytes: req.GetTailBytes()}
	for _, at := range attempts {
		ask.Attempts = append(ask.Attempts, at.job, at.index, uint64(at.attempt))
	}
	in, out := io.Pipe()
	n := &nodeLogs{fetcher: f, req: req, pipe: in, buf: bufio.NewReaderSize(idleReader{in, idle}, logMessageBytes), done: make(chan struct{})}
	go func() {
		defer close(n.done)
		_ = out.CloseWithError(f.readStream(ctx, attempts[0], ask, func(b []byte) error {
			_, err := out.Write(b)
			return err
		}))
	}()
	return n
}

// readTail sends the last bytes of an attempt, with their position.
func (f *logFetcher) readTail(req *volleyv1.ReadLogsRequest, at attemptPlace, stream grpc.ServerStreamingServer[volleyv1.ReadLogsResponse]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	n := f.askNode(ctx, req, []attemptPlace{at}, func() {})
	defer n.close()
	defer cancel()
	return n.read(ctx, at, func(m *volleyv1.TaskOutput) error {
		return stream.Send(&volleyv1.ReadLogsResponse{Stream: m.GetStream(), Data: m.GetData(), Attempt: at.attempt, Position: m.GetPosition()})
	})
}

// idleReader calls idle before each Read.
type idleReader struct {
	io.Reader
	idle func()
}

func (r idleReader) Read(b []byte) (int, error) {
	r.idle()
	return r.Reader.Read(b)
}

// close aborts the response and waits for its goroutine.
func (n *nodeLogs) close() {
	_ = n.pipe.Close()
	<-n.done
}

// read calls send with the output of the next attempt. An attempt that is
// missing from the response is requested separately: the worker may be too old
// for batch requests, or the node is gone and the output is in one of several
// stores.
func (n *nodeLogs) read(ctx context.Context, at attemptPlace, send func(*volleyv1.TaskOutput) error) error {
	sent := false
	for n.err == nil {
		m := &volleyv1.TaskOutput{}
		if n.err = protodelim.UnmarshalFrom(n.buf, m); n.err != nil {
			break
		}
		n.begun = true
		switch {
		case !m.GetEnd():
			sent = true
			if err := send(m); err != nil {
				return err
			}
			continue
		case m.GetError() == "":
			return nil
		case sent:
			return status.Error(codes.FailedPrecondition, m.GetError())
		}
		break
	}
	if sent || !n.begun && status.Code(n.err) == codes.FailedPrecondition && len(n.fetcher.workers.OutputStores(at.worker)) == 0 {
		return toStatus(n.err)
	}
	return n.fetcher.copyAttempt(ctx, n.req, at, n.req.GetTailBytes(), nil, func(which volleyv1.LogStream, b []byte) error {
		return send(&volleyv1.TaskOutput{Stream: which, Data: bytes.Clone(b)}) // b may be reused
	})
}
