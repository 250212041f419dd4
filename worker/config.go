// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/spot"
	"github.com/volley-batch/volley/worker/stage"
)

// LocalBlobs is the store of a coordinator in the worker's process. It is safe for concurrent use.
type LocalBlobs interface {
	stage.LocalBlobs
	outputfiles.LocalStore
}

// BlobSection is where LocalBlobs has a blob.
type BlobSection = stage.Section

// Config configures an Agent.
type Config struct {
	// DataDir holds the spool, task output, working directories and the node's identity. Only one process
	// can use it at a time. Required.
	DataDir string
	// Name is the node's display name. Default: the host name.
	Name string
	// Dial opens a new connection to the coordinator, at the start and after every disconnect. The agent
	// closes it with the Closer, which may be nil. The connection must serialise messages, as gRPC does
	// over any transport, because the agent reuses the memory of acknowledged reports. For keepalive, pass
	// DialOptions to grpc.NewClient. Required.
	Dial func(ctx context.Context) (grpc.ClientConnInterface, io.Closer, error)
	// Capacity is what the coordinator may use of this machine. A field that is 0 defaults to all CPUs or
	// memory available to the process, or to all Devices. A number of GPUs selects the first Devices;
	// without Devices, it declares that many GPUs, which are assigned and not measured.
	Capacity *volleyv1.Resources
	// Devices finds the GPUs. Default: there are none.
	Devices OpenDevices
	// KeepsToVisibleGPUs: the CUDA_VISIBLE_DEVICES of this process holds for jobs that bring none of their own.
	KeepsToVisibleGPUs bool
	// Pool and Zone of the node. A pool in the worker's certificate takes precedence.
	Pool, Zone string
	// Launch is the id of the launch by which a pool has started this worker. Such a worker leaves when its
	// node is drained and has no tasks. Default: it was started by hand.
	Launch string
	// Login says how users reach the files of that launch's tasks; nil: they cannot.
	Login *volleyv1.NodeLogin
	// IdleExit ends Run after that time with a coordinator and without tasks, LostExit after that time
	// without a coordinator. Default: never.
	IdleExit, LostExit time.Duration
	// BusyLostExit, if longer, takes the place of LostExit while the worker has tasks or undelivered results.
	BusyLostExit time.Duration
	// HTTP is the address on which metrics are served. Default: none.
	HTTP   string
	Labels []*volleyv1.Label
	// Version of the program, as the coordinator shows it.
	Version string
	// Logger gets messages for the operator. Default: they are discarded.
	Logger *slog.Logger
	// SocketDir holds the sockets of tasks (VOLLEY_SOCKET). Default: below DataDir, or a temporary
	// directory if that path is too long for a socket.
	SocketDir string
	// Executor runs tasks instead of processes, for benchmarks and simulations. Default: tasks are processes.
	Executor Executor
	// MaxSlots limits how many tasks run at once, regardless of Capacity. Default: 1024.
	MaxSlots int
	// Retention is how long a job's output and working directories are kept after the coordinator has
	// forgotten the job. Default: 7 days; negative: forever.
	Retention time.Duration
	// MaxOutputBytes is how much is kept of an attempt's standard output, and of its standard error. Of a
	// longer stream the beginning and the end are kept, and the task keeps running. Default: 1 GiB, or
	// what the job asks for; at most 2 GiB.
	MaxOutputBytes int64
	// Unneeded returns those of the jobs that are gone for good and whose output no other job needs. It is
	// called at the start and then hourly, with all jobs that have files here. Default: the files of jobs
	// that are forgotten while this worker is offline stay.
	Unneeded func(jobs []uint64) []uint64
	// LocalBlobs is the store of a coordinator in this process. Tasks then get their files from it, and their outputs are
	// copied into it. Default: files are fetched into the cache, and outputs are sent.
	LocalBlobs LocalBlobs
	// MinFreeBytes must be free on the disk of DataDir for tasks to start. Default: 64 MiB; negative: no
	// minimum.
	MinFreeBytes int64
	// Supervisor is the command line that starts a supervisor (see executor.Supervise). Tasks then run
	// under it, outlive this process, and are adopted by the next agent of the data directory. Default:
	// tasks are children of this process and end with it.
	Supervisor []string
	// Apart selects the jobs whose tasks run under the Supervisor. Other tasks are children of this
	// process, which is cheaper for short tasks, and the supervisor is started only when a job needs it.
	// Apart is called once per job, in a goroutine of its own. Default: all jobs.
	Apart func(job uint64) bool
	// HealthCheck is a shell command that runs again and again, and closes the node while it fails. Default: none.
	HealthCheck string
	// ClosesWhenStartsFail closes the node while it can start no task of any job, so that tasks wait or go elsewhere. It is for
	// nodes that an operator looks after. Default: such tasks fail.
	ClosesWhenStartsFail bool
	// Machine is the operator's description of the machine.
	Machine Machine
	// Notices configures the sources of notices that the machine is about to end. Default: none.
	Notices *spot.Config
	// Store holds the checkpoints of tasks. Default: a directory below DataDir, from which only this
	// worker can restore them.
	Store objstore.Store
	// UseCoordinatorStore keeps checkpoints and task output with the coordinator, in place of Store.
	UseCoordinatorStore bool
	// PoolStore is the URL of Store if that is the bucket of the worker's pool. Outputs then go there too.
	PoolStore string
	// StoreLag is how long a task waits, before it fails, for a Store that lists only older checkpoints
	// than its last one. Default: a minute.
	StoreLag time.Duration
	// OutputStore, if set, has task output copied to Store, where other workers find it when this one is
	// gone. It is the store's name: workers with the same name are assumed to share a store. Default:
	// output stays below DataDir.
	OutputStore string
	// BlockCache is how many bytes of restored checkpoints are cached in DataDir, for other tasks that
	// start from the same files. Default: none.
	BlockCache int64
	// BlockShare is how many bytes per second other workers may read from that cache. Default: 512 MiB;
	// negative: none.
	BlockShare int64
	// ImageBytes is the space above which container images that no job holds are deleted. Default: see
	// package imagestore.
	ImageBytes int64
	// FileCacheBytes is the space above which the files and environments of jobs that have no task here are deleted.
	// Default: a tenth of the disk.
	FileCacheBytes int64
	// HostCacheDir is an absolute directory, shared with the user's other workers, in which the files and environments
	// of jobs outlast DataDir. Anything in it may be deleted. Default, and if it is unusable or full: DataDir has them.
	HostCacheDir string
	// SharesStoreDir says that the coordinator uses the checkpoints in DataDir too, and removes those of deleted jobs.
	SharesStoreDir bool
	// MountRoots are the absolute directories below which jobs may mount paths in their images. Default: none.
	MountRoots []string
	// InPod says that the worker's container is that of its tasks, which get all its variables. It takes only tasks
	// with PodImage, as REPOSITORY@DIGEST, or if that is empty only those without an image.
	InPod    bool
	PodImage string
	// Sandbox isolates tasks from the worker and from each other; see package sandbox. Only User,
	// AllowMetadata and MaxProcesses are read. Default: tasks have the worker's privileges.
	Sandbox *sandbox.Options
	// Orphan is how long supervised tasks keep running without an agent. Default: two minutes.
	Orphan time.Duration
	// Peer configures the server for other workers. Default: none.
	Peer *Peer
	// RemoteShell is the program whose subcommand rsh runs programs on the other nodes of a multi-node
	// job. Default: ranks have no remote shell.
	RemoteShell string
	// UseBaseEnvOfJobs gives tasks JobSpec.base_env, if their job has it, instead of [executor.BaseEnv].
	// It is for a worker that runs one user's jobs on that user's machine.
	UseBaseEnvOfJobs bool
	// Gossip configures the worker's membership in gossip. Default: it does not gossip.
	Gossip *Gossip

	// Set by tests.
	boot             func() clock.Moment // clock of the start lease; default: clock.Now
	storeOutputEvery time.Duration       // default: that of package logs
	statDisk         func(dir string) (diskspace.Free, error)
}

