// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/cluster/wire"
	"github.com/volley-batch/volley/internal/data/objstore/rpcstore"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/loginenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/internal/answers"
	"github.com/volley-batch/volley/worker/internal/healthcheck"
	"github.com/volley-batch/volley/worker/internal/nodeaccounts"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/tasksample"
	"github.com/volley-batch/volley/worker/tasksocket"
)

const (
	// byeTimeout limits how long a leaving worker waits for the coordinator to acknowledge its reports,
	// and then its bye.
	byeTimeout = 5 * time.Second
	// killTimeout limits how long Kill waits: a process that the kernel cannot end must not keep a user
	// from leaving.
	killTimeout = 2 * time.Second
	// lastOutputTimeout limits how long a leaving worker waits for the upload of the remaining output. The
	// machine usually stays, and then the next agent uploads the rest.
	lastOutputTimeout = 30 * time.Second
	// byeMargin is the time reserved for the bye before the machine ends.
	byeMargin = 3 * time.Second
	// storeCheckInterval is long because every worker writes, and a bucket bills each request.
	storeCheckInterval = time.Minute

	// accountsName is the file in which the next agent finds the GPU usage of the tasks that it adopts.
	accountsName = "gpu-accounts.json"
)

// Agent is one worker. It wires the parts that the package documentation lists, and starts and stops them.
type Agent struct {
	cfg  Config
	log  *slog.Logger
	dir  *dataDir
	mu   *stateLock
	core workerCore

	devs    *devices.Manager
	procs   *executor.Processes // nil with Config.Executor
	sampler *tasksample.Sampler
	peers   peerServer
	// savers is that of procs, for the peer server, which answers before procs is set.
	savers atomic.Pointer[saver.Manager]

	link      *link
	connector *connector
	sched     *scheduler
	permits   *permits
	reports   *reporter
	machine   *machineWatcher
	gossip    *gossiper
	images    *imageSharer
	heartbeat *supervisorHeartbeat
	metrics   *metricsServer

	detach     chan struct{} // closed by Detach
	detached   chan struct{} // see Detached
	detachOnce sync.Once
	closeOnce  sync.Once
	closeErr   error

	// Set by Run.
	exitReason      string
	coordinatorGone bool // it is lost, or refuses this worker
}

// New prepares a worker: it locks the data directory, kills what the tasks of a crashed agent left running
// (which takes up to two seconds), and reads the spool. It fails if another process has the directory. It
// does not connect; Run does. An agent that is never run must be closed.
func New(cfg Config) (_ *Agent, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	dir, err := openDataDir(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	a := &Agent{cfg: cfg, log: cfg.Logger.With("node", dir.nodeID), dir: dir, mu: newStateLock(), detach: make(chan struct{}), detached: make(chan struct{})}
	a.link = &link{mu: a.mu, localBlobs: cfg.LocalBlobs}
	if cfg.UseCoordinatorStore {
		a.cfg.Store = &rpcstore.Client{AwaitConn: a.link.awaitConn}
		a.cfg.Labels = append(slices.Clip(cfg.Labels), &volleyv1.Label{Key: builtin.StoreLabel, Value: builtin.CoordinatorStore})
	} else if cfg.PoolStore != "" && cfg.Store != nil {
		a.link.usePoolStore(cfg.PoolStore, cfg.Store)
		a.cfg.Labels = append(slices.Clip(cfg.Labels), &volleyv1.Label{Key: builtin.StoreLabel, Value: cfg.PoolStore})
	}
	if err := a.openDevices(); err != nil {
		return nil, errors.Join(err, dir.close())
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.devs.Close())
		}
	}()
	a.wireParts()
	if err := a.reports.openSpool(dir, a.connector.guard); err != nil {
		return nil, errors.Join(err, dir.close())
	}
	if cfg.Peer != nil {
		if err := a.openPeers(cfg.Peer); err != nil {
			return nil, errors.Join(err, a.reports.close(), dir.close())
		}
	}
	if cfg.Gossip != nil { // after the peer server, whose address it announces
		if err := a.gossip.open(dir); err != nil {
			a.peers.close()
			return nil, errors.Join(err, a.reports.close(), dir.close())
		}
	}
	if cfg.Executor != nil {
		return a, nil
	}
	if err := a.openProcesses(); err != nil {
		a.peers.close()
		a.gossip.close()
		return nil, errors.Join(err, a.reports.close(), dir.close())
	}
	a.reports.spoolLeftovers()
	if sup := a.procs.Supervisor; sup != nil {
		a.devs.KeepAccounts(dir.path(accountsName))
		if err := a.sched.adopt(); err != nil {
			sup.Detach()
			return nil, errors.Join(err, a.Close())
		}
	}
	a.sched.startRescues()
	return a, nil
}

