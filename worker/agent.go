// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/clock"
	"github.com/volley-batch/volley/internal/gossip"
	"github.com/volley-batch/volley/internal/wire"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/spot"
	"github.com/volley-batch/volley/worker/supervisor"
	"github.com/volley-batch/volley/worker/tasksample"
)

// Agent is one worker.
type Agent struct {
	cfg     Config
	log     *slog.Logger
	guard   *wire.Guard
	home    *home
	exec    slotMaker
	procs   *processes  // nil with an Executor of the caller
	taker   limit.Taker // nil: tasks get no permits
	total   resources
	devs    *devices.Manager
	sampler *tasksample.Sampler
	// gossip is nil where the worker does not gossip. News of its hint are sent at once.
	gossip      *gossip.Membership
	hintNews    chan struct{}
	peers       *peer.Server // nil: workers do not serve each other
	peerSockets *socketDir   // of peers without a certificate; else nil
	// limits has the permits of the cluster's limits for tasks.
	limits  *limit.Client
	permits permits

	noticed     chan spot.Notice          // notices of the machine's end
	machineEnd  atomic.Pointer[time.Time] // when the machine goes; nil: not soon
	flusherWake chan struct{}             // wakes flushLoop
	startedNews atomic.Bool               // a process has started since the last report

	// flushMu is held while a report is cut, so that reports are numbered and
	// spooled in one order. Taken before mu.
	flushMu sync.Mutex
	spool   *reportSpool

	mu                  sync.Mutex
	core                *core.Core[*lease] // leases and reports
	machine             machine
	machineLeaving      bool   // the machine is about to go: the worker takes no more work
	machineWasLeaving   bool   // machineLeaving was true at some time
	cluster             string // id of the cluster; empty until the first session
	jobs                map[uint64]*job
	free                resources
	slots               []*slot
	idle                []*slot
	slotsWG             sync.WaitGroup
	busy                int                    // number of slots that run a task
	session             *session               // nil while there is no connection
	supervisorAcks      []supervisor.ExitAck   // ends of tasks that the supervisor may forget after the next report
	diskShortage        *volleyv1.DiskShortage // nothing starts while the disk is full; nil: it is not
	drain               bool                   // Drain was called: the worker takes no more work
	stopping            bool                   // the worker ends: no task starts
	replacingSupervisor bool                   // no task starts until the new supervisor runs
	startCheck          startCheck
	closing             bool // the slots end when they are idle
	// metricsAddr is where metrics are served; empty: nowhere.
	metricsAddr          string
	saidBye              bool // the coordinator was told that the worker leaves
	multiNodeJobs        int  // number of leases that are of multi-node jobs
	multiNodesUnreported bool // a multi-node job has news for the coordinator
	usesUnreported       bool // so has the use of a lease
	changed              chan struct{}
	waiting              int // number of goroutines in await

	detach     chan struct{} // closed by Detach: end without stopping the tasks
	detachOnce sync.Once
	timeOver   chan struct{} // closed when the worker's limited time is over
	overOnce   sync.Once

	closeOnce sync.Once
	closeErr  error
}

