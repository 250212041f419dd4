// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/cluster/apirelay"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/diskspace"
	"github.com/volley-batch/volley/worker/imagestore"
	"github.com/volley-batch/volley/worker/internal/outputfiles"
	"github.com/volley-batch/volley/worker/peer"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/stage"
)

// Names in the data directory.
const (
	workDir       = "work" // root of the working directories
	outputDir     = "output"
	blobsDir      = "blobs"
	imagesDir     = "images"
	socketsDir    = "sock"
	jobsDir       = "jobs"    // see specStore
	multiNodeDir  = "gangs"   // starts of multi-node jobs whose ranks may be adopted
	recordsDir    = "records" // see recordLogs
	supervisorDir = "supervisor"
	// binDir holds the program with which ranks start programs on other nodes, and is in their PATH.
	// mpirun passes the name of that program on to its daemons, so it must work on every node, and
	// sandboxed tasks may be unable to see or execute the worker's own binary.
	binDir = "bin"
)

const (
	defaultMaxOutput = 1 << 30
	// OutputLimit is the most that can be kept of one output stream of an attempt, in bytes.
	OutputLimit = 2 << 30
)

// Config configures Processes.
type Config struct {
	// DataDir is the worker's data directory: absolute, and locked by the caller. NodeID and Epoch
	// identify the node and this process.
	DataDir, NodeID string
	Epoch           uint64

	// These are documented in worker.Config. Defaults for Retention, MinFreeBytes and StoreLag have been
	// filled in.
	Name, Version    string
	SocketDir        string
	RemoteShell      string
	UseBaseEnvOfJobs bool
	// Launched: a pool has started the worker. Whoever ends it may send SIGTERM to its tasks as well, and first.
	// No process of a task outlives it.
	Launched       bool
	MaxOutputBytes int64
	MinFreeBytes   int64
	Retention      time.Duration
	Unneeded       func(jobs []uint64) []uint64
	Supervisor     []string
	Apart          func(job uint64) bool
	Orphan         time.Duration
	Sandbox        *sandbox.Options
	Store          objstore.Store
	StoreLag       time.Duration
	BlockCache     int64
	ImageBytes     int64
	FileCacheBytes int64
	HostCacheDir   string
	SharesStoreDir bool
	LocalBlobs     stage.LocalBlobs
	MountRoots     []string
	InPod          bool
	// ProvidesProgram puts `volley` last on the PATH of all tasks: nobody has installed it on a pool's machine.
	ProvidesProgram bool

	// ArchiveOutput copies the output of tasks to Store, once in ArchiveEvery (0: the default of package logs).
	ArchiveOutput bool
	ArchiveEvery  time.Duration
	// StatDisk measures free disk space. Default: diskspace.Stat.
	StatDisk func(dir string) (diskspace.Free, error)
	// EndMargin is kept free of checkpoint work before the machine ends.
	EndMargin time.Duration

	Devices *devices.Manager
	// BlockPeers are the workers that a restore may ask for blocks; nil: none.
	BlockPeers checkpoint.Peers
	Logger     *slog.Logger
	Agent      Agent

	// Set by Open. ownCache lies in DataDir. cache is the one in HostCacheDir, which falls back to ownCache, or else
	// ownCache itself.
	cache, ownCache *hostcache.Cache
	owners          *ownerFinder
}