// usesBusyGPUs reports whether tasks get GPUs that others use. A worker within a task would wait for that task.
func usesBusyGPUs() bool {
	return os.Getenv("VOLLEY_USE_BUSY_GPUS") == "1" || os.Getenv("VOLLEY_JOB_ID") != ""
}

// openDevices finds the node's GPUs.
func (a *Agent) openDevices() (err error) {
	cfg := devices.Config{Source: gpu.None{}, Limit: int(a.cfg.Capacity.GetGpu()), LookupEnv: os.LookupEnv, Launched: a.cfg.Launch != "", Wake: a.link.wakeWriter, Logger: a.log}
	cfg.NodeID, cfg.InPod = a.dir.nodeID, a.cfg.InPod
	cfg.KeepsToVisibleGPUs = a.cfg.KeepsToVisibleGPUs
	cfg.ServesOwnUser = a.cfg.UseBaseEnvOfJobs || (cfg.Launched && os.Getenv(loginenv.OwnLoginVariable) == "1")
	cfg.LockDir, cfg.RetryClaims = devices.UserLockDir(), func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.sched.startTasks()
	}
	if a.cfg.Devices != nil {
		if cfg.Source, err = a.cfg.Devices(a.dir.nodeID, a.log); err != nil {
			return fmt.Errorf("worker: %w", err)
		}
	}
	a.devs = devices.New(cfg)
	return nil
}

// wireParts creates the parts that open nothing. Those that need the processes get them from openProcesses.
func (a *Agent) wireParts() {
	cfg, mu, log, link := &a.cfg, a.mu, a.log, a.link
	total := detectCapacity(cfg.Capacity)
	if a.devs.HasDevices() {
		total.gpu = int64(a.devs.Count()) * devices.Whole
	}
	a.reports = &reporter{mu: mu, log: log, link: link, wakeup: make(chan struct{}, 1)}
	a.core = workerCore{core.New(core.Config[*lease]{NewData: newLease, Wake: a.reports.wake})}
	sched := &scheduler{
		cfg: cfg, mu: mu, log: log, core: a.core, link: link, devs: a.devs,
		gate:  startGate{cfg: cfg, log: log, core: a.core, link: link},
		total: total, free: total, jobs: make(map[uint64]*job),
	}
	sched.faults = nodeFaults{sched: sched, isUnchecked: cfg.HealthCheck != "", ofSlots: map[int]string{}}
	if cfg.HealthCheck != "" {
		sched.faults.checker = healthcheck.New(cfg.HealthCheck)
	}
	sched.starts.Wake = a.reports.wake
	sched.multiNode = &multiNodeJobs{mu: mu, log: log, core: a.core, link: link, mayStart: sched.mayStartRanks, onEnd: sched.forgetMultiNode}
	a.permits = newPermits(mu, log, a.core, link, sched)
	sched.permits, sched.waits.sched = a.permits, sched
	sched.loads.sched = sched
	a.reports.bills = &a.permits.client.Bills
	a.reports.bills.Wake = a.reports.wake
	a.sched, a.reports.sched, a.reports.core = sched, sched, a.core

	a.sampler = tasksample.New(tasksample.Config{AppendTasks: sched.appendSampledTasks, GPUs: a.devs.Monitor(), Wake: link.wakeWriter})
	a.machine = newMachineWatcher(cfg, mu, log, link, sched, a.reports.wake)
	a.gossip = &gossiper{cfg: cfg, mu: mu, log: log, core: a.core, link: link, sched: sched, peers: &a.peers, hintNews: make(chan struct{}, 1)}
	a.heartbeat = &supervisorHeartbeat{cfg: cfg, mu: mu, log: log, core: a.core, sched: sched, reports: a.reports, link: link, wakeup: make(chan struct{}, 1)}
	a.images = newImageSharer(log, &a.peers)
	a.metrics = &metricsServer{agent: a}
	a.connector = &connector{
		cfg: cfg, mu: mu, log: log, core: a.core, dir: a.dir, guard: wire.NewGuard(log), link: link,
		sched: sched, reports: a.reports, permits: a.permits, machine: a.machine, gossip: a.gossip, heartbeat: a.heartbeat,
		devs: a.devs, sampler: a.sampler, peers: &a.peers, images: a.images, homes: nodeaccounts.NewHomes(),
	}
}

