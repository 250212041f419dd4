// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxFollowedRanks bounds the ranks followed by one call. Each costs two
	// streams to its worker and a buffer for an unfinished line.
	maxFollowedRanks = 1024
	// maxLine is the length in bytes at which an unfinished line is cut.
	maxLine = 16 << 10
)

// rankLogs merges the output of all ranks of a multi-node job, in whole lines.
// Existing output is sent rank by rank, followed output as it arrives. Only the
// unfinished last line of a rank is buffered, so a rank that never ends a line
// costs maxLine bytes and blocks no other.
type rankLogs struct {
	engine  Engine
	hub     *hub
	fetcher *logFetcher
	job     uint64
	size    uint64
	req     *volleyv1.ReadLogsRequest

	mu     sync.Mutex // serialises Send
	stream grpc.ServerStreamingServer[volleyv1.ReadLogsResponse]

	// sent is set once the output of any rank was read, even if empty. none is
	// why the first rank without output has none. lost is the first error in
	// reading a rank's output.
	sent       bool
	none, lost error
}

func newRankLogs(s *logService, j *state.Job, req *volleyv1.ReadLogsRequest, stream grpc.ServerStreamingServer[volleyv1.ReadLogsResponse]) *rankLogs {
	return &rankLogs{engine: s.engine, hub: s.hub, fetcher: s.fetcher, job: j.ID, size: j.Size, req: req, stream: stream}
}

func (r *rankLogs) run(ctx context.Context) error {
	if r.req.GetFollow() {
		return r.follow(ctx)
	}
	for next := uint64(0); next < r.size; {
		found, err := r.locate(ctx, &next)
		if err != nil {
			return err
		}
		for _, at := range found {
			if err := r.recordEnd(ctx, rankEnd{at, r.copyRank(ctx, at, r.req.GetTailBytes())}); err != nil {
				return err
			}
		}
	}
	return r.finalError()
}

// finalError is the error of the whole call. Ranks without output are not an
// error if others have some.
func (r *rankLogs) finalError() error {
	if r.lost != nil || r.sent {
		return r.lost
	}
	return r.none
}

type rankEnd struct {
	at  attemptLocation
	err error
}

// recordEnd records the outcome of reading one rank. Output that was lost with
// its node does not stop the other ranks; it is reported at the end.
func (r *rankLogs) recordEnd(ctx context.Context, e rankEnd) error {
	switch st := status.Convert(e.err); {
	case ctx.Err() != nil:
		return request.ToStatus(ctx.Err())
	case e.err == nil:
		r.sent = true
	case r.lost == nil:
		r.lost = status.Errorf(st.Code(), "rank %d, attempt %d: %s", e.at.index, e.at.attempt, st.Message())
	}
	return nil
}

// ranksPerView is how many ranks one view locates.
const ranksPerView = 1024

// locate finds the output of up to ranksPerView ranks, starting at *next.
func (r *rankLogs) locate(ctx context.Context, next *uint64) (found []attemptLocation, err error) {
	err = request.ViewJobByNumber(ctx, r.engine, r.job, func(st *state.State, j *state.Job) {
		for n := 0; n < ranksPerView && *next < r.size; n++ {
			at, _, err := locateAttempt(st, j, next, r.req, 0)
			if err == nil && at.attempt > 0 {
				found = append(found, at)
			}
			r.none = cmp.Or(r.none, err)
			*next++
		}
	})
	return found, err
}

// follow copies every rank for as long as it writes, and continues with the
// next attempt when the job is retried.
func (r *rankLogs) follow(ctx context.Context) error {
	if r.size > maxFollowedRanks {
		return request.Invalid("job_id %q has %d ranks, at most %d can be followed at once: name one, as in %d#0", request.Clip(r.req.GetJobId()), r.size, maxFollowedRanks, r.job)
	}
	ctx, cancel := context.WithCancel(ctx)
	f := rankFollower{rankLogs: r, after: make([]uint32, r.size), active: map[uint64]bool{}, ends: make(chan rankEnd)}
	err := f.loop(ctx)
	cancel()
	for range f.active { // they use the stream, so they must end before the handler returns
		<-f.ends
	}
	return err
}

type rankFollower struct {
	*rankLogs
	// after is the last attempt that was sent, by rank.
	after  []uint32
	active map[uint64]bool
	ends   chan rankEnd
}