// Agent is what running tasks need from the agent. All fields are required, and are called from many
// goroutines.
type Agent struct {
	// HasBacklog reports whether tasks are waiting for a slot.
	HasBacklog func() bool
	// JobID returns the id of the job with that number.
	JobID func(job uint64) string
	// AwaitPrepared blocks until the job of an adopted task is prepared, and sets t.Prepared.
	AwaitPrepared func(ctx context.Context, t *Task) error
	// ClusterID is empty until the first session; AwaitClusterID waits for it.
	ClusterID      func() string
	AwaitClusterID func(context.Context) (string, error)
	// AwaitCoordinator is for the calls of companions.
	AwaitCoordinator apirelay.Coordinator
	// ReadBlob reads an input file from the coordinator.
	ReadBlob stage.Source
	// ReadSmallBlobs calls each with those of the blobs that the coordinator sends in one stream. It may be nil.
	ReadSmallBlobs func(ctx context.Context, digests [][]byte, each func(digest, content []byte)) error
	// OpenUnit is that of UnitService. It waits for a connection.
	OpenUnit func(context.Context, *volleyv1.OpenUnitRequest) (*volleyv1.OpenUnitResponse, error)
	// PutOutputs stores outputs with the coordinator; it waits for a connection. If it is nil, PutOutput is called for
	// each, and Config.LocalBlobs must be nil too.
	PutOutputs outputfiles.PutFunc
	PutOutput  func(ctx context.Context, digest []byte, content io.Reader) error
	// BlobDir returns Welcome.blob_dir of the current session, or is empty. It may be nil.
	BlobDir func() string
	// AskUnneeded asks the coordinator which of the jobs it has forgotten.
	AskUnneeded func(jobs []uint64)
	// ReleaseIdleJobs calls Processes.ReleaseFiles for at most n jobs without tasks here, those first that have had none
	// for longest, and returns for how many. It may be nil.
	ReleaseIdleJobs func(n int) int
	// ReportCheckpoint adds a committed checkpoint to the next report of a lease.
	ReportCheckpoint func(lease uint64, c core.Checkpoint)
	// MachineEnd returns when the machine ends; nil: not soon.
	MachineEnd func() *time.Time
	// Exec starts a program on a node of a multi-node job.
	Exec func(ctx context.Context, to *volleyv1.GangNode, start *volleyv1.ExecStart) (*peer.Call, error)
	// HostChanged is called after the result of Task.Host has changed.
	HostChanged func()
	// SetDiskShortage stops the starting of tasks, or with nil resumes it.
	SetDiskShortage func(*volleyv1.DiskShortage)
	// DiskRoomChanged is called when Processes.TakeDiskNews has news. It may be nil.
	DiskRoomChanged func()
	// SupervisorStarted is called when a job needs the on-demand supervisor and it is running.
	SupervisorStarted func()
	// LocateImage and ImagesChanged are Locate and OnChange of imagestore.Options. They may be nil.
	LocateImage   imagestore.Locator
	ImagesChanged func()
}

func (c *Config) path(name string) string { return filepath.Join(c.DataDir, name) }

// keptOutput returns how many bytes are kept of each output stream for a job that asks for wanted (0: no
// preference).
func (c *Config) keptOutput(wanted int64) int64 {
	if wanted == 0 {
		return cmp.Or(c.MaxOutputBytes, defaultMaxOutput)
	}
	return min(wanted, cmp.Or(c.MaxOutputBytes, OutputLimit))
}

// tasksHaveOtherUser reports whether tasks run as another user than the worker.
func (c *Config) tasksHaveOtherUser() bool {
	return c.Sandbox != nil && !c.Sandbox.User.None && os.Geteuid() == 0
}

// slotsHaveOwnUsers reports whether the tasks of two slots run as different users.
func (c *Config) slotsHaveOwnUsers() bool {
	return c.tasksHaveOtherUser() && (c.Sandbox.User.First == 0 || c.Sandbox.User.PerSlot())
}

// hasHostCache reports whether the files of jobs outlast the data directory.
func (c *Config) hasHostCache() bool { return c.cache != c.ownCache }

// coordinatorBlobDir is BlobDir, which programs that were written for 0.4.0 do not set.
func (a *Agent) coordinatorBlobDir() string {
	if a.BlobDir == nil {
		return ""
	}
	return a.BlobDir()
}

// putOutputs is an outputfiles.PutFunc.
func (a *Agent) putOutputs(ctx context.Context, files []outputfiles.File) error {
	if a.PutOutputs != nil {
		return a.PutOutputs(ctx, files)
	}
	for _, f := range files {
		if err := a.PutOutput(ctx, f.Digest, f.Content); err != nil {
			return err
		}
	}
	return nil
}