// openPeers starts the server for other workers.
func (a *Agent) openPeers(c *Peer) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("worker: listen for other workers: %w; choose another address with --peer, or turn it off with --peer off", err)
		}
	}()
	cfg := peer.Config{
		Identity: c.Identity, Bind: c.Bind, Host: c.Host,
		FindRank: a.sched.awaitHost, Cache: a.blockCache, BlockRate: a.cfg.BlockShare, ExportImage: a.images.export, Logger: a.log,
	}
	if c.Identity == nil {
		if a.peers.sockets, err = tasksocket.OpenDir("", a.dir.path("peer")); err != nil {
			return err
		}
		cfg.SocketDir = a.peers.sockets.Path
	}
	if a.peers.Server, err = peer.Listen(cfg); err != nil && a.peers.sockets != nil {
		err = errors.Join(err, a.peers.sockets.Close())
	}
	return err
}

// blockCache returns the cache of restored checkpoint blocks; nil: there is none.
func (a *Agent) blockCache() *checkpoint.Cache {
	if savers := a.savers.Load(); savers != nil {
		return savers.Cache()
	}
	return nil
}

// openProcesses sets up the running of tasks as processes.
func (a *Agent) openProcesses() error {
	c := &a.cfg
	p, err := executor.Open(executor.Config{
		DataDir: a.dir.root, NodeID: a.dir.nodeID, Epoch: a.dir.epoch, Name: c.Name, Version: c.Version,
		SocketDir: c.SocketDir, RemoteShell: c.RemoteShell, UseBaseEnvOfJobs: c.UseBaseEnvOfJobs,
		MaxOutputBytes: c.MaxOutputBytes, MinFreeBytes: c.MinFreeBytes, StatDisk: c.statDisk, Retention: c.Retention, Unneeded: c.Unneeded,
		Supervisor: c.Supervisor, Apart: c.Apart, Orphan: c.Orphan, Sandbox: c.Sandbox, LocalBlobs: c.LocalBlobs,
		Store: c.Store, StoreLag: c.StoreLag, BlockCache: c.BlockCache, BlockPeers: a.gossip.blockPeers(a.dir.nodeID), EndMargin: endMargin,
		ImageBytes: c.ImageBytes, MountRoots: c.MountRoots, InPod: c.InPod, ProvidesProgram: c.Launch != "" && !c.InPod,
		FileCacheBytes: c.FileCacheBytes, HostCacheDir: c.HostCacheDir, SharesStoreDir: c.SharesStoreDir,
		ArchiveOutput: c.OutputStore != "" || c.UseCoordinatorStore, ArchiveEvery: c.storeOutputEvery,
		Devices: a.devs, Logger: a.log, Launched: c.Launch != "",
		Agent: executor.Agent{
			HasBacklog:        a.sched.hasBacklog,
			JobID:             a.sched.jobID,
			AwaitPrepared:     a.sched.awaitPrepared,
			ReportCheckpoint:  a.sched.reportCheckpoint,
			SetDiskShortage:   a.sched.setDiskShortage,
			ClusterID:         a.link.clusterID,
			AwaitCoordinator:  a.link.awaitConn,
			AwaitClusterID:    a.link.awaitClusterID,
			ReadBlob:          a.link.readBlob,
			ReadSmallBlobs:    a.link.readSmallBlobs,
			PutOutputs:        a.link.putOutput,
			OpenUnit:          newUnitOpener(a.link),
			BlobDir:           a.link.blobDir,
			AskUnneeded:       a.link.askUnneeded,
			ReleaseIdleJobs:   a.sched.releaseIdleJobs,
			MachineEnd:        a.machine.nearEnd.Load,
			Exec:              a.execOnNode,
			DiskRoomChanged:   a.link.wakeWriter,
			HostChanged:       a.mu.lockAndNotify,
			SupervisorStarted: a.heartbeat.wake,
			LocateImage:       a.images.locate,
			ImagesChanged:     a.images.noteChange,
		},
	})
	if err != nil {
		return err
	}
	p.Permits = a.permits.client
	p.Answers = &answers.Store{AwaitConn: a.link.awaitConn, Log: a.log}
	a.savers.Store(p.Savers)
	a.images.setStore(p.ImageStore())
	if label := p.SandboxLabel(); label != nil {
		c.Labels = append(slices.DeleteFunc(slices.Clone(c.Labels), func(l *volleyv1.Label) bool {
			return l.GetKey() == label.GetKey() // a flag must not claim a sandbox
		}), label)
	}
	a.procs, a.sched.procs, a.reports.procs, a.connector.procs, a.heartbeat.procs = p, p, p, p, p
	a.permits.supervisor, a.heartbeat.supervisor, a.machine.archiver = p.Supervisor, p.Supervisor, p.Archiver
	return nil
}