// New prepares a worker: takes the data directory, kills what the tasks of a
// killed process left running (up to two seconds), reads what it left in the
// spool. It fails when another process has the directory.
// It does not connect; Run does. An agent that is never run must be closed.
func New(cfg Config) (_ *Agent, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.MaxSlots == 0 {
		cfg.MaxSlots = defaultMaxSlots
	}
	if cfg.MinFreeBytes == 0 {
		cfg.MinFreeBytes = defaultMinFree
	}
	if cfg.StoreLag == 0 {
		cfg.StoreLag = storeLag
	}
	if cfg.Retention == 0 {
		cfg.Retention = defaultRetention
	}
	if cfg.boot == nil {
		cfg.boot = clock.Now
	}
	if cfg.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return nil, fmt.Errorf("worker: host name: %w; give the worker a name", err)
		}
		cfg.Name = name
	}
	cfg.Machine.Spot = cfg.Machine.Spot || labelledSpot(cfg.Labels)
	h, err := openHome(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	a := &Agent{
		cfg:         cfg,
		log:         cfg.Logger.With("node", h.nodeID),
		guard:       wire.NewGuard(cfg.Logger.With("node", h.nodeID)),
		home:        h,
		total:       detectCapacity(cfg.Capacity),
		noticed:     make(chan spot.Notice, 1),
		flusherWake: make(chan struct{}, 1),
		jobs:        make(map[uint64]*job),
		changed:     make(chan struct{}),
		detach:      make(chan struct{}),
		timeOver:    make(chan struct{}),

		hintNews: make(chan struct{}, 1),
	}
	if err := a.openDevices(); err != nil {
		return nil, errors.Join(err, h.close())
	}
	a.sampler = a.newSampler()
	if cfg.Notices != nil {
		a.machine.end = cfg.Notices.End // before the first task
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.devs.Close())
		}
	}()
	a.free = a.total
	a.openLimits()
	a.core = core.New(core.Config[*lease]{NewData: newLease, Wake: a.wakeFlusher})
	if err := a.openSpool(); err != nil {
		return nil, errors.Join(err, h.close())
	}
	if cfg.Peer != nil {
		if err := a.openPeers(cfg.Peer); err != nil {
			return nil, errors.Join(err, a.spool.Close(), h.close())
		}
	}
	if cfg.Gossip != nil { // which says where the others reach this one
		if err := a.openGossip(cfg.Gossip); err != nil {
			a.closePeers()
			return nil, errors.Join(err, a.spool.Close(), h.close())
		}
	}
	if cfg.Executor != nil {
		a.exec = custom{cfg.Executor}
		return a, nil
	}
	p, err := newProcesses(a)
	if err != nil {
		a.closePeers()
		return nil, errors.Join(err, a.closeGossip(), a.spool.Close(), h.close())
	}
	a.procs, a.exec = p, p
	if p.sup != nil {
		a.devs.KeepAccounts(a.home.path(accountsName))
		if err := a.adopt(p.adopted); err != nil {
			p.sup.Detach()
			return nil, errors.Join(err, a.Close())
		}
		p.adopted = nil
	}
	a.startRescues()
	return a, nil
}

// NodeID is the identity of the node, stable over restarts.
func (a *Agent) NodeID() string { return a.home.nodeID }

// Run works until ctx ends, or the time of Config.Notices.End comes, then hands back what has not started, stops what
// runs (SIGTERM, the job's grace, SIGKILL) and reports it as preempted, says
// bye and returns nil. While the coordinator cannot be reached it goes on with
// what it holds and keeps trying. It returns an error when the coordinator
// refuses the worker: then trying again would not help. Run is called once and
// closes the agent.
func (a *Agent) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var wg sync.WaitGroup
	refused := make(chan error, 1)
	wg.Go(func() { a.flushLoop(inner) })
	wg.Go(func() { a.hintLoop(inner) })
	wg.Go(func() { a.devs.Run(inner) })
	if a.cfg.HTTP != "" {
		wg.Go(func() { a.serveMetrics(inner) })
	}
	connector := make(chan struct{})
	wg.Go(func() {
		defer close(connector)
		if err := a.connectLoop(inner); err != nil {
			refused <- err
		}
	})
	wg.Go(func() { a.noticeLoop(inner) })
	if a.cfg.Notices != nil {
		wg.Go(func() { a.describeMachine(inner) })
	}
	if a.procs != nil {
		if a.procs.sup != nil {
			wg.Go(func() { a.supervisorHeartbeatLoop(inner) })
		}
		wg.Go(func() { a.procs.cleaner.Run(inner) })
		if a.procs.archiver != nil {
			wg.Go(func() { a.procs.archiver.Run(inner) })
		}
		wg.Go(func() { a.sampler.Run(inner) })
		wg.Go(func() { a.procs.watchDisk(inner) })
	}
	a.log.Info("worker started", "name", a.cfg.Name, "epoch", a.home.epoch,
		"cpu_milli", a.total.cpu, "memory_bytes", a.total.memory, "gpu", a.total.gpu/whole,
		"platform", runtime.GOOS+"/"+runtime.GOARCH)
	var err error
	select {
	case <-ctx.Done():
		a.shutdown(true)
	case <-a.timeOver:
		a.log.Info("the worker leaves: its time is over")
		a.shutdown(true)
	case <-a.detach:
		a.detachTasks()
	case err = <-refused:
		a.log.Error("coordinator refuses this worker", "error", reason(err))
		a.shutdown(false)
	}
	cancel()
	wg.Wait()
	return errors.Join(err, a.Close())
}

// Detach makes Run return while tasks run on: the supervisor keeps them for the
// next agent of the directory. It reports false, and does nothing, in an agent
// without one. Tasks that run in this process (see Config.Apart) are stopped and handed back.
func (a *Agent) Detach() bool {
	if a.procs == nil || a.procs.sup == nil || !a.procs.sup.HasStarted() {
		return false
	}
	a.detachOnce.Do(func() { close(a.detach) })
	return true
}

