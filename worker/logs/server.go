// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
)

const (
	// MaxChunk bounds the bytes of one LogChunk.
	MaxChunk = 64 << 10
	// maxRequests bounds the requests that are served at once.
	maxRequests = 256
	// maxBatchWait is how long the output of several attempts is collected before it is sent: a store
	// may be slow, and the reader waits only so long for the first bytes.
	maxBatchWait = 100 * time.Millisecond
)

// Source is where a Server finds output.
type Source struct {
	Store *output.Store
	Times *output.Timekeeper
	// Resolve returns the attempt under which the output of an attempt is stored: that of a fused process
	// is under its first index.
	Resolve func(output.Ref) output.Ref
	// Workdir returns the working directory of an attempt; empty: it has left none.
	Workdir func(output.Ref) string
	// Archiver reads the output of other workers; nil: this worker has no store for output.
	Archiver *Archiver
	// MeasureSpace answers LogRequest.space; nil: that is refused.
	MeasureSpace func(context.Context) (*volleyv1.PlaceSpace, error)
	// Reread answers LogRequest.reread with its data; nil: that is refused.
	Reread func(context.Context, *volleyv1.LogRequest) ([]byte, error)
	// ReadStacks answers LogRequest.stacks likewise.
	ReadStacks func(context.Context, *volleyv1.LogRequest) ([]byte, error)
	// ServeShell answers LogRequest.shell_ticket, and returns when the shell has ended; nil: that is refused.
	ServeShell func(context.Context, *volleyv1.LogRequest) error
	// SendLeftFiles answers LogRequest.left_files for a result of Workdir; nil: that is refused.
	SendLeftFiles func(w io.Writer, dir string, q *volleyv1.LeftFilesQuery) error
}

// Server answers the log requests of one session.
type Server struct {
	source *Source
	ctx    context.Context // of the session
	chunks chan<- *volleyv1.LogChunk
	wg     sync.WaitGroup

	mu     sync.Mutex
	active map[uint64]*request // by LogRequest.request_id
}

// request is a LogRequest that is being served.
type request struct {
	cancel context.CancelFunc
	// credit is how many bytes may still be sent, guarded by Server.mu. moreCredit wakes spendCredit.
	credit     int64
	moreCredit chan struct{}
}

// NewServer returns a server that sends its answers on chunks until ctx ends. With a nil source it
// refuses all requests.
func NewServer(ctx context.Context, source *Source, chunks chan<- *volleyv1.LogChunk) *Server {
	return &Server{source: source, ctx: ctx, chunks: chunks, active: make(map[uint64]*request)}
}

// Wait blocks until all requests have ended, which they do with the context of the server.
func (s *Server) Wait() { s.wg.Wait() }

// Handle starts a request, cancels it, or adds to its credit.
func (s *Server) Handle(r *volleyv1.LogRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	req := s.active[r.GetRequestId()]
	switch {
	case r.GetCancel():
		if req != nil {
			req.cancel()
		}
		return
	case req != nil:
		req.credit += r.GetCredit()
		select {
		case req.moreCredit <- struct{}{}:
		default:
		}
		return
	case r.GetJob() == 0:
		return // credit for a request that has ended meanwhile
	}
	ctx, cancel := context.WithCancel(s.ctx)
	req = &request{cancel: cancel, credit: r.GetCredit(), moreCredit: make(chan struct{}, 1)}
	refused := ""
	switch {
	case len(s.active) >= maxRequests:
		refused = "the worker serves too many log requests; try again later"
	case s.source == nil:
		refused = "this worker keeps no output"
	}
	s.active[r.GetRequestId()] = req
	s.wg.Go(func() {
		defer cancel()
		last := &volleyv1.LogChunk{RequestId: r.GetRequestId(), End: true, Error: refused}
		if refused == "" {
			if err := s.serve(ctx, r, req); err != nil && ctx.Err() == nil {
				last.Error = err.Error()
				if errors.Is(err, output.ErrNotFound) {
					last.ErrorReason = volleyv1.RefusalReason_REFUSAL_REASON_LOG_NOT_FOUND
				}
			}
		}
		s.mu.Lock()
		delete(s.active, r.GetRequestId())
		s.mu.Unlock()
		if s.ctx.Err() == nil {
			// Not when the session ends: an end that got through at the last moment would make
			// truncated output look complete.
			_ = s.send(s.ctx, last)
		}
	})
}

