// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/logs"
)

// Opener opens the sessions of one command. All fields but Dir are required.
type Opener struct {
	// Dir is the state directory of --dir. If it is empty, the nearest .volley is used.
	Dir string
	// FindCluster returns the coordinator that flags, variables or the context name. Without an Addr, it is the folder's.
	FindCluster func() (client.Options, error)
	// DialCluster connects to what FindCluster has returned.
	DialCluster func(context.Context, client.Options) (*client.Client, error)
	// ConfigureRetry sets how long calls wait for a coordinator on a host.
	ConfigureRetry func(*client.Options) error

	Program Program
	Notices Notices
}

// Program is what the coordinator and the worker in this process get from the command line.
type Program struct {
	Version string
	Logger  *slog.Logger
	// Path is the program's own, or empty if it is not known.
	Path string
	// Supervisor returns the command line that starts a supervisor of tasks.
	Supervisor func() ([]string, error)
	// StoredLogs returns the reader of the store that workers may have.
	StoredLogs func() *logs.StoreReader
	// OpenStore opens the store of the worker. It may return nil, for the one in the folder.
	OpenStore func(context.Context) (objstore.Store, error)
	// Devices finds the GPUs of a worker whose options name no others.
	Devices worker.OpenDevices
}

// Notices tell the command what its user should know. They may be called from any goroutine.
type Notices struct {
	// Note gets one line, without its end.
	Note func(line string)
	// OnWarnings may get a finding again, and nil ones.
	OnWarnings func(...*volleyv1.Finding)
	// OnMove gets the bytes of a move of the state to or from a host.
	OnMove func(done, total int64)
	// OnWorker is called whenever this process has started a worker.
	OnWorker func(*Worker)
	// OnOtherUsersFolder is called if root opens another user's folder. The session must then be closed in any case,
	// to give that user the new files.
	OnOtherUsersFolder func()
}

// Needs say what a command needs of the folder. With the zero value it only makes calls.
type Needs struct {
	// Create creates the folder if there is none.
	Create bool
	// AllowTemp uses a temporary folder if there is none: a dry run needs the coordinator's checks, but must leave no
	// state behind.
	AllowTemp bool
	Placement Placement
	// Worker is nil for a command that runs no tasks.
	Worker *WorkerOptions
	// OwnJobs end with this command, and the session adds those that it submits. If it is nil, all jobs do.
	OwnJobs *embedded.OwnJobs
	// KeepAge and KeepJobs are how long, and how many, ended jobs are kept. Zero means the default.
	KeepAge  time.Duration
	KeepJobs int
	// Before is called if Open takes the folder, before any task starts and before other commands can join.
	Before func(context.Context, *client.Client) error

	// joinableAfter is embedded.Config.JoinableAfter.
	joinableAfter time.Duration
	// awaitsSuspended is embedded.Config.AwaitSuspended. It is set once the command has begun its work.
	awaitsSuspended bool
}

// Open connects to the cluster that the flags name, or else takes the folder or joins its owner.
func (o *Opener) Open(ctx context.Context, needs Needs) (*Session, error) {
	to, err := o.FindCluster()
	if err != nil {
		return nil, err
	}
	if to.Addr == "" {
		return o.openFolder(ctx, needs)
	}
	c, err := o.DialCluster(ctx, to)
	if err != nil {
		return nil, err
	}
	return &Session{Client: c}, nil
}

// With calls do with a session, and closes it.
func (o *Opener) With(ctx context.Context, needs Needs, do func(*Session) error) (err error) {
	s, err := o.Open(ctx, needs)
	if err != nil {
		return err
	}
	defer s.CloseWithError(&err)
	return do(s)
}

// AskExisting calls ask, or returns ifNone where there is neither a cluster nor a folder yet.
func (o *Opener) AskExisting(ctx context.Context, ifNone error, ask func(*Session) error) error {
	if o.UsesFolder() {
		if _, err := o.FindDir(false); errors.Is(err, fs.ErrNotExist) {
			return ifNone
		}
	}
	return o.With(ctx, Needs{}, ask)
}

// UsesFolder reports whether a session would be the folder's. It is false if the flags are wrong; Open says how.
func (o *Opener) UsesFolder() bool {
	to, err := o.FindCluster()
	return err == nil && to.Addr == ""
}

// IsOnEC2 reports whether a session would lead to a coordinator instance, and so start it.
func (o *Opener) IsOnEC2() bool {
	dir, err := o.FindDir(false)
	return o.UsesFolder() && err == nil && o.Hosts(dir).IsOnEC2()
}