// detachTasks is shutdown for an agent whose tasks go on under the supervisor. The coordinator is
// told nothing: for it the worker is away for a moment, and the next Hello says what became of
// the tasks.
func (a *Agent) detachTasks() {
	a.devs.Detach()
	a.mu.Lock()
	a.stopping = true
	for _, s := range a.slots {
		if s.lease != nil && !s.task.supervised {
			a.preemptSlot(s, "worker is leaving")
		}
		a.returnWaitingRanks(s, "worker is leaving") // no other process can wait in its place
	}
	a.mu.Unlock()
	_ = a.await(context.Background(), func() bool { return a.busyHere() == 0 }) // SIGKILL follows the grace
	a.flush()
	a.procs.sup.Detach()
}

// Drain asks the coordinator for no more work and blocks until nothing is
// held, or ctx ends. Work goes on meanwhile; so does the agent afterwards,
// without work.
func (a *Agent) Drain(ctx context.Context) error {
	a.mu.Lock()
	a.drain = true
	if s := a.session; s != nil {
		s.nudge()
	}
	a.mu.Unlock()
	return a.await(ctx, func() bool { return len(a.core.Leases()) == 0 && a.busy == 0 })
}

// await blocks until cond, which is called under mu, returns true.
func (a *Agent) await(ctx context.Context, cond func() bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting++
	defer func() { a.waiting-- }()
	for !cond() {
		changed := a.changed
		a.mu.Unlock()
		var err error
		select {
		case <-changed:
		case <-ctx.Done():
			err = ctx.Err()
		}
		a.mu.Lock()
		if err != nil {
			return err
		}
	}
	return nil
}

// clusterID waits for the first session.
func (a *Agent) clusterID(ctx context.Context) (string, error) {
	id := ""
	err := a.await(ctx, func() bool { id = a.cluster; return id != "" })
	return id, err
}

// wakeWriter has the session, if there is one, send what is new.
func (a *Agent) wakeWriter() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.session; s != nil {
		s.nudge()
	}
}

// notify has every await check its condition again. Called under mu.
func (a *Agent) notify() {
	if a.waiting > 0 {
		close(a.changed)
		a.changed = make(chan struct{})
	}
}

// shutdown hands back the tasks that have not started, stops the others and waits for them. With
// tell, it also delivers their reports to the coordinator and says bye.
func (a *Agent) shutdown(tell bool) {
	a.leaveRescues()
	a.mu.Lock()
	a.stopping = true
	if a.procs != nil && a.procs.sup != nil {
		a.procs.sup.StopWaiting()
	}
	for l := range a.allLeases {
		a.handBack(l, nil)
	}
	for _, s := range a.slots {
		a.preemptSlot(s, "worker is leaving")
	}
	a.mu.Unlock()
	a.wakeFlusher()
	// The runner bounds this: SIGKILL follows SIGTERM after the grace.
	_ = a.await(context.Background(), func() bool { return a.busy == 0 })
	if tell {
		ctx, cancel := context.WithTimeout(context.Background(), byeTimeout)
		defer cancel()
		a.flush()
		if err := a.await(ctx, func() bool { return a.core.Pending() == 0 || a.session == nil }); err != nil {
			a.log.Warn("coordinator did not acknowledge the last reports; they stay in the spool")
		}
	}
	// Between results and good-bye: who hears that the worker is gone reads it there.
	a.storeLastOutput()
	if tell {
		ctx, cancel := context.WithTimeout(context.Background(), byeTimeout)
		defer cancel()
		a.mu.Lock()
		s := a.session
		a.saidBye = s != nil
		a.mu.Unlock()
		if s != nil {
			s.sayBye(ctx)
		}
	}
}

// Close frees what New took. Run does it; a second call does nothing.
func (a *Agent) Close() error {
	a.closeOnce.Do(func() {
		a.closePeers()
		a.leaveRescues()
		a.mu.Lock()
		a.stopping, a.closing = true, true
		for _, s := range a.idle {
			close(s.wake)
		}
		a.idle = nil
		a.mu.Unlock()
		a.closeLimits()
		a.slotsWG.Wait()
		a.flush() // what the last task left, for the next process
		a.trimSpool()
		errs := []error{a.closeGossip()}
		if a.procs != nil {
			a.procs.savers.Close()
			errs = append(errs, a.procs.close())
		}
		errs = append(errs, a.spool.Close(), a.home.close(), a.devs.Close())
		a.closeErr = errors.Join(errs...)
	})
	return a.closeErr
}
