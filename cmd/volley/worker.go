// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	"github.com/volley-batch/volley/internal/sys/systemd"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/spot"
)

type workerOptions struct {
	join, token string
	data, name  string
	cpus        float64
	memory      string
	gpus        int64
	fakeGPUs    string
	pool, zone  string
	http        string
	maxOutput   string
	store       string
	blockCache  string
	blockShare  string
	imageSpace  string
	fileCache   string
	mountRoots  []string
	notices     spot.Config
	tokenFile   string
	healthCheck string
	idleExit    duration
	lostExit    duration
	maxRuntime  duration
	machine     worker.Machine
	labels      []string
	orphan      time.Duration
	sandbox     sandboxOptions
	gossip      gossipOptions
	peer        string
	launch      launchOptions
}

func newWorkerCommand(a *app) *cobra.Command {
	var o workerOptions
	c := &cobra.Command{
		Use:   "worker --coordinator ADDR",
		Short: "Run a worker",
		Long: `Run a worker until SIGINT or SIGTERM. Without --coordinator or VOLLEY_ADDR it connects
to 127.0.0.1:7480. It waits for its coordinator, and keeps running its tasks while the
coordinator is down. At the signal it stops its tasks, which are queued again.

With --join it is a member of a cluster. The first start exchanges the token for a
certificate in --data, which is renewed automatically; later starts need neither
--join nor --token. The address of one coordinator is enough, or at a later start
the gossip address of any member.

Tasks run under a separate supervisor process. They survive when the worker is killed
or restarts itself at SIGHUP, as for an upgrade, and the next worker in the same
directory adopts them. If none starts within --orphan, they are stopped. A worker with
a terminal exits at SIGHUP instead. Multi-node jobs that run mpirun or volley rsh
through this worker restart, without using up an attempt. So do warm programs.

A pool starts its workers with --launch. Such a worker adds a suffix to its name, makes
its own directory below --data (default: $TMPDIR or /var/tmp), and removes it at the
end. With SSH, Slurm and PBS, the files of tasks are kept for up to 14 days.
It exits when it is drained and at SIGHUP. --gossip and --http are off by default.
` + sandboxHelp,
		Example: `  volley worker --coordinator 127.0.0.1:7480 --cpus 8 --label disk=fast
  volley worker --join 10.0.0.1:7480,10.0.0.2:7480 --token volley1.… --data /var/lib/volley-worker`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runWorker(cmd.Context(), a, o) },
	}
	f := c.Flags()
	f.StringVar(&o.data, "data", "", "`directory` for output and work directories (default: a free one in your home directory)")
	f.StringVar(&o.join, "join", "", "`addresses` of coordinators of a cluster, separated by commas; needs --data")
	f.StringVar(&o.token, "token", "", "join `token`, for the first start with --join")
	f.StringVar(&o.tokenFile, "token-file", "", "`path` of a file whose first line is the join token, or - for standard input; unlike --token, it is in no list of processes")
	f.StringVar(&o.launch.id, "launch", "", "`id` of the launch that the token is for; set by the pool that starts this worker")
	f.StringVar(&o.launch.poolStore, "pool-store", "", "`URL` of a bucket that serves as --store and also takes outputs; set by the pool")
	f.Func("pod-image", "`image` of the pod that this worker is in, or empty for that of its pool; it takes no task with another; set by the pool", func(image string) error {
		o.launch.inPod, o.launch.podImage = true, image
		return nil
	})
	f.Var(&o.idleExit, "idle-exit", "exit after this time without tasks, as in 10m (default: never)")
	f.Var(&o.lostExit, "lost-exit", "stop all tasks and exit after this time without a coordinator, also before joining (default: never; 5m with --launch, but a week while a host of an SSH pool has tasks or results)")
	f.StringVar(&o.name, "name", "", "`name` of the node (default: the host name)")
	f.Float64Var(&o.cpus, "cpus", 0, "CPUs to offer (default: all, or those of its Slurm or PBS job)")
	f.StringVar(&o.memory, "memory", "", "memory to offer, as in 16GiB (default: all, or that of its Slurm job)")
	f.Int64Var(&o.gpus, "gpus", -1, "number of GPUs to offer, 0 for none; where none can be detected, this many are offered without measurements (default: all that are detected, or those of its Slurm job)")
	f.Lookup("gpus").DefValue = "0" // or --help prints "(default -1)" as well
	f.StringVar(&o.fakeGPUs, "fake-gpus", "", fakeGPUsHelp)
	f.StringVar(&o.pool, "pool", "", "`pool` of the node; in a cluster its join token decides")
	f.StringVar(&o.zone, "zone", "", "`zone` of the node: its failure domain, such as a rack or an availability zone")
	f.StringVar(&o.http, "http", "", "`address` of the metrics for Prometheus (GET /metrics), or off (default: 127.0.0.1:7481 in a cluster, else off)")
	maxOutputFlag(f, &o.maxOutput)
	f.StringVar(&o.notices.Cloud, "notices", "auto", "`cloud` whose metadata service is polled for termination notices: ec2, gcp, azure, none, or auto to detect it from the firmware")
	f.StringVar(&o.notices.File, "notice-file", "", "`path` of a file that announces the machine's termination: it holds the time left, as in 90s, or is empty for two minutes")
	f.StringVar(&o.notices.Command, "notice-exec", "", "shell `command` that announces the machine's termination by printing the time left, as in 90s, or by exiting")
	f.DurationVar(&o.notices.GCPPreemptionNotice, "gcp-preemption-notice", 0, "preemption notice `duration` that this Spot VM of Google Cloud was created with, as in 120s (default: none, which leaves 30s)")
	f.StringVar(&o.healthCheck, "health-check", "", "shell `command` that runs before the first task, after a failed one and every 10s; while it fails or takes more than 30s, the node takes no new work, and all users see its output as the reason")
	f.Var(&o.maxRuntime, "max-runtime", "exit after this time, as in 4h: tasks with checkpoints are saved in time and continue elsewhere (default: SLURM_JOB_END_TIME in a job of Slurm 23.02 or later, else no limit)")
	f.BoolVar(&o.machine.Spot, "spot", false, "mark the node as a Spot machine (default: from the cloud's metadata service)")
	f.Float64Var(&o.machine.Price, "price", 0, "`price` of the machine per hour, in any currency, as in 0.41; for the cost of jobs, and in volley usage")
	f.StringVar(&o.store, "store", "", "`directory`, s3://BUCKET/PREFIX or coordinator, for the checkpoints and the output of tasks, the same for all workers: tasks can then continue on any of them, and volley logs works without the node (default: $VOLLEY_STORE, else coordinator with --launch, else a directory below --data)")
	f.StringVar(&o.fileCache, "file-cache", "", "`size` above which files and environments that no task uses are deleted from --data, or with --launch from ~/.cache/volley, as in 50GiB (default: a tenth of the disk)")
	f.StringVar(&o.imageSpace, "image-space", "", "`size` above which container images that no job uses are deleted from --data, as in 200GiB (default: a fifth of the disk)")
	f.StringArrayVar(&o.mountRoots, "allow-mount", nil, "`directory` of this node that jobs may mount in their images, with all below it; repeatable (default: none)")
	f.StringVar(&o.blockCache, "checkpoint-cache", "", "`size` of the cache of restored checkpoints in --data, as in 50GiB; serves this worker and its peers (default: none)")
	f.StringVar(&o.blockShare, "checkpoint-share", "512MiB", "maximum `size` per second to send to other workers from the checkpoint cache, or off")
	f.DurationVar(&o.orphan, "orphan", 2*time.Minute, "stop running tasks if no worker process has adopted them for this `time`")
	o.sandbox.register(f)
	o.gossip.register(f, "on the interface that reaches the coordinator")
	f.StringVar(&o.peer, "peer", "", "`address` at which other workers of the cluster reach this one, for mpirun and checkpoint blocks, or off (default: a free port on the interface that reaches the coordinator)")
	f.StringArrayVarP(&o.labels, "label", "l", nil, "label of the node, `key=value` (repeatable)")
	return c
}