func (s *Server) send(ctx context.Context, c *volleyv1.LogChunk) error {
	select {
	case s.chunks <- c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// spendCredit waits until the request has credit, and takes up to n bytes of it.
func (s *Server) spendCredit(ctx context.Context, req *request, n int) (int, error) {
	for {
		s.mu.Lock()
		got := int(min(int64(n), req.credit))
		req.credit -= int64(got)
		s.mu.Unlock()
		if got > 0 {
			return got, nil
		}
		select {
		case <-req.moreCredit:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// serve streams the output of one attempt, or of several.
func (s *Server) serve(ctx context.Context, r *volleyv1.LogRequest, req *request) error {
	if path := r.GetSharedPath(); path != "" {
		if why := whyUnreadable(ctx, path); why != "" {
			return s.send(ctx, &volleyv1.LogChunk{RequestId: r.GetRequestId(), Data: []byte(why)})
		}
		return nil
	}
	if r.GetWorkdir() {
		if dir := s.source.Workdir(s.source.refOf(r)); dir != "" {
			return s.send(ctx, &volleyv1.LogChunk{RequestId: r.GetRequestId(), Data: []byte(dir)})
		}
		return nil
	}
	return s.source.answer(ctx, r, func(b []byte) error {
		for len(b) > 0 {
			n, err := s.spendCredit(ctx, req, min(len(b), MaxChunk))
			if err != nil {
				return err
			}
			// A copy: the store uses b again while the chunk waits.
			c := &volleyv1.LogChunk{RequestId: r.GetRequestId(), Data: append([]byte(nil), b[:n]...)}
			if err := s.send(ctx, c); err != nil {
				return err
			}
			b = b[n:]
		}
		return nil
	})
}

// refOf returns the attempt under which the output that a request names is stored.
func (s *Source) refOf(r *volleyv1.LogRequest) output.Ref {
	ref := output.Ref{Job: r.GetJob(), Index: r.GetIndex(), Attempt: r.GetAttempt()}
	if r.GetNodeId() == "" {
		return s.Resolve(ref)
	}
	return ref
}

// answer emits the output that a request asks for. For that of another node it needs only the Archiver.
func (s *Source) answer(ctx context.Context, r *volleyv1.LogRequest, emit func([]byte) error) error {
	if r.GetSpace() && s.MeasureSpace != nil {
		space, err := s.MeasureSpace(ctx)
		if err != nil {
			return err
		}
		data, err := proto.Marshal(space)
		if err != nil {
			return err
		}
		return emit(data)
	}
	if r.GetLeftFiles() != nil && s.SendLeftFiles != nil {
		return s.SendLeftFiles(writerFunc(emit), s.Workdir(s.refOf(r)), r.GetLeftFiles())
	}
	if r.GetShellTicket() != "" && s.ServeShell != nil {
		return s.ServeShell(ctx, r)
	}
	if r.GetStacks() != nil && s.ReadStacks != nil {
		data, err := s.ReadStacks(ctx, r)
		if err != nil {
			return err
		}
		return emit(data)
	}
	if r.GetReread() != nil && s.Reread != nil {
		data, err := s.Reread(ctx, r)
		if err != nil {
			return err
		}
		return emit(data)
	}
	node, ref, from := r.GetNodeId(), s.refOf(r), -max(0, r.GetTailBytes())
	if q := r.GetQuery(); q != nil {
		x, err := readExcerpt(ctx, s, node, ref, q)
		if err != nil {
			return err
		}
		b, err := proto.Marshal(x)
		if err != nil {
			return err
		}
		return emit(b)
	}
	if len(r.GetAttempts()) > 0 {
		return s.serveAttempts(ctx, r, emit)
	}
	which := r.GetStream()
	if r.GetSkipBytes() > 0 && len(r.GetStreams()) == 1 {
		which, from = r.GetStreams()[0], r.GetSkipBytes()
	}
	stream, err := streamOf(which)
	if err != nil {
		return err
	}
	if node != "" {
		return s.Archiver.read(ctx, node, ref, stream, from, writerFunc(emit))
	}
	if r.GetFollow() {
		return s.Store.Follow(ctx, ref, stream, from, emit)
	}
	_, err = s.Store.Read(ref, stream, from, writerFunc(emit))
	return err
}

// serveAttempts streams the output of several attempts as a sequence of TaskOutput.
func (s *Source) serveAttempts(ctx context.Context, r *volleyv1.LogRequest, emit func([]byte) error) error {
	var reader *output.Reader
	if r.GetNodeId() == "" {
		reader = s.Store.NewReader()
		defer reader.Close()
	}
	w := &taskOutputWriter{emit: emit, flushed: time.Now()}
	for a := range slices.Chunk(r.GetAttempts(), 3) {
		if len(a) != 3 {
			return errors.New("log request has an incomplete attempt")
		}
		ref := output.Ref{Job: a[0], Index: a[1], Attempt: uint32(a[2])}
		end := &volleyv1.TaskOutput{End: true}
		if err := s.readAttempt(ctx, r, ref, reader, w); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			end.Error = err.Error()
		}
		if err := w.write(end); err != nil {
			return err
		}
	}
	return w.flush()
}

// readAttempt writes the streams of one attempt, one after the other.
func (s *Source) readAttempt(ctx context.Context, r *volleyv1.LogRequest, ref output.Ref, reader *output.Reader, w *taskOutputWriter) error {
	node := r.GetNodeId()
	if node == "" {
		ref = s.Resolve(ref)
	}
	from := -max(0, r.GetTailBytes())
	for _, which := range r.GetStreams() {
		stream, err := streamOf(which)
		if err != nil {
			return err
		}
		write := func(b []byte, position int64) error {
			return w.write(&volleyv1.TaskOutput{Stream: which, Data: b, Position: position})
		}
		if node == "" {
			err = reader.Read(ref, stream, from, write)
		} else {
			err = s.Archiver.read(ctx, node, ref, stream, from, writerFunc(func(b []byte) error { return write(b, 0) }))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func streamOf(s volleyv1.LogStream) (output.Stream, error) {
	switch s {
	case volleyv1.LogStream_LOG_STREAM_STDOUT:
		return output.Stdout, nil
	case volleyv1.LogStream_LOG_STREAM_STDERR:
		return output.Stderr, nil
	default:
		return 0, errors.New("log request names no stream")
	}
}

type writerFunc func([]byte) error

func (f writerFunc) Write(b []byte) (int, error) {
	if err := f(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// taskOutputWriter batches TaskOutput messages, each prefixed with its length.
type taskOutputWriter struct {
	emit    func([]byte) error
	buf     []byte
	flushed time.Time
}

func (w *taskOutputWriter) write(m *volleyv1.TaskOutput) (err error) {
	w.buf = protowire.AppendVarint(w.buf, uint64(proto.Size(m)))
	if w.buf, err = (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(w.buf, m); err != nil {
		return err
	}
	if len(w.buf) < MaxChunk && time.Since(w.flushed) < maxBatchWait {
		return nil
	}
	return w.flush()
}

func (w *taskOutputWriter) flush() error {
	err := w.emit(w.buf)
	w.buf, w.flushed = w.buf[:0], time.Now()
	return err
}
