// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text"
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
	// lastJobBefore is the newest job at attach. The worker may know those up to it from an earlier session.
	lastJobBefore uint64

	heard atomic.Int64 // Unix nanoseconds
	// probed is when the worker was probed, in Unix nanoseconds; 0 once the
	// engine knows of an answer.
	probed atomic.Int64
	// touched is when engine.Touch was last called. Only the receiver uses it.
	touched time.Time
	// badSamplesLogged limits the warning to one per session. Only the receiver
	// uses it.
	badSamplesLogged bool
	logs             logRequests
	samples          samples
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
	// outputStore names the shared output store that the worker can read.
	outputStore string
	// storeError is why the worker cannot write to that store, or empty.
	storeError string
	// disk is the shortage that keeps the worker from starting tasks, or nil.
	disk *volleyv1.DiskShortage
}

func newSession(d *Dispatcher, h *volleyv1.Hello, stream grpc.BidiStreamingServer[volleyv1.ConnectRequest, volleyv1.ConnectResponse]) *session {
	s := &session{
		d: d, hello: h, stream: stream, done: make(chan struct{}), wake: make(chan struct{}, 1),
		jobs: map[uint64]bool{}, logs: logRequests{readers: map[uint64]*logReader{}},
	}
	s.permits = s.newPermitPeer()
	s.samples.init(h)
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
		why := errNodeLost
		if status.Code(err) == codes.Unavailable {
			why = err // the coordinator is stopping, not the node
		}
		s.logs.close(why)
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
		s.addJobSpec(m, st, j)
		m.Grants = append(m.Grants, g)
	})
}

// addJobSpec adds the job's specification to the message, unless this session has sent it.
func (s *session) addJobSpec(m *volleyv1.ConnectResponse, st *state.State, j *state.Job) {
	if s.jobs[j.ID] {
		return
	}
	s.jobs[j.ID] = true
	m.Jobs = append(m.Jobs, &volleyv1.WorkerJob{
		Job: j.ID, JobId: j.IDString(), Spec: j.Spec, Size: j.MaxSize(), Secrets: s.d.secretsOf(j), User: new(j.User), UnixAccount: j.Place.UnixAccount(),
	})
	if j.HasChangedTimeout() {
		m.JobTimeouts = append(m.JobTimeouts, &volleyv1.JobTimeout{Job: j.ID, TimeoutMs: j.TimeoutMS()})
	}
	if j.IsPaced() {
		m.TaskSizes = append(m.TaskSizes, j.TaskSize())
	}
	if renewed := s.d.renewedCredentialsOf(st, j); renewed != nil {
		m.RenewedCredentials = append(m.RenewedCredentials, renewed)
	}
}

func (s *session) hasSentJob(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.jobs[id]
}

// announceTimeout tells the worker of a job's new time limit, if it may know the job.
func (s *session) announceTimeout(e state.TimeoutEffect) {
	s.mu.Lock()
	mayKnow := s.jobs[e.Job] || e.Job <= s.lastJobBefore
	s.mu.Unlock()
	if mayKnow {
		s.queue(func(m *volleyv1.ConnectResponse) {
			m.JobTimeouts = append(m.JobTimeouts, &volleyv1.JobTimeout{Job: e.Job, TimeoutMs: e.TimeoutMS})
		})
	}
}