func (f *rankFollower) loop(ctx context.Context) error {
	var w *watcher
	defer func() {
		if w != nil {
			w.close()
		}
	}()
	for {
		var found []attemptLocation
		var waits bool
		var published <-chan struct{}
		f.none = nil // ranks that had not started may have by now
		err := request.ViewJobByNumber(ctx, f.engine, f.job, func(st *state.State, j *state.Job) {
			if w == nil {
				w, _ = f.hub.watch(st, j, defaultInterval)
			}
			_, published = w.newest()
			for i := range f.size {
				if f.active[i] || f.after[i] > 0 && f.req.GetAttempt() > 0 {
					continue
				}
				req := f.req
				if last := lastRead(req, i); last > 0 && f.after[i] == 0 && req.GetAttempt() == 0 {
					req = &volleyv1.ReadLogsRequest{JobId: req.GetJobId(), Follow: true, Attempt: last} // finish this attempt first
				}
				at, wait, err := locateAttempt(st, j, &i, req, f.after[i])
				switch {
				case err == nil && at.attempt > 0:
					found = append(found, at)
				case wait:
					waits = true
				}
				f.none = cmp.Or(f.none, err)
			}
		})
		if err != nil {
			return err
		}
		for _, at := range found {
			f.start(ctx, at)
		}
		if len(f.active) == 0 && !waits {
			return f.finalError()
		}
		if !waits {
			published = nil
		}
		select {
		case e := <-f.ends:
			delete(f.active, e.at.index)
			f.after[e.at.index] = e.at.attempt
			if err := f.recordEnd(ctx, e); err != nil {
				return err
			}
		case <-published:
		case <-ctx.Done():
			return request.ToStatus(ctx.Err())
		case <-f.hub.closed:
			return errStopping
		}
	}
}

func (f *rankFollower) start(ctx context.Context, at attemptLocation) {
	tail := f.req.GetTailBytes()
	if f.after[at.index] > 0 {
		tail = 0
	}
	f.active[at.index] = true
	go func() { f.ends <- rankEnd{at, f.copyRank(ctx, at, tail)} }()
}

// copyRank sends the output of one attempt of a rank in whole lines.
func (r *rankLogs) copyRank(ctx context.Context, at attemptLocation, tail int64) error {
	rests, cut := map[volleyv1.LogStream][]byte{}, map[volleyv1.LogStream]bool{}
	read := bytesRead(r.req, at.index, at.attempt)
	position := func(which volleyv1.LogStream, held int) int64 {
		if tail > 0 {
			return 0 // the start of a tail is unknown
		}
		return read[which] - int64(held)
	}
	err := r.fetcher.copyAttempt(ctx, r.req, at, tail, maps.Clone(read), func(which volleyv1.LogStream, b []byte) error {
		read[which] += int64(len(b))
		rest := rests[which]
		end := bytes.LastIndexByte(b, '\n') + 1
		if end == 0 && len(rest)+len(b) >= maxLine || len(b)-end >= maxLine {
			end = len(b)
		}
		if end == 0 {
			rests[which] = append(rest, b...)
			return nil
		}
		if err := r.send(at, which, rest, b[:end], position(which, len(b)-end)); err != nil {
			return err
		}
		cut[which] = b[end-1] != '\n'
		rests[which] = append(rest[:0], b[end:]...)
		return nil
	})
	for _, which := range []volleyv1.LogStream{volleyv1.LogStream_LOG_STREAM_STDOUT, volleyv1.LogStream_LOG_STREAM_STDERR} {
		// Terminate an unfinished last line: the next line may come from the rank's
		// next attempt.
		if rest := rests[which]; (len(rest) > 0 || cut[which]) && ctx.Err() == nil {
			if sendErr := r.send(at, which, rest, []byte{'\n'}, position(which, 0)); err == nil {
				err = sendErr
			}
		}
	}
	return err
}

func (r *rankLogs) send(at attemptLocation, which volleyv1.LogStream, rest, data []byte, position int64) error {
	m := &volleyv1.ReadLogsResponse{Stream: which, Index: at.index, Attempt: at.attempt, Position: position, Data: data}
	if len(rest) > 0 {
		m.Data = append(slices.Clip(rest), data...)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stream.Send(m)
}