// FindDir returns the absolute path of Dir, else of the user's queue if this folder is tied to it, else of the nearest
// .volley, else with create of a new one here.
func (o *Opener) FindDir(create bool) (string, error) {
	dir := o.Dir
	if dir == "" {
		dir = findTiedQueue()
	}
	if dir == "" {
		found, err := embedded.Find(".")
		if err == nil {
			return found, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		dir = embedded.DirName
	}
	if !create {
		if _, err := os.Stat(dir); err != nil {
			return "", &client.Error{Kind: client.Unreachable, Err: err, Msg: fmt.Sprintf(
				"there is no %s here or above, and neither --coordinator nor VOLLEY_ADDR names a coordinator; `volley run FILE` makes one", dir)}
		}
	}
	return filepath.Abs(dir)
}

// Hosts returns what a state directory knows of the hosts to which its coordinator moves.
func (o *Opener) Hosts(dir string) detached.Folder {
	return detached.Folder{Dir: dir, Note: o.Notices.Note, Warn: o.Notices.OnWarnings, OnProgress: o.Notices.OnMove}
}

func (o *Opener) openFolder(ctx context.Context, needs Needs) (*Session, error) {
	dir, err := o.FindDir(needs.Create)
	isTemporary := needs.AllowTemp && client.Kind(err) == client.Unreachable
	if isTemporary {
		dir, err = os.MkdirTemp("", "volley-")
	}
	if err != nil {
		return nil, err
	}
	if embedded.IsRootAsGuest(dir) {
		o.Notices.OnOtherUsersFolder()
	}
	first, err := o.attach(ctx, dir, needs)
	if err != nil && isTemporary {
		_ = os.RemoveAll(dir)
	}
	if err != nil {
		return nil, err
	}
	state, err := openStateDir(dir)
	if err != nil {
		return nil, errors.Join(err, first.close())
	}
	needs.Before = nil // later it would take the command's own job for an abandoned one
	needs.awaitsSuspended = true
	s := newSession(ctx, o, state, first, needs)
	s.isTemporary = isTemporary
	return s, nil
}

// attach takes a state directory, joins its owner, or connects to the host that has its coordinator.
func (o *Opener) attach(ctx context.Context, dir string, needs Needs) (*attachment, error) {
	link, err := placeCoordinator(ctx, o, dir, needs.Placement)
	if err != nil {
		return nil, err
	}
	isLocal := link == nil || needs.Placement.IsLocal
	if !isLocal || isInTaskOf(dir) {
		needs.Worker = nil
	}
	config, err := o.configure(ctx, dir, needs)
	if err != nil {
		return nil, err
	}
	if link != nil {
		config.Remote = new(link.ClientOptions())
		if err := o.ConfigureRetry(config.Remote); err != nil {
			return nil, err
		}
		config.Remote.RetryFor = noRetries
	}
	instance, err := embedded.Open(ctx, config)
	if errors.Is(err, embedded.ErrMoved) { // while this command has waited for the folder
		return o.attach(ctx, dir, needs)
	}
	if err != nil {
		return nil, embedded.ExplainPermission(dir, err)
	}
	if instance.RunsTasks() {
		o.Notices.OnWorker(&Worker{instance: instance, options: *needs.Worker})
	}
	return newAttachment(instance, link, isLocal), nil
}

// noRetries is for the client of an attachment: the session's own client repeats calls.
const noRetries = -1

func (o *Opener) configure(ctx context.Context, dir string, needs Needs) (embedded.Config, error) {
	supervisor, err := o.Program.Supervisor()
	if err != nil {
		return embedded.Config{}, err
	}
	stored := o.Program.StoredLogs()
	config := embedded.Config{
		Dir: dir, Version: o.Program.Version, Logger: o.Program.Logger, RemoteShell: o.Program.Path, Supervisor: supervisor,
		StoredLogs: stored, OpenWorkerStore: stored.OpenStore,
		Own: needs.OwnJobs, KeepAge: needs.KeepAge, KeepJobs: needs.KeepJobs, Before: needs.Before,
		JoinableAfter: needs.joinableAfter, AwaitSuspended: needs.awaitsSuspended, RetryFor: noRetries,
	}
	addWaitNotices(&config, o.Notices)
	if w := needs.Worker; w != nil {
		config.Worker = true
		config.MaxOutput = w.MaxOutput
		config.Devices = w.Devices
		if w.Devices == nil {
			config.Devices = o.Program.Devices
		}
		if w.CPUMilli > 0 {
			config.Capacity = &volleyv1.Resources{CpuMilli: w.CPUMilli}
		}
		config.Store, err = o.Program.OpenStore(ctx)
	}
	return config, err
}