// execOnNode starts a program on a node of a multi-node job, on this worker or another.
func (a *Agent) execOnNode(ctx context.Context, to *volleyv1.GangNode, start *volleyv1.ExecStart) (*peer.Call, error) {
	a.mu.Lock()
	l := a.core.findLease(to.GetLeaseId())
	a.mu.Unlock()
	if l != nil && l.multiNode != nil {
		return peer.ExecLocal(ctx, to, start, a.sched.awaitHost), nil
	}
	return a.peers.Exec(ctx, to, start)
}

// NodeID returns the identity of the node, which is stable over restarts.
func (a *Agent) NodeID() string { return a.dir.nodeID }

// Coordinators returns the addresses of the coordinators that gossip knows, best first. They are only hints.
func (a *Agent) Coordinators() []string {
	if a.gossip.Membership == nil {
		return nil
	}
	return a.gossip.Coordinators()
}

// Run works until ctx ends, or Config.Notices.End, Launch, IdleExit or LostExit ends it.
// It then hands back the tasks that have not
// started, stops the others (SIGTERM, the job's grace period, SIGKILL) and reports them as preempted, says
// bye and returns nil. While the coordinator is unreachable, it continues with the leases that it holds
// and keeps reconnecting. It returns an error if the coordinator refuses the worker, since retrying would
// not help. Call Run once; it closes the agent.
func (a *Agent) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var wg sync.WaitGroup
	refused := make(chan error, 1)
	wg.Go(func() { a.reports.flushLoop(inner) })
	wg.Go(func() { a.gossip.hintLoop(inner) })
	wg.Go(func() { a.devs.Run(inner) })
	if a.cfg.OutputStore != "" {
		wg.Go(func() { a.connector.storeCheck.Run(inner, a.cfg.Store, storeCheckInterval) })
	}
	if a.cfg.HealthCheck != "" {
		wg.Go(func() { a.sched.faults.checker.Run(inner, a.sched.faults.noteCheck) })
	}
	if a.cfg.HTTP != "" {
		wg.Go(func() { a.metrics.serve(inner) })
	}
	wg.Go(func() {
		if err := a.connector.connectLoop(inner); err != nil {
			refused <- err
		}
	})
	wg.Go(func() { a.machine.noticeLoop(inner) })
	if a.cfg.Notices != nil {
		wg.Go(func() { a.machine.queryCloud(inner) })
	}
	if a.procs != nil {
		if a.procs.Supervisor != nil {
			wg.Go(func() { a.heartbeat.run(inner, a.procs.OutdatedSupervisor) })
		}
		wg.Go(func() { a.procs.Run(inner) })
		wg.Go(func() { watchGPUUse(inner, a.sched, a.devs) })
		wg.Go(func() { a.sampler.Run(inner) })
		wg.Go(func() { a.sched.waits.run(inner) })
		wg.Go(func() { a.sched.loads.run(inner) })
		a.procs.Hangs.ListProcesses = a.sched.listProcesses
		wg.Go(func() { a.procs.Hangs.Run(inner, a.sched.link.wakeWriter) })
	}
	a.log.Info("worker started", "name", a.cfg.Name, "epoch", a.dir.epoch,
		"cpu_milli", a.sched.total.cpu, "memory_bytes", a.sched.total.memory, "gpu", a.sched.total.gpu/devices.Whole,
		"platform", runtime.GOOS+"/"+runtime.GOARCH)
	unneeded := make(chan exitCause, 1)
	if a.cfg.Launch != "" || a.cfg.IdleExit > 0 || a.cfg.LostExit > 0 {
		wg.Go(func() { unneeded <- awaitExitCause(inner, &a.cfg, a.readActivity) })
	}
	var err error
	select {
	case cause := <-unneeded:
		a.exitReason, a.coordinatorGone, err = cause.reason, cause.err != nil, cause.err
		a.shutdown(true)
	case <-ctx.Done():
		a.shutdown(true)
	case <-a.machine.timeOver:
		a.log.Info("time limit reached; shutting down")
		a.exitReason = "its time limit is reached"
		a.shutdown(true)
	case <-a.detach:
		a.detachTasks()
		close(a.detached)
	case <-a.dir.lock.Lost():
		err = a.dir.lock.Check()
		a.log.Error("worker has lost its data directory", "error", err)
		a.shutdown(false)
	case err = <-refused:
		a.coordinatorGone = true
		a.log.Error("coordinator refuses this worker", "error", rpcErrorText(err))
		a.shutdown(false)
	}
	cancel()
	wg.Wait()
	return errors.Join(err, a.Close())
}