func runWorker(ctx context.Context, a *app, o workerOptions) error {
	if o.launch.inPod && o.gpus > 0 {
		switchToNVMLProgram(a.serverLogger())
	}
	if err := readTokenFile(&o, a.in); err != nil {
		return err
	}
	if o.launch.id != "" {
		removeData, err := prepareLaunch(ctx, a, &o)
		if err != nil {
			return err
		}
		defer removeData()
	}
	addr := a.addr()
	if addr == "" {
		addr = defaultListen
	}
	c, err := o.config()
	if err != nil {
		return &configError{err}
	}
	if c.Devices == nil && o.gpus != 0 {
		c.Devices = driverDevices(func(warnings ...*volleyv1.Finding) {
			if o.gpus > 0 {
				a.serverLogger().Warn("GPUs are assigned by number, and not measured: `volley doctor` says why")
			} else {
				a.serverLogger().Warn("GPUs are not used", "reason", finding.Sentence(warnings[0]))
			}
		})
	}
	relaxUmaskForTasks(c.Sandbox)
	if clouds := []string{"auto", "none", "ec2", "gcp", "azure"}; !slices.Contains(clouds, o.notices.Cloud) {
		return usagef("--notices %s: want one of %s", o.notices.Cloud, strings.Join(clouds, ", "))
	}
	if d := o.notices.GCPPreemptionNotice; d < 0 || d > maxGCPNotice {
		return usagef("--gcp-preemption-notice %s: want the duration that the VM was created with, at most 120s", d)
	}
	// The negated form also rejects NaN.
	if p := o.machine.Price; !(p >= 0 && p <= worker.MaxPrice) {
		return usagef("--price %v: want the price of an hour, as in 0.41", p)
	}
	c.Machine = o.machine
	if o.launch.id != "" && (o.launch.onSSHHost || isInAllocation(a.getenv)) {
		c.Login, err = planLogin(a.getenv, o.data, o.launch.project)
		if err != nil {
			return err
		}
	}
	reloaded := a.signals.restart.Load() != nil // main has enabled it already
	restart := a.signals.enableRestartOnHangup()
	if o.notices.End, err = workerEnd(a.getenv, time.Duration(o.maxRuntime), time.Now(), a.serverLogger()); err != nil {
		return err
	}
	if o.launch.id != "" && o.maxRuntime > 0 {
		o.notices.End = allocationEnd(a.getenv, o.notices.End, time.Duration(o.maxRuntime))
	}
	if o.launch.id != "" && (!o.launch.inPod || a.getenv(hostcache.DirVariable) != "") { // a pod's home ends with it
		c.HostCacheDir = hostcache.UserDir(a.getenv)
	}
	c.Notices = &o.notices
	if o.store == "" {
		o.store, c.PoolStore = o.launch.poolStore, o.launch.poolStore
	}
	if c.Store, err = openStoreBeforeAdoption(ctx, a, &o, reloaded); err != nil {
		if _, ok := errors.AsType[*os.PathError](err); ok {
			return err // its file system may not be mounted yet
		}
		return &configError{err}
	}
	c.UseCoordinatorStore = c.Store == nil && (o.launch.id != "" || namesCoordinatorStore(a.getenv, o.store))
	if c.Store != nil {
		c.Sandbox.Store = resolveStoreDirectory(a.getenv, o.store)
		c.OutputStore = storeFingerprint(a.getenv, o.store)
		c.Labels = append(c.Labels, storeLabels(a.getenv, o.store)...)
	}
	identity, joined, err := joinWorker(ctx, a, &o, dataDirMode(c.Sandbox))
	if err != nil {
		return err
	}
	if identity != "" {
		addr, c.Name = joined.addr, joined.name
		if o.pool != "" && o.pool != joined.pool {
			return usagef("--pool %s: the certificate in %s is for %s", o.pool, o.data, poolText(joined.pool))
		}
		c.Pool = joined.pool
		if o.http == "" {
			c.HTTP = defaultMetrics
		}
		if c.Gossip, err = joined.gossip(ctx, o.gossip); err != nil {
			return err
		}
		if o.launch.id != "" && o.peer == "" {
			o.peer = launchedPeerHost(ctx, client.Addrs(addr), a.getenv)
		}
		if c.Peer, err = joined.peer(ctx, o.peer, identity); err != nil {
			return err
		}
	} else if o.gossip != (gossipOptions{}) && o.gossip.listen != gossipOff {
		return usagef("--gossip is for the workers of a cluster: see --join")
	} else if o.peer != "" && o.peer != peerOff {
		return usagef("--peer is for the workers of a cluster: see --join")
	} else if o.peer != peerOff {
		c.Peer = &worker.Peer{} // serves only this user's workers on this machine
	}
	// Report a malformed address now; later it would look like an unreachable coordinator.
	for _, one := range client.Addrs(addr) {
		probe, err := client.Connect(client.Options{Addr: one, Token: "-", Identity: identity})
		if errors.Is(err, client.ErrExpired) {
			continue // connectWorker renews it, once a coordinator is up
		}
		if err != nil {
			return err
		}
		_ = probe.Close()
	}
	if c.DataDir == "" {
		dir, n, release, err := freeWorkerDir(ctx, a.getenv, addr, dataDirMode(c.Sandbox))
		if err != nil {
			return err
		}
		defer release()
		c.DataDir = dir
		if host, err := os.Hostname(); err == nil && n > 1 && c.Name == "" {
			c.Name = fmt.Sprintf("%s-%d", host, n)
		}
	}
	c.Logger, c.Version = a.serverLogger(), version()
	finder, err := client.NewFinder(client.Addrs(addr), func(ctx context.Context, addr string) (*grpc.ClientConn, error) {
		// A coordinator saves its credential before it listens, so wait for the listener first.
		// Otherwise the call could go out without a credential and be refused for good.
		d := net.Dialer{Timeout: dialTimeout}
		network, target := splitNetwork(addr)
		probe, err := d.DialContext(ctx, network, target)
		if err != nil {
			return nil, err
		}
		_ = probe.Close()
		return connectWorker(ctx, client.Options{Addr: addr, Identity: identity}, c.Logger)
	})
	if err != nil {
		return err
	}
	var agent *worker.Agent // before Dial is called
	finder.Also(func() []string { return agent.Coordinators() })
	c.Dial = func(ctx context.Context) (grpc.ClientConnInterface, io.Closer, error) {
		found, err := finder.Dial(ctx)
		if err != nil {
			return nil, nil, err
		}
		return found, found, nil
	}
	if c.Supervisor, err = supervisorCommand(); err != nil {
		return err
	}
	c.RemoteShell = c.Supervisor[0]
	a.signals.stopsInOrder.Store(true)
	agent, err = worker.New(*c)
	if errors.Is(err, dirlock.ErrNoLocks) {
		return noLocksError(err)
	}
	if errors.Is(err, worker.ErrInUse) {
		return &client.Error{Kind: client.Refused, Err: err, Msg: err.Error()}
	}
	if err != nil {
		return gossipError(err)
	}
	if identity != "" {
		renewing, stop := context.WithCancel(ctx)
		defer stop()
		again := client.Options{Addr: addr, Identity: identity, Also: agent.Coordinators}
		go func() { _ = client.KeepRenewed(renewing, again, c.Logger) }() // it ends with its context
	}
	// Scripts wait for this line, so its text stays.
	c.Logger.Info("worker begins", "coordinator", addr, "data", c.DataDir)
	restart.setAgent(agent)
	notifyServiceManager(c.Logger, systemd.Ready)
	defer context.AfterFunc(ctx, func() { notifyServiceManager(c.Logger, systemd.Stopping) })()
	if err := runUntilDetached(ctx, agent, c.Logger); err != nil {
		return workerError(addr, identity != "", err)
	}
	if reason := agent.ExitReason(); reason != "" || o.launch.id != "" {
		c.Logger.Info("worker has ended", "reason", cmp.Or(reason, "it got a signal"))
	}
	return restart.exec(ctx, c.Logger)
}

