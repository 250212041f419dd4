// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// session is one stream of one worker.
type session struct {
	d      *Dispatcher
	hello  *volleyv1.Hello
	stream grpc.BidiStreamingServer[volleyv1.ConnectRequest, volleyv1.ConnectResponse]
	// worker and number are set by attach.
	worker  uint32
	number  uint64
	permits *permitPeer

	heard atomic.Int64 // Unix nanoseconds
	// probed is when the worker was asked for a sign of life of which the engine
	// has not heard, 0: it was not.
	probed atomic.Int64
	// touched is when the engine was last told that the worker lives. Only the
	// receiver uses it.
	touched time.Time
	// samplesRefused: malformed samples were logged already. Only the receiver uses it.
	samplesRefused bool
	samples        samples
	// reclaimed are idle tasks whose end was asked for, as of reclaimedAt. Only the
	// receiver uses them.
	reclaimed   map[TaskRef]bool
	reclaimedAt time.Time

	// done is closed by close, which sets err before.
	done chan struct{}
	once sync.Once
	err  error

	mu sync.Mutex
	// next gathers what the sender takes with one message: batching by
	// readiness. wake has room for one token.
	next *volleyv1.ConnectResponse
	wake chan struct{}
	// jobs whose spec was sent in this session.
	jobs map[uint64]bool
	logs map[uint64]*logReader
	// outputStore is the worker's word of the same name.
	outputStore string
	// disk is why no task starts there; nil: there is room.
	disk *volleyv1.DiskShortage
	// lastLog numbers the log requests.
	lastLog uint64
}

func newSession(d *Dispatcher, h *volleyv1.Hello, stream grpc.BidiStreamingServer[volleyv1.ConnectRequest, volleyv1.ConnectResponse]) *session {
	s := &session{
		d: d, hello: h, stream: stream, done: make(chan struct{}), wake: make(chan struct{}, 1),
		jobs: map[uint64]bool{}, logs: map[uint64]*logReader{},
	}
	s.permits = s.permitPeer()
	s.samples.begin(h)
	s.noteHeard()
	return s
}

func (s *session) noteHeard()           { s.heard.Store(time.Now().UnixNano()) }
func (s *session) lastHeard() time.Time { return time.Unix(0, s.heard.Load()) }

// close ends the session with a reason. Only the first call counts.
func (s *session) close(err error) {
	s.once.Do(func() {
		s.err = err
		close(s.done)
		s.mu.Lock()
		why := errNodeLost
		if status.Code(err) == codes.Unavailable {
			why = err // the coordinator goes, not the node
		}
		for _, l := range s.logs {
			l.fail(why)
		}
		s.logs = nil
		s.mu.Unlock()
	})
}

// queue adds to the next message.
func (s *session) queue(add func(*volleyv1.ConnectResponse)) {
	s.mu.Lock()
	if s.next == nil {
		s.next = &volleyv1.ConnectResponse{}
	}
	add(s.next)
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *session) grant(st *state.State, g *volleyv1.Grant) {
	j := st.Job(g.GetJob())
	if j == nil {
		// Purged by an entry after the grant: then this worker has lost what
		// was granted, and its session ends with the same batch or the next.
		return
	}
	s.queue(func(m *volleyv1.ConnectResponse) {
		s.addJobSpec(m, j)
		m.Grants = append(m.Grants, g)
	})
}

// addJobSpec adds the job's specification to the message, unless this session has sent it.
func (s *session) addJobSpec(m *volleyv1.ConnectResponse, j *state.Job) {
	if s.jobs[j.ID] {
		return
	}
	s.jobs[j.ID] = true
	m.Jobs = append(m.Jobs, &volleyv1.WorkerJob{Job: j.ID, JobId: j.IDString(), Spec: j.Spec, Size: j.Size, Secrets: s.d.secretsOf(j)})
}

func (s *session) forget(e state.ForgetEffect) {
	s.queue(func(m *volleyv1.ConnectResponse) {
		if e.Delete {
			m.DeleteJobs = append(m.DeleteJobs, e.Job)
			return
		}
		delete(s.jobs, e.Job)
		m.ForgetJobs = append(m.ForgetJobs, e.Job)
	})
}

// send writes what has gathered until the session ends.
func (s *session) send() {
	welcomed := false
	for {
		select {
		case <-s.done:
			return
		case <-s.wake:
		}
		if !welcomed {
			// What its Hello has made void is released with the welcome, and has to go
			// with it: a worker that is welcome starts what it holds.
			welcomed = true
			s.d.awaitRelease()
		}
		s.mu.Lock()
		m := s.next
		s.next = nil
		s.mu.Unlock()
		if m == nil {
			continue
		}
		for _, part := range splitMessage(m) {
			if err := s.stream.Send(part); err != nil {
				s.close(err)
				return
			}
		}
	}
}

// maxSpecs bounds the specs in one message.
const maxSpecs = 8 << 20

// splitMessage cuts a message whose specs together are larger than a message may be:
// one that the transport refuses would be made again after every reconnect.
// The order of handling is kept: welcome, specs, all else; but what a Hello has made
// void goes with the welcome, after which the worker starts what it holds. Those
// are leases that are no more, so no grant in between can be of one.
func splitMessage(m *volleyv1.ConnectResponse) []*volleyv1.ConnectResponse {
	var parts []*volleyv1.ConnectResponse
	size, first := 0, 0
	for n, j := range m.GetJobs() {
		size += proto.Size(j)
		if size > maxSpecs && n > first {
			parts = append(parts, &volleyv1.ConnectResponse{Jobs: m.Jobs[first:n]})
			size, first = proto.Size(j), n
		}
	}
	if len(parts) > 0 {
		parts[0].Welcome, parts[0].ReportEveryMs, m.Welcome = m.Welcome, m.ReportEveryMs, nil
		parts[0].Revoked, m.Revoked = m.Revoked, nil
		m.Jobs = m.Jobs[first:]
		for _, r := range m.GetRevokes() {
			if r.GetDrop() {
				parts[0].Revokes = append(parts[0].Revokes, r)
			}
		}
		m.Revokes = slices.DeleteFunc(m.GetRevokes(), (*volleyv1.Revoke).GetDrop)
	}
	return append(parts, m)
}