// ExitReason says why Run has returned nil by itself. It is empty if the caller has ended it.
func (a *Agent) ExitReason() string { return a.exitReason }

func (a *Agent) readActivity() activity {
	a.mu.Lock()
	defer a.mu.Unlock()
	return activity{
		connected: a.link.session != nil, drained: a.link.drained || a.sched.allocation.isTaken, acknowledged: a.core.Acknowledged(),
		busy: a.sched.busy > 0 || a.core.Unstarted() > 0 || a.core.Pending() > 0,
	}
}

// shutdown hands back the tasks that have not started, stops the others and waits for them. With deliver,
// it also delivers their reports to the coordinator and says bye.
func (a *Agent) shutdown(deliver bool) {
	a.stopRescues()
	a.mu.Lock()
	a.sched.stopping = true
	if a.procs != nil && a.procs.Supervisor != nil {
		a.procs.Supervisor.StopWaiting()
	}
	if a.sched.busy > 0 || a.core.Unstarted() > 0 {
		a.link.drainLocked() // or what it hands back would be granted to it again
	}
	a.sched.handBackAll()
	for _, s := range a.sched.slots {
		a.sched.preemptSlot(s, "worker is leaving")
	}
	a.mu.Unlock()
	a.reports.wake()
	// The wait is bounded: SIGKILL follows SIGTERM after the grace period.
	_ = a.mu.await(context.Background(), func() bool { return a.sched.busy == 0 })
	if deliver {
		a.deliverReports()
	}
	// Upload before the bye: once the worker is known to be gone, its output is read from the store.
	a.storeLastOutput()
	if deliver {
		ctx, cancel := context.WithTimeout(context.Background(), byeTimeout)
		defer cancel()
		a.mu.Lock()
		s := a.link.session
		a.link.saidBye = s != nil
		a.mu.Unlock()
		if s != nil {
			s.sayBye(ctx)
		}
	}
}