// dialTimeout is how long a coordinator may take to accept a connection before the next one is
// tried. It allows for one retransmission.
const dialTimeout = 1500 * time.Millisecond

// workerError turns the error that ended a worker into a message for users.
func workerError(addr string, hasCertificate bool, err error) error {
	e := &client.Error{Kind: client.Refused, Op: "worker", Msg: err.Error(), Err: err}
	if errors.Is(err, worker.ErrCoordinatorLost) {
		e.Kind, e.Msg = client.Unreachable, fmt.Sprintf("%v (--lost-exit); tried %s", err, addr)
	}
	var s interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &s) {
		return e
	}
	e.Msg = fmt.Sprintf("the coordinator at %s refuses this worker: %s", addr, s.GRPCStatus().Message())
	if s.GRPCStatus().Code() == codes.Unauthenticated {
		e.Kind = client.Unauthenticated
		if !hasCertificate {
			e.Msg += " (only the user who started the coordinator may start its workers)"
		}
	}
	return e
}

const (
	// defaultMetrics is the metrics address of a cluster's workers: local access only.
	defaultMetrics = "127.0.0.1:7481"
	metricsOff     = "off"
	shareOff       = "off"
	// maxGPUs is more than any machine has.
	maxGPUs = 1024
)

func poolText(pool string) string {
	if pool == "" {
		return "no pool"
	}
	return "the pool " + pool
}

