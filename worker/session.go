// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/logs"
	"github.com/volley-batch/volley/worker/tasksample"
)

const (
	backoffMin = 20 * time.Millisecond
	backoffMax = 2 * time.Second
	// logQueue is how many chunks of task output wait for the stream.
	logQueue = 4
)

// DialOptions are what a connection of a worker should be made with: a
// keepalive that notices a coordinator that has vanished without a word.
//
// Its Timeout is also how long the kernel waits for the acknowledgment of what was
// sent before it gives the connection up (TCP_USER_TIMEOUT, Linux). TCP repeats at
// doubled intervals: over one connection a cut of 13 s is a silence of up to 25 s,
// after which the worker's lease is over although the network was back for half of
// that time.
func DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:                10 * time.Second, // gRPC's minimum
			Timeout:             4 * time.Second,
			PermitWithoutStream: false,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64 << 20)),
	}
}

// session is one stream to the coordinator.
type session struct {
	agent  *Agent
	stream volleyv1.WorkerService_ConnectClient
	blobs  volleyv1.BlobServiceClient
	cancel context.CancelFunc
	wakeup chan struct{}
	probes chan struct{} // the coordinator has asked for a sign of life
	checks chan struct{} // gossip suspects the coordinator: ask it for a sign of life
	logs   chan *volleyv1.LogChunk
	left   chan *volleyv1.JobList // jobs with files here: ask the coordinator which it still knows
	ttl    time.Duration
	heard  atomic.Int64  // clock.Moment of the last word of the coordinator
	ended  chan struct{} // closed when the stream has ended
	bye    chan struct{} // closed: say bye and end

	byeOnce sync.Once
	log     *logs.Server
	samples devices.SampleDiff // of the writer
	tasks   tasksample.Diff    // of the writer
}

var errSilent = errors.New("it is longer than the lease")

func (s *session) noteHeard() { s.heard.Store(int64(clock.Now())) }

// silence is how long nothing was heard, suspended time included. A coordinator
// answers every heartbeat, of which there are three in a lease.
func (s *session) silence() time.Duration { return clock.Since(clock.Moment(s.heard.Load())) }

// runSession connects to the coordinator and serves the session to its end. It waits for the
// welcome for at most patience.
func (a *Agent) runSession(ctx context.Context, patience time.Duration) (welcomed bool, err error) {
	conn, closer, err := a.cfg.Dial(ctx)
	if err != nil {
		return false, err
	}
	if closer != nil {
		defer func() {
			if cerr := closer.Close(); cerr != nil {
				a.log.Debug("connection not closed", "error", cerr)
			}
		}()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	impatient := time.AfterFunc(patience, cancel)
	defer impatient.Stop()
	stream, err := volleyv1.NewWorkerServiceClient(conn).Connect(ctx, grpc.ForceCodecV2(a.guard.Codec()))
	if err != nil {
		return false, err
	}
	if err := stream.Send(&volleyv1.ConnectRequest{Hello: a.hello()}); err != nil {
		return false, recvError(stream, err)
	}
	first, err := stream.Recv()
	if !impatient.Stop() {
		return false, errNoWelcome
	}
	if err != nil {
		return false, err
	}
	if first.GetWelcome() == nil {
		return false, errors.New("the first message of the coordinator was no welcome")
	}
	s := &session{
		agent:  a,
		stream: stream,
		blobs:  volleyv1.NewBlobServiceClient(conn),
		cancel: cancel,
		wakeup: make(chan struct{}, 1),
		probes: make(chan struct{}, 1),
		checks: make(chan struct{}, 1),
		logs:   make(chan *volleyv1.LogChunk, logQueue),
		left:   make(chan *volleyv1.JobList, 1),
		ended:  make(chan struct{}),
		bye:    make(chan struct{}),
	}
	s.noteHeard()
	s.log = logs.NewServer(ctx, a.logSource(), s.logs)
	if a.procs != nil {
		a.procs.cleaner.SetCluster(first.GetWelcome().GetClusterId()) // before its tasks begin
	}
	a.mu.Lock()
	a.session = s
	if a.cluster == "" {
		a.cluster = cmp.Or(first.GetWelcome().GetClusterId(), "-")
		a.notify()
	}
	a.reportMultiNodeJobs()
	a.resetUses()
	a.applyGrants(first) // with the welcome, or a slot starts what is void
	s.ttl = a.core.TTL()
	a.mu.Unlock()
	a.log.Info("connected", "cluster", first.GetWelcome().GetClusterId(), "lease_ttl", s.ttl)
	a.sessionChanged()
	if a.procs != nil {
		a.procs.cleaner.AskSoon()
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.checkLoop(ctx) })
	writeErr := make(chan error, 1)
	wg.Go(func() {
		err := s.writeLoop(ctx)
		if err != nil {
			cancel()
		}
		writeErr <- err
	})
	a.handlePermits(first.GetPermits())
	a.handleRequests(s, first)
	for err == nil {
		var m *volleyv1.ConnectResponse
		if m, err = stream.Recv(); err == nil {
			s.noteHeard()
			a.handlePermits(m.GetPermits()) // first: it tells the time
			a.handle(s, m)
		}
	}
	a.mu.Lock()
	a.session = nil
	a.core.Disconnect()
	a.notify()
	a.mu.Unlock()
	a.sessionChanged()
	close(s.ended)
	cancel()
	s.log.Wait()
	wg.Wait()
	a.limits.Reset()
	if werr := <-writeErr; werr != nil && status.Code(err) == codes.Canceled {
		err = werr
	}
	return true, err
}