// deliverReports cuts the last reports, and waits up to byeTimeout for a connected coordinator to record them.
func (a *Agent) deliverReports() {
	ctx, cancel := context.WithTimeout(context.Background(), byeTimeout)
	defer cancel()
	a.reports.flush()
	if err := a.mu.await(ctx, func() bool { return a.core.Pending() == 0 || a.link.session == nil }); err != nil {
		a.log.Warn("coordinator did not acknowledge the last reports; they stay in the spool")
	}
}

// storeLastOutput uploads the remaining output, and waits for that as long as there is time.
func (a *Agent) storeLastOutput() {
	if a.procs == nil {
		return
	}
	limit := lastOutputTimeout
	if end := a.machine.nearEnd.Load(); end != nil {
		limit = min(max(time.Until(*end)-byeMargin, byeMargin), saver.FinalCommitTimeout)
	}
	if a.cfg.UseCoordinatorStore && a.coordinatorGone {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	a.procs.Archiver.Flush(ctx)
}

// stopRescues leaves the checkpoints that are not rescued yet to the next agent.
func (a *Agent) stopRescues() {
	if a.procs != nil {
		a.procs.Savers.StopRescues()
	}
}

// Detach makes Run return while the tasks keep running under the supervisor, for the next agent of the
// data directory. Unsupervised tasks (see Config.Apart) are stopped and handed back. Without a supervisor,
// Detach does nothing and returns false.
func (a *Agent) Detach() bool {
	if a.procs == nil || a.procs.Supervisor == nil || !a.procs.Supervisor.HasStarted() {
		return false
	}
	a.detachOnce.Do(func() { close(a.detach) })
	return true
}

// Detached returns a channel that is closed when Detach has taken effect, just before the agent disconnects. Run then only
// tidies up, and the process may end without waiting for that.
func (a *Agent) Detached() <-chan struct{} { return a.detached }

// detachTasks is shutdown for an agent whose tasks keep running under the supervisor. The coordinator is
// not told: it sees a short disconnect, and the next Hello says what became of the tasks.
func (a *Agent) detachTasks() {
	a.devs.Detach()
	a.mu.Lock()
	a.sched.stopping = true
	stopsOwnTasks := a.sched.busyUnsupervised() > 0
	for _, s := range a.sched.slots {
		if s.lease != nil && (!s.task.Supervised || s.lease.isWarm()) { // a warm program needs its connection
			a.sched.preemptSlot(s, "worker is leaving")
		}
		s.returnWaitingRank("worker is leaving") // a rank that waits for the start has no process to adopt
	}
	a.mu.Unlock()
	_ = a.mu.await(context.Background(), func() bool { return a.sched.busyUnsupervised() == 0 && !a.sched.hasBusyProgram() }) // SIGKILL follows the grace
	a.sched.awaitProxiedTasks()
	a.mu.Lock()
	awaitPrograms := a.sched.programs.dismissAll()
	a.mu.Unlock()
	awaitPrograms()
	if stopsOwnTasks {
		a.deliverReports() // after the next Hello, an attempt whose start is still in the spool would not count
	}
	a.reports.flush()
	a.procs.Supervisor.Detach()
}

// Drain asks the coordinator for no more work, and blocks until the worker holds no leases or ctx ends.
// Tasks keep running meanwhile, and the agent stays up afterwards.
func (a *Agent) Drain(ctx context.Context) error {
	a.mu.Lock()
	a.link.drainLocked()
	a.mu.Unlock()
	return a.mu.await(ctx, func() bool { return len(a.core.Leases()) == 0 && a.sched.busy == 0 })
}

// Deliver is Run for the reports that an earlier agent left in the spool: it connects, blocks until the
// coordinator has recorded them, starts nothing and closes the agent. Call it before planning work after a
// crash, or results in the spool would count as missing and be computed again.
func (a *Agent) Deliver(ctx context.Context) error {
	a.mu.Lock()
	a.sched.stopping = true // new grants are handed back
	a.mu.Unlock()
	run, cancel := context.WithCancel(ctx)
	defer cancel()
	delivered := make(chan error, 1)
	go func() {
		err := a.mu.await(run, func() bool { return a.core.Pending() == 0 })
		delivered <- err
		if err != nil || !a.Detach() { // Detach leaves adopted tasks running
			cancel()
		}
	}()
	err := a.Run(run)
	cancel()
	if serr := <-delivered; err == nil {
		err = serr
	}
	return err
}

// Leave prepares the agent to end without stopping a task. It blocks until no unsupervised task runs (with
// all: no task at all), and from then on nothing starts. If it has to block, it calls wait once first. If
// ctx ends, work continues.
//
// tasks reports whether supervised tasks (see Config.Apart) are running or were about to start. In that
// case call Detach next, instead of ending the context of Run.
func (a *Agent) Leave(ctx context.Context, all bool, wait func()) (tasks bool, err error) {
	a.permits.client.ReturnPrefetched()
	ready := func() bool {
		if a.sched.busyUnsupervised() > 0 || a.sched.hasUnstartedUnsupervised() || all && (a.sched.busy > 0 || a.core.Unstarted() > 0) {
			return false
		}
		a.sched.stopping = true
		return true
	}
	a.mu.Lock()
	done := ready()
	a.mu.Unlock()
	if !done {
		wait()
		err = a.mu.await(ctx, ready)
	}
	return a.HasApart(), err
}

// Kill kills the unsupervised tasks without their grace period, starts nothing more, and waits up to two
// seconds for their processes to end. It returns the number of tasks killed. Run still has to be ended.
func (a *Agent) Kill() int {
	a.stopRescues()
	a.mu.Lock()
	a.sched.stopping = true
	killed := 0
	for _, s := range a.sched.slots {
		if s.lease != nil && !s.task.Supervised {
			killed++
			s.stop(core.Preempted, "worker was told to leave at once")
			s.task.Kill("worker was told to leave at once")
		}
	}
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	_ = a.mu.await(ctx, func() bool { return a.sched.busyUnsupervised() == 0 })
	return killed
}

// Pending returns how many reports the coordinator has not acknowledged, including those of an earlier agent.
func (a *Agent) Pending() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.core.Pending()
}