// forget tells the worker of those purged jobs that it may know, and of all deleted ones. purged is
// sorted. A large cluster purges thousands of jobs a second, of which each worker has run a few.
func (s *session) forget(purged, deleted []uint64) {
	older, _ := slices.BinarySearch(purged, s.lastJobBefore+1)
	known := slices.Clone(purged[:older])
	s.mu.Lock()
	if newer := purged[older:]; len(newer) < len(s.jobs) {
		known = append(known, slices.DeleteFunc(slices.Clone(newer), func(id uint64) bool { return !s.jobs[id] })...)
	} else {
		for id := range s.jobs {
			if _, found := slices.BinarySearch(newer, id); found {
				known = append(known, id)
			}
		}
	}
	for _, id := range known {
		delete(s.jobs, id)
	}
	s.mu.Unlock()
	if len(known) > 0 || len(deleted) > 0 {
		s.queue(func(m *volleyv1.ConnectResponse) {
			m.ForgetJobs, m.DeleteJobs = append(m.ForgetJobs, known...), append(m.DeleteJobs, deleted...)
		})
	}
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
		parts[0].Limits = m.Limits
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

// maxFaultBytes keeps a faulty worker from filling the journal.
const maxFaultBytes = 400

// touchesPerLease is how many times within a worker's lease the engine is told that
// the worker lives.
const touchesPerLease = 10

// handle passes on all parts of one message of the worker. An error ends the session.
func (s *session) handle(ctx context.Context, m *volleyv1.ConnectRequest) error {
	node, epoch := s.hello.GetNodeId(), s.hello.GetEpoch()
	for _, c := range m.GetLogs() {
		if s.logs.deliver(c) {
			s.stopLog(c.GetRequestId())
		}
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
	if err := journalNodeAccounts(ctx, s, m.GetUnixAccounts()); err != nil {
		return s.d.unavailable(err)
	}
	hintDisk(ctx, s, m) // before the report, whose failed task would be granted to the next node
	if m.GetReport() != nil {
		r := s.d.malformed.replace(s.hello.GetName(), m.GetReport())
		if s.d.scoreReport != nil {
			if err := s.d.scoreReport(ctx, r); err != nil {
				return s.d.unavailable(err)
			}
		}
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: node, Epoch: epoch, Session: s.number, Report: r,
		}}}, nil) // acknowledged by an effect; if rejected, a newer session repeats it
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if u := m.GetLeaseUses(); len(u)+len(m.GetCpuLoans()) > 0 {
		err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_LeaseUses{LeaseUses: &journalv1.LeaseUses{
			NodeId: node, Epoch: epoch, Session: s.number, Leases: u, CpuLoans: m.GetCpuLoans(),
		}}}, nil) // if rejected, a newer session repeats it
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	if len(m.GetDeviceEvents())+len(m.GetForeignUses()) > 0 {
		if err := s.handleDeviceEvents(ctx, m.GetDeviceEvents(), m.GetForeignUses()); err != nil {
			return err
		}
	}
	if m.StoreError != nil {
		s.mu.Lock()
		s.storeError = m.GetStoreError()
		s.mu.Unlock()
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
	if m.GetWaits() != nil || m.GetDisk() != nil || m.GetSilences() != nil {
		s.d.noteWaits(s, m)
	}
	s.d.paces.addLoads(s.worker, m.GetJobLoads())
	if m.GetImages() != nil {
		s.d.images.report(s, m.GetImages())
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
	if updates := m.GetLiveHistories(); len(updates) > 0 && s.isCurrent() { // a newer session has sent them whole
		s.handleLiveHistories(updates)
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
		op := &journalv1.WorkerDrain{NodeId: node, Epoch: epoch, Drain: m.GetDrain()}
		if m.GetDrain() {
			op.Fault = text.Clip(m.GetFault(), maxFaultBytes)
		}
		_, err := s.d.engine.DoInOrder(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: op}})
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

func (s *session) isCurrent() bool { return s.d.session(s.worker) == s }

// addr returns the host at which other nodes reach the worker: the one it
// listens on, or else the source of its session.
func (s *session) addr() string {
	for _, at := range []string{s.hello.GetPeerAddr(), s.hello.GetGossipAddr()} {
		if host, _, err := net.SplitHostPort(at); err == nil && host != "" && !strings.HasPrefix(at, "unix:") {
			return host
		}
	}
	if p, ok := peer.FromContext(s.stream.Context()); ok && p.Addr != nil {
		if at, err := netip.ParseAddrPort(p.Addr.String()); err == nil {
			return at.Addr().Unmap().String()
		}
	}
	return "127.0.0.1" // a unix socket, or this process
}

// newPermitPeer returns a peer that answers through this session.
func (s *session) newPermitPeer() *permitPeer {
	return &permitPeer{name: s.hello.GetName(), send: func(r *volleyv1.PermitResponse) {
		s.queue(func(m *volleyv1.ConnectResponse) { m.Permits = joinPermits(m.GetPermits(), r) })
	}}
}

// handleMultiNodeReady records which leases of multi-node jobs the worker has
// ready, and starts the jobs that are complete.
func (s *session) handleMultiNodeReady(ctx context.Context, list []*volleyv1.GangReady) error {
	for _, r := range list {
		// Tell the engine, so that this worker is not blamed if the start times
		// out.
		if err := s.d.engine.MultiNodeReady(ctx, r.GetLeaseId()); err != nil {
			return s.d.unavailable(err)
		}
	}
	var unknown []uint64
	s.d.mu.Lock()
	for _, r := range list {
		if s.d.multiNodeJobs.byLease[r.GetLeaseId()] == nil {
			unknown = append(unknown, r.GetLeaseId())
		}
	}
	s.d.mu.Unlock()
	var found []*multiNode
	if len(unknown) > 0 {
		// Granted by an earlier leader.
		err := s.d.engine.View(ctx, func(st *state.State) {
			for _, id := range unknown {
				if g := multiNodeOf(st, id); g != nil {
					found = append(found, g)
				}
			}
		})
		if err != nil {
			return s.d.unavailable(err)
		}
	}
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.d.sessions[s.worker] != s {
		return nil // replaced; the worker repeats it in the next session
	}
	for _, g := range found {
		// Another session may have found it too, or its next attempt been granted.
		if t := &s.d.multiNodeJobs; t.byJob[g.job] == nil || t.byJob[g.job].attempt < g.attempt {
			t.add(g)
		}
	}
	for _, r := range list {
		g := s.d.multiNodeJobs.byLease[r.GetLeaseId()]
		if g == nil {
			continue // the job has ended; the worker gets a revocation, or has got one
		}
		for _, m := range g.members {
			if m.lease == r.GetLeaseId() && m.worker == s.worker {
				m.session, m.port, m.started = s, r.GetPort(), r.GetStarted()
			}
		}
		g.startIfReady(s.d.sessions)
	}
	return nil
}

// handleLeavingMultiNodeJobs preempts each multi-node job of which the worker
// is stopping its ranks.
func (s *session) handleLeavingMultiNodeJobs(ctx context.Context, leases []uint64) error {
	if len(leases) == 0 || !s.isCurrent() {
		return nil
	}
	var ours []uint64
	if err := s.d.engine.View(ctx, func(st *state.State) {
		for _, id := range leases {
			if l := st.Lease(id); l != nil && l.Worker == s.worker && len(l.Numbers) > 0 {
				ours = append(ours, id)
			}
		}
	}); err != nil {
		return s.d.unavailable(err)
	}
	for _, id := range ours {
		op := &journalv1.Preempt{LeaseId: id, Reason: "its machine is about to go", Host: true}
		if err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}}, s.logPreemptError); err != nil {
			return s.d.unavailable(err)
		}
	}
	return nil
}