// recvError turns the io.EOF of a Send into the status of the stream.
func recvError(stream volleyv1.WorkerService_ConnectClient, err error) error {
	if _, rerr := stream.Recv(); rerr != nil {
		return rerr
	}
	return err
}

// hello is everything that the worker is and holds. Results that are ready are
// cut into reports first, so that each index is in one set only: unfinished,
// or finished with a report that follows.
func (a *Agent) hello() *volleyv1.Hello {
	a.flushMu.Lock()
	defer a.flushMu.Unlock()
	a.cutReports()
	h := &volleyv1.Hello{
		NodeId:   a.home.nodeID,
		Name:     a.cfg.Name,
		Epoch:    a.home.epoch,
		Version:  a.cfg.Version,
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
		Capacity: &volleyv1.Resources{CpuMilli: a.total.cpu, MemoryBytes: a.total.memory, Gpu: a.total.gpu / whole},
		Labels:   a.cfg.Labels,
		Pool:     a.cfg.Pool,
		Zone:     a.cfg.Zone,

		GossipAddr: a.gossipAddr(),
		PeerAddr:   a.peers.Addr(),
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.core.Hello(h, a.cfg.boot())
	h.Devices = a.devs.Describe()
	h.Machine = a.machineMessage()
	return h
}

// nudge wakes the writer. It never blocks.
func (s *session) nudge() {
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

// writeLoop sends what is ready: reports first, then task output. Nothing else sends on the
// stream.
func (s *session) writeLoop(ctx context.Context) error {
	a := s.agent
	// At its own pace, whatever else is sent: reports may wait for a disk, and
	// output has no answer.
	beat := time.NewTicker(max(s.ttl/3, time.Millisecond))
	defer beat.Stop()
	due := func() error {
		// The connection alone would notice later, or never: after a night in
		// which the machine was suspended nothing is on its way that could fail.
		if silent := s.silence(); silent > s.ttl {
			return fmt.Errorf("nothing was heard of the coordinator for %s: %w", silent.Round(time.Millisecond), errSilent)
		}
		return nil
	}
	told := a.toldToDrain()
	store := a.cfg.OutputStore
	var disk *volleyv1.DiskShortage // told
	for {
		e, drain, ask := a.nextReport()
		m := &volleyv1.ConnectRequest{Drain: drain && told != drains, Ready: !drain && told == drains, Heartbeat: ask, LeaseUses: a.takeUseReports(), OutputStore: store}
		m.GangReady, m.LeavingGangs = a.takeMultiNodeReports()
		m.Machine, m.Disk = a.takeMachineReport(), a.diskNews(disk)
		select {
		case <-beat.C:
			if err := due(); err != nil {
				return err
			}
			m.Heartbeat = true
		default:
		}
		if e != nil {
			m.Report = a.messageOf(e)
		}
		select {
		case m.LeftJobs = <-s.left:
		default:
		}
		m.TaskSamples = s.agent.sampler.TakeNews(&s.tasks)
		deviceNews := s.agent.devs.TakeNews(&s.samples, m)
		m.Permits = a.limits.NextRequest() // last: the time until it is sent counts as one of the way
		if !deviceNews && m.GetTaskSamples() == nil && m.GetPermits() == nil && e == nil && store == "" && m.GetMachine() == nil && m.GetDisk() == nil && m.GetLeftJobs() == nil && !m.GetDrain() && !m.GetReady() && !m.GetHeartbeat() && len(m.GetGangReady())+len(m.GetLeaseUses()) == 0 {
			select {
			case <-s.wakeup:
				continue
			case <-a.permits.news:
				continue
			case c := <-s.logs:
				m.Logs = append(m.Logs, c)
			case <-s.probes:
				m.Heartbeat = true // a report would have been answer enough
			case <-beat.C:
				if err := due(); err != nil {
					return err
				}
				m.Heartbeat = true
			case <-s.bye:
				if err := s.stream.Send(&volleyv1.ConnectRequest{Bye: true}); err != nil {
					return err
				}
				return s.stream.CloseSend()
			case <-ctx.Done():
				return nil
			}
		}
		if m.GetHeartbeat() {
			a.mu.Lock()
			a.core.NoteHeartbeat(a.cfg.boot())
			a.mu.Unlock()
		}
		if err := s.stream.Send(m); err != nil {
			return err
		}
		if e != nil {
			a.mu.Lock()
			a.core.NoteSent(e)
			a.mu.Unlock()
		}
		store = ""
		if m.GetDisk() != nil {
			if disk = m.GetDisk(); disk.GetPath() == "" {
				disk = nil
			}
		}
		switch {
		case m.GetDrain():
			told = drains
		case m.GetReady():
			told = ready
		}
	}
}

// nextReport returns the next report to send, if any, whether no more work is wanted, and whether
// a heartbeat is.
func (a *Agent) nextReport() (r *core.Report, drain, heartbeat bool) {
	now := a.cfg.boot()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.core.NextReport(now), a.drain || a.machineLeaving, a.core.HeartbeatWanted()
}

// sayBye tells the coordinator that this worker goes, and waits until it has
// closed the stream.
func (s *session) sayBye(ctx context.Context) {
	s.byeOnce.Do(func() { close(s.bye) })
	select {
	case <-s.ended:
	case <-ctx.Done():
	}
}

// handle applies a message of the coordinator, in the order that the
// protocol names. A grant may give again what a report handed back that the
// same message acknowledges.
func (a *Agent) handle(s *session, m *volleyv1.ConnectResponse) {
	a.mu.Lock()
	a.applyGrants(m)
	a.mu.Unlock()
	a.handleRequests(s, m)
}

// applyGrants applies what a message says about leases and jobs. Called under mu.
func (a *Agent) applyGrants(m *volleyv1.ConnectResponse) {
	a.core.Receive(m, a.cfg.boot())
	for _, j := range m.GetJobs() {
		a.addJob(j)
		a.jobs[j.GetJob()].secrets.take(j)
	}
	for _, g := range m.GetGrants() {
		a.grant(g)
	}
	for _, r := range m.GetRevokes() {
		a.revoke(r)
	}
	for _, g := range m.GetGangStarts() {
		a.multiNodeStart(g)
	}
	if p := m.GetPreemption(); p != nil {
		a.notePreemption(time.Duration(p.GetInMs()) * time.Millisecond)
	}
	a.startTasks()
	a.notify() // what was revoked may have been the last that Leave waits for
	for _, n := range m.GetForgetJobs() {
		if j := a.jobs[n]; j != nil {
			delete(a.jobs, n)
			if a.procs != nil {
				a.procs.forget(j)
			}
		}
	}
	if gone := m.GetDeleteJobs(); len(gone) > 0 && a.procs != nil {
		p := a.procs
		p.wg.Go(func() { p.cleaner.RemoveNow(p.ctx, gone) })
	}
	if l := m.GetUnneededJobs(); l != nil && a.procs != nil {
		p := a.procs
		p.wg.Go(func() { p.cleaner.SetUnneeded(l.GetJobs()) })
	}
}

// handleRequests serves what a message asks for apart from leases: a sign of life, output of
// tasks, new gossip settings, revoked certificates.
func (a *Agent) handleRequests(s *session, m *volleyv1.ConnectResponse) {
	if m.GetProbe() {
		select {
		case s.probes <- struct{}{}:
		default: // an answer is on its way
		}
	}
	for _, r := range m.GetLogRequests() {
		s.log.Handle(r)
	}
	a.takeGossip(m.GetGossip())
	a.peers.SetRevoked(m.GetRevoked(), m.GetWelcome() != nil)
}