// receive reads until the stream ends. It returns nil after a good-bye.
func (s *session) receive(ctx context.Context) error {
	for {
		m, err := s.stream.Recv()
		if errors.Is(err, io.EOF) {
			return status.Error(codes.Canceled, "the worker closed the stream")
		}
		if err != nil {
			return err
		}
		s.noteHeard()
		if err := s.handle(ctx, m); err != nil {
			return err
		}
		if m.GetBye() {
			return nil
		}
	}
}

// touchesPerLease is how many times within a worker's lease the engine is told that
// the worker lives.
const touchesPerLease = 10

// handle passes on all parts of one message of the worker. An error ends the session.
func (s *session) handle(ctx context.Context, m *volleyv1.ConnectRequest) error {
	node, epoch := s.hello.GetNodeId(), s.hello.GetEpoch()
	for _, c := range m.GetLogs() {
		s.handleLogChunk(c)
	}
	// Any message is a sign of life. Those that carry only output come by the
	// thousand; once in a while is enough for the engine to hear of it.
	if now := time.Now(); m.GetHeartbeat() || s.probed.Swap(0) != 0 || now.Sub(s.touched) >= s.d.engine.WorkerLease()/touchesPerLease {
		s.touched = now
		if err := s.d.engine.Touch(ctx, node, epoch); err != nil {
			return s.d.unavailable(err)
		}
	}
	if m.GetMachine() != nil {
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: &journalv1.WorkerMachine{
			NodeId: node, Epoch: epoch, Session: s.number, Machine: m.GetMachine(),
		}}}, nil) // refused: a newer session has taken over, whose Hello has said it
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if m.GetReport() != nil {
		r := s.d.replaceMalformed(s.hello.GetName(), m.GetReport())
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: node, Epoch: epoch, Session: s.number, Report: r,
		}}}, nil) // acknowledged by an effect; refused: a newer session has taken over, which repeats it
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if u := m.GetLeaseUses(); len(u) > 0 {
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
			NodeId: node, Epoch: epoch, Session: s.number, Leases: u,
		}}}, nil) // refused: a newer session has taken over, which says it again
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if len(m.GetDeviceEvents()) > 0 {
		if err := s.handleDeviceEvents(ctx, m.GetDeviceEvents()); err != nil {
			return err
		}
	}
	if m.GetOutputStore() != "" {
		s.mu.Lock()
		s.outputStore = m.GetOutputStore()
		s.mu.Unlock()
	}
	if m.GetDisk() != nil {
		s.mu.Lock()
		if s.disk = m.GetDisk(); s.disk.GetPath() == "" {
			s.disk = nil
		}
		s.mu.Unlock()
	}
	if left := m.GetLeftJobs(); left != nil {
		answer := &volleyv1.JobList{}
		if err := s.d.engine.View(ctx, func(st *state.State) { answer.Jobs = st.Unneeded(left.GetJobs()) }); err == nil { // or it asks again
			s.queue(func(m *volleyv1.ConnectResponse) { m.UnneededJobs = answer })
		}
	}
	if m.GetSamples() != nil {
		s.handleSamples(m.GetSamples())
	}
	if m.GetTaskSamples() != nil {
		s.handleTaskSamples(m.GetTaskSamples())
	}
	if err := s.reclaimIfDue(ctx); err != nil {
		return err
	}
	if r := m.GetGangReady(); len(r) > 0 {
		if err := s.handleMultiNodeReady(ctx, r); err != nil {
			return err
		}
	}
	if r := m.GetPermits(); r != nil {
		if err := s.d.permits.request(ctx, permit.Source(s.worker), s.permits, r); err != nil {
			return s.d.unavailable(err)
		}
	}
	if m.GetHeartbeat() {
		s.queue(func(m *volleyv1.ConnectResponse) { m.Heartbeat = true })
	}
	// One of a session that was replaced is not for the session that replaced it,
	// which says it again.
	if (m.GetDrain() || m.GetReady()) && s.isCurrent() {
		_, err := s.d.engine.DoInOrder(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: &journalv1.WorkerDrain{NodeId: node, Epoch: epoch, Drain: m.GetDrain()}}})
		if err != nil && !errors.Is(err, state.ErrNotFound) {
			return s.d.unavailable(err)
		}
	}
	// After the drain, so that the next attempt does not come back to this machine.
	if err := s.handleLeavingMultiNodeJobs(ctx, m.GetLeavingGangs()); err != nil {
		return err
	}
	if m.GetBye() {
		// In order: a good-bye that overtook the last report would have its tasks
		// run again.
		_, err := s.d.engine.DoInOrder(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: node, Epoch: epoch, AtMs: time.Now().UnixMilli()}}})
		if err != nil && !errors.Is(err, state.ErrNotFound) {
			return s.d.unavailable(err)
		}
	}
	return nil
}

func (s *session) isCurrent() bool {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	return s.d.sessions[s.worker] == s
}