// handleSamples stores device samples. A malformed message is ignored, because
// ending the session would cost tasks.
func (s *session) handleSamples(m *volleyv1.DeviceSamples) {
	if err := s.samples.updateDevices(m, time.Now()); err != nil && !s.badSamplesLogged {
		s.badSamplesLogged = true
		s.d.log.Warn("ignoring malformed device samples", "worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "error", err)
	}
}

// handleTaskSamples is handleSamples for task samples.
func (s *session) handleTaskSamples(m *volleyv1.TaskSamples) {
	if err := s.samples.updateTasks(m, time.Now()); err != nil && !s.badSamplesLogged {
		s.badSamplesLogged = true
		s.d.log.Warn("ignoring malformed task samples", "worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "error", err)
	}
}

// handleLiveHistories is handleSamples for the metrics of tasks.
func (s *session) handleLiveHistories(updates []*volleyv1.HistoryUpdate) {
	if err := s.d.histories.Add(s.worker, updates); err != nil && !s.badSamplesLogged {
		s.badSamplesLogged = true
		s.d.log.Warn("ignoring malformed metrics of tasks", "worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "error", err)
	}
}

// Bounds of one message about the health of devices.
const (
	maxEvents      = 1024
	maxEventReason = 1024
)

// handleDeviceEvents journals changes of device health and foreign use in order with the
// session's reports, so that results from before a failure count as such.
func (s *session) handleDeviceEvents(ctx context.Context, events []*volleyv1.DeviceEvent, uses []*volleyv1.ForeignUse) error {
	if !s.isCurrent() {
		return nil // the Hello of the newer session has the devices' health
	}
	if len(events) > maxEvents {
		events = events[len(events)-maxEvents:]
	}
	for _, e := range events {
		if len(e.GetReason()) > maxEventReason {
			e.Reason = strings.ToValidUTF8(e.GetReason()[:maxEventReason], "") + "…"
		}
	}
	err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{
		NodeId: s.hello.GetNodeId(), Epoch: s.hello.GetEpoch(), Events: events, ForeignUses: boundForeignUses(uses),
	}}}, s.logDeviceChangeError)
	if err != nil {
		return s.d.unavailable(err)
	}
	for _, e := range events {
		s.logDeviceEvent(e)
	}
	return nil
}

// boundForeignUses cuts what a worker has sent to a size for the journal.
func boundForeignUses(uses []*volleyv1.ForeignUse) []*volleyv1.ForeignUse {
	uses = uses[:min(len(uses), maxEvents)]
	for _, use := range uses {
		use.Reason = strings.ToValidUTF8(use.GetReason()[:min(len(use.GetReason()), maxEventReason)], "")
	}
	return uses
}