const (
	defaultMaxSlots  = 1024
	defaultRetention = 7 * 24 * time.Hour
	defaultMinFree   = 64 << 20
	defaultStoreLag  = time.Minute
)

// Validate returns an error that names the first invalid field.
func (c *Config) Validate() error {
	switch {
	case c.DataDir == "":
		return errors.New("worker: data directory is empty; name one")
	case c.Dial == nil:
		return errors.New("worker: dial function is missing")
	case c.Gossip != nil && c.Gossip.Cluster == "":
		return errors.New("worker: gossip needs the id of the cluster")
	case c.Apart != nil && (len(c.Supervisor) == 0 || c.Sandbox != nil):
		return errors.New("worker: supervising only some jobs needs a supervisor and cannot be combined with a sandbox")
	case c.OutputStore != "" && c.Store == nil:
		return fmt.Errorf("worker: output store %q is named and there is no store", c.OutputStore)
	case !(c.Machine.Price >= 0 && c.Machine.Price <= MaxPrice):
		return fmt.Errorf("worker: price of the machine %v is not between 0 and %g", c.Machine.Price, MaxPrice)
	case c.Orphan < 0:
		return fmt.Errorf("worker: orphan time %s is negative; use 0 for the default", c.Orphan)
	case c.MaxSlots < 0:
		return fmt.Errorf("worker: max slots %d is negative; use 0 for the default", c.MaxSlots)
	case c.MaxOutputBytes < 0 || c.MaxOutputBytes > executor.OutputLimit:
		return fmt.Errorf("worker: max output of %d bytes is not between 1 and %d; use 0 for the default", c.MaxOutputBytes, int64(executor.OutputLimit))
	}
	if r := c.Capacity; r != nil && (r.GetCpuMilli() < 0 || r.GetMemoryBytes() < 0 || r.GetGpu() < 0) {
		return fmt.Errorf("worker: capacity %v has a negative number; use 0 to detect it", r)
	}
	return nil
}