// config validates the flags and converts them.
func (o *workerOptions) config() (*worker.Config, error) {
	if o.orphan < time.Second {
		return nil, usagef("--orphan %s: want at least 1s", o.orphan)
	}
	c := &worker.Config{
		DataDir: o.data, Name: o.name, Orphan: o.orphan, Capacity: &volleyv1.Resources{Gpu: max(o.gpus, 0)}, Pool: o.pool, Zone: o.zone,
		InPod: o.launch.inPod, PodImage: o.launch.podImage, KeepsToVisibleGPUs: true,
		HealthCheck: o.healthCheck, ClosesWhenStartsFail: o.launch.id == "", // a run that has started a machine would wait for nobody's repair
		Launch: o.launch.id, IdleExit: time.Duration(o.idleExit), LostExit: time.Duration(o.lostExit), BusyLostExit: o.launch.busyLostExit,
	}
	if o.gpus != 0 {
		var err error
		if c.Devices, err = findDevices(o.fakeGPUs, o.launch.onSSHHost); err != nil {
			return nil, err
		}
	}
	if o.http != metricsOff {
		if c.HTTP = o.http; o.http != "" {
			if _, _, err := net.SplitHostPort(o.http); err != nil {
				return nil, usagef("--http %q: want HOST:PORT, :PORT or off", o.http)
			}
		}
	}
	// The negated form also rejects NaN.
	if o.cpus != 0 && !(o.cpus >= 0.001 && o.cpus <= 1e6) {
		return nil, usagef("--cpus %v: want a number from 0.001", o.cpus)
	}
	c.Capacity.CpuMilli = int64(o.cpus * 1000)
	if o.gpus < -1 || o.gpus > maxGPUs {
		return nil, usagef("--gpus %d: want a number from 0 to %d", o.gpus, maxGPUs)
	}
	if o.fakeGPUs != "" && o.gpus == 0 {
		return nil, usagef("--fake-gpus with --gpus 0, which offers none")
	}
	if o.memory != "" {
		n, err := render.ParseBytes(o.memory)
		if err != nil {
			return nil, usagef("--memory %q: %w", o.memory, err)
		}
		c.Capacity.MemoryBytes = n
	}
	var err error
	if c.MaxOutputBytes, err = parseMaxOutput(o.maxOutput); err != nil {
		return nil, err
	}
	if o.blockCache != "" {
		if c.BlockCache, err = render.ParseBytes(o.blockCache); err != nil {
			return nil, usagef("--checkpoint-cache %q: %w", o.blockCache, err)
		}
	}
	if o.fileCache != "" {
		if c.FileCacheBytes, err = render.ParseBytes(o.fileCache); err != nil {
			return nil, usagef("--file-cache %q: %w", o.fileCache, err)
		}
		c.FileCacheBytes = max(1, c.FileCacheBytes) // 0 would be the default
	}
	if o.imageSpace != "" {
		if c.ImageBytes, err = render.ParseBytes(o.imageSpace); err != nil {
			return nil, usagef("--image-space %q: %w", o.imageSpace, err)
		}
	}
	for _, dir := range o.mountRoots {
		if !filepath.IsAbs(dir) {
			return nil, usagef("--allow-mount %q: want an absolute path", dir)
		}
		c.MountRoots = append(c.MountRoots, filepath.Clean(dir))
	}
	if o.blockShare == shareOff {
		c.BlockShare = -1
	} else if c.BlockShare, err = render.ParseBytes(o.blockShare); err != nil {
		return nil, usagef("--checkpoint-share %q: %w, or off", o.blockShare, err)
	}
	if c.Sandbox, err = o.sandbox.options(); err != nil {
		return nil, err
	}
	c.Labels, err = parseLabels(o.labels)
	return c, err
}