// HasApart reports whether supervised tasks are running or were about to start.
func (a *Agent) HasApart() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for l := range a.core.allLeases {
		if l.job != nil && l.job.ready && l.job.Supervised && (l.Running() > 0 || l.Unstarted() > 0) {
			return true
		}
	}
	return a.sched.busy > a.sched.busyUnsupervised()
}

// HasProxiedTasks reports whether Detach would first wait for tasks whose requests pass through this agent.
func (a *Agent) HasProxiedTasks() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sched.proxyNeededUntil().After(time.Now())
}

// Busy reports whether any task is running, and whether any is waiting to start.
func (a *Agent) Busy() (runs, waits bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sched.busy > 0, a.core.Unstarted() > 0
}

// Close releases what New acquired. Run calls it; a second call does nothing.
func (a *Agent) Close() error {
	a.closeOnce.Do(func() {
		a.peers.close()
		a.stopRescues()
		if a.procs != nil {
			a.procs.StopSavingOutputs()
		}
		a.sched.closeSlots()
		a.permits.close()
		a.sched.slotsWG.Wait()
		a.reports.flush() // spool the last results for the next agent
		a.reports.trimSpool()
		a.gossip.close()
		a.images.close()
		var errs []error
		if a.procs != nil {
			errs = append(errs, a.procs.Close())
		}
		errs = append(errs, a.reports.close(), a.dir.close(), a.devs.Close())
		a.closeErr = errors.Join(errs...)
	})
	return a.closeErr
}