// setDefaults fills in the fields that are not set.
func (c *Config) setDefaults() error {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.MaxSlots = cmp.Or(c.MaxSlots, defaultMaxSlots)
	c.MinFreeBytes = cmp.Or(c.MinFreeBytes, defaultMinFree)
	c.StoreLag = cmp.Or(c.StoreLag, defaultStoreLag)
	c.Retention = cmp.Or(c.Retention, defaultRetention)
	if c.boot == nil {
		c.boot = clock.Now
	}
	if c.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("worker: host name: %w; give the worker a name", err)
		}
		c.Name = name
	}
	c.Machine.Spot = c.Machine.Spot || hasSpotLabel(c.Labels)
	return nil
}

// hasSpotLabel reports whether the worker has the label "spot", which marked such machines before there
// was a flag.
func hasSpotLabel(labels []*volleyv1.Label) bool {
	return slices.ContainsFunc(labels, func(l *volleyv1.Label) bool { return l.GetKey() == "spot" && l.GetValue() != "false" })
}

// OpenDevices finds the GPUs of the node with the given id. The agent closes the source.
type OpenDevices func(node string, log *slog.Logger) (gpu.Source, error)

// MaxPrice is the highest Machine.Price.
const MaxPrice = 1e9

// Machine is the operator's description of the machine. The cloud's metadata is added to it.
type Machine struct {
	// Spot says that the cloud may reclaim the machine.
	Spot bool
	// Price is per hour, in any currency; 0: unknown. No metadata service has it, and a price list would
	// need credentials and a network.
	Price float64
}

// Peer configures the server for other workers; see package peer.
type Peer struct {
	// Identity is the worker's certificate. Workers without one, which serve a coordinator on their own
	// machine, talk over unix sockets that only their user can open.
	Identity pki.Source
	// Bind is the address to listen on, with an Identity. Port 0 picks a free one.
	Bind netip.AddrPort
	// Host is the name under which other workers reach this one. Default: the address of Bind.
	Host string
}

// Gossip configures a worker's membership in its cluster's gossip. It joins as soon as it has keys, from
// its data directory or from the coordinator.
type Gossip struct {
	// Cluster is the id of the cluster. Required.
	Cluster string
	// Bind is the UDP and TCP address to listen on, Advertise the one that others are given. With AnyPort,
	// a free port is used if that of Bind is taken. See internal/cluster/gossip.Config.
	Bind, Advertise netip.AddrPort
	AnyPort         bool
	// Seeds are addresses of any members. Those from the coordinator and from the last run are added.
	Seeds []string
	// Pool is the pool in the worker's certificate.
	Pool string
}