// logDeviceEvent logs an event for operators. Errors caused by programs are
// logged at debug level only: users see them with the task.
func (s *session) logDeviceEvent(e *volleyv1.DeviceEvent) {
	log := s.d.log.With("worker", s.hello.GetName(), "node", s.hello.GetNodeId(), "gpu", e.GetUuid(), "xid", e.GetXid(), "reason", e.GetReason())
	switch {
	case e.GetHealth() == volleyv1.DeviceHealth_DEVICE_HEALTH_GONE:
		log.Warn("a GPU is gone")
	case e.GetHealth() != volleyv1.DeviceHealth_DEVICE_HEALTH_UNSPECIFIED:
		log.Warn("a GPU has failed; see volley gpu ls for its state")
	case e.GetXid() == 0:
		log.Info("a GPU has recovered")
	default:
		log.Debug("a program has failed on a GPU")
	}
}

// logDeviceChangeError is called when a DeviceChange is durable or rejected.
// There is no retry: the next Hello has the devices' health.
func (s *session) logDeviceChangeError(_ state.Result, err error) {
	switch {
	case err == nil, errors.Is(err, state.ErrNotFound), errors.Is(err, engine.ErrNotLeader), errors.Is(err, engine.ErrStopped):
	default:
		s.d.log.Error("cannot record a change of device health", "worker", s.hello.GetName(), "error", err)
	}
}

// reclaimEvery is how often a session's idle tasks are checked. Workers send no
// samples while nothing changes, so any message triggers the check.
const reclaimEvery = time.Second

// reclaimIfDue calls reclaim at most once per reclaimEvery, if tasks are idle.
func (s *session) reclaimIfDue(ctx context.Context) error {
	if !s.samples.hasIdleTasks() {
		s.reclaimed = nil
		return nil
	}
	now := time.Now()
	if now.Sub(s.reclaimedAt) < reclaimEvery {
		return nil
	}
	s.reclaimedAt = now
	return s.reclaim(ctx)
}

// reclaim proposes to preempt this worker's tasks that have left their devices
// idle for longer than their queue allows, once per task and lease. This is
// decided here and not in the state because device samples are not journaled.
func (s *session) reclaim(ctx context.Context) error {
	idle := s.d.Activity(s.worker).Idle
	for t := range s.reclaimed {
		if _, still := idle[t]; !still {
			delete(s.reclaimed, t) // it is busy again, or has ended
		}
	}
	for t := range idle {
		if s.reclaimed[t] {
			delete(idle, t)
		}
	}
	if len(idle) == 0 || !s.isCurrent() {
		return nil
	}
	var list []idleCandidate
	if err := s.d.engine.View(ctx, func(st *state.State) { list = overdueIdleTasks(st, s.worker, idle) }); err != nil {
		return s.d.unavailable(err)
	}
	for _, d := range list {
		if !s.d.allIdle(d.others, d.limit) {
			continue
		}
		op := &journalv1.Preempt{LeaseId: d.lease, Index: d.index, Reason: d.reason(), Idle: true}
		if err := s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}}, s.logPreemptError); err != nil {
			return s.d.unavailable(err)
		}
		if s.reclaimed == nil {
			s.reclaimed = map[TaskRef]bool{}
		}
		for t := range idle {
			if t.Lease == d.lease && (d.index == nil || t.Index == *d.index) {
				s.reclaimed[t] = true
			}
		}
	}
	return nil
}

// logPreemptError is called when a Preempt is durable or refused. ErrNotFound: the task
// has ended meanwhile.
func (s *session) logPreemptError(_ state.Result, err error) {
	if err != nil && !errors.Is(err, state.ErrNotFound) && !errors.Is(err, engine.ErrNotLeader) && !errors.Is(err, engine.ErrStopped) {
		s.d.log.Warn("cannot preempt a task", "worker", s.hello.GetName(), "error", err)
	}
}

func (s *session) readLog(ctx context.Context, req *volleyv1.LogRequest, send func([]byte) error) error {
	l := &logReader{wake: make(chan struct{}, 1)}
	id, ok := s.logs.add(l)
	if !ok {
		return errNoNode
	}
	req.RequestId, req.Credit = id, logWindow
	s.queue(func(m *volleyv1.ConnectResponse) { m.LogRequests = append(m.LogRequests, req) })
	defer s.stopLog(id)
	for {
		chunks, ended, err := l.drain()
		used := int64(0)
		for _, c := range chunks {
			if err := send(c); err != nil {
				return err
			}
			used += int64(len(c))
		}
		if ended {
			return err
		}
		if used > 0 {
			s.queue(func(m *volleyv1.ConnectResponse) {
				m.LogRequests = append(m.LogRequests, &volleyv1.LogRequest{RequestId: id, Credit: used})
			})
			continue
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// stopLog tells the worker to stop a request that it has not ended itself.
func (s *session) stopLog(id uint64) {
	if s.logs.remove(id) {
		s.queue(func(m *volleyv1.ConnectResponse) {
			m.LogRequests = append(m.LogRequests, &volleyv1.LogRequest{RequestId: id, Cancel: true})
		})
	}
}