// freeWorkerDir picks the user's first unlocked worker directory for the address, so that a
// restarted worker finds its spool and a second worker gets another directory. The lock is held
// until release or the end of the process.
func freeWorkerDir(ctx context.Context, getenv func(string) string, addr string, dirMode os.FileMode) (dir string, n int, release func(), err error) {
	base := getenv("XDG_STATE_HOME")
	if base == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", 0, nil, usagef("--data is missing, and there is no home directory for the default: %w", err)
		}
		base = filepath.Join(home, ".local", "state")
		if runtime.GOOS == "darwin" {
			base = filepath.Join(home, "Library", "Application Support")
		}
	}
	base = filepath.Join(base, "volley", "workers", strings.NewReplacer("/", "_", ":", "_").Replace(addr))
	if err := os.MkdirAll(base, dirMode); err != nil {
		return "", 0, nil, fmt.Errorf("worker directory: %w", err)
	}
	const most = 1000
	for n := 1; n <= most; n++ {
		dir := filepath.Join(base, strconv.Itoa(n))
		// With a shared home, the workers of other machines have directories here too.
		l, err := dirlock.Acquire(ctx, dir+".lock", dirlock.Options{Inner: worker.LockPaths(dir), SkipRecent: true})
		if err == nil {
			return dir, n, func() { _ = l.Release() }, nil
		}
		if errors.Is(err, dirlock.ErrNoLocks) {
			return "", 0, nil, noLocksError(err)
		}
		if _, held := errors.AsType[*dirlock.HeldError](err); !held {
			return "", 0, nil, fmt.Errorf("worker directory: %w", err)
		}
	}
	return "", 0, nil, fmt.Errorf("worker directory: %d workers of %s are already running; name another with --data", most, addr)
}
