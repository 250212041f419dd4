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
	// probed is when the worker was probed, in Unix nanoseconds; 0 once the
	// engine knows of an answer.
	probed atomic.Int64
	// touched is when engine.Touch was last called. Only the receiver uses it.
	touched time.Time
	// badSamplesLogged limits the warning to one per session. Only the receiver
	// uses it.
	samplesRefused bool
	samples        samples
	// reclaimed has the idle tasks whose preemption was proposed; reclaimedAt is
	// the last check. Only the receiver uses them.
	reclaimed   map[TaskRef]bool
	reclaimedAt time.Time

	// done is closed by close, which sets err before.
	done chan struct{}
	once sync.Once
	err  error

	mu sync.Mutex
	// next accumulates everything for the next message while the sender is busy.
	// wake has capacity 1.
	next *volleyv1.ConnectResponse
	wake chan struct{}
	// jobs whose spec was sent in this session.
	jobs map[uint64]bool
	logs map[uint64]*logReader
	// outputStore names the shared output store that the worker can read.
	outputStore string
	// disk is the shortage that keeps the worker from starting tasks, or nil.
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
			why = err // the coordinator is stopping, not the node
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
		// A later entry has purged the job. So this worker has lost the lease, and
		// its session ends with this batch or the next.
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

// send writes queued messages until the session ends.
func (s *session) send() {
	welcomed := false
	for {
		select {
		case <-s.done:
			return
		case <-s.wake:
		}
		if !welcomed {
			// Revocations caused by the Hello are released in the same batch as the
			// welcome and must be sent with it: a welcomed worker starts the tasks
			// that it holds.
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

// maxSpecs bounds the job specs in one message, in bytes.
const maxSpecs = 8 << 20

// splitMessage splits a message whose specs exceed maxSpecs. If the transport
// rejected it, the same message would be built after every reconnect. The order
// of handling is kept: welcome, specs, everything else. Revocations that drop a
// lease stay with the welcome, after which the worker starts the tasks that it
// holds. Those leases no longer exist, so no grant in between can refer to
// them.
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
	// Any message is a sign of life. Log chunks come by the thousand, so the
	// engine is told only periodically.
	if now := time.Now(); m.GetHeartbeat() || s.probed.Swap(0) != 0 || now.Sub(s.touched) >= s.d.engine.WorkerLease()/touchesPerLease {
		s.touched = now
		if err := s.d.engine.Touch(ctx, node, epoch); err != nil {
			return s.d.unavailable(err)
		}
	}
	if m.GetMachine() != nil {
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: &journalv1.WorkerMachine{
			NodeId: node, Epoch: epoch, Session: s.number, Machine: m.GetMachine(),
		}}}, nil) // if rejected, a newer session has sent it in its Hello
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if m.GetReport() != nil {
		r := s.d.replaceMalformed(s.hello.GetName(), m.GetReport())
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: node, Epoch: epoch, Session: s.number, Report: r,
		}}}, nil) // acknowledged by an effect; if rejected, a newer session repeats it
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if u := m.GetLeaseUses(); len(u) > 0 {
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
			NodeId: node, Epoch: epoch, Session: s.number, Leases: u,
		}}}, nil) // if rejected, a newer session repeats it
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
		if err := s.d.engine.View(ctx, func(st *state.State) { answer.Jobs = st.Unneeded(left.GetJobs()) }); err == nil { // on error the worker asks again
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
	// A drain request from a replaced session must not apply to the newer one,
	// which sends its own.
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
