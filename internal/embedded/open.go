// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

const (
	// ownerTimeout is how long Open waits for an owner that starts or stops.
	ownerTimeout = 10 * time.Second
	// idleOwnerTimeout is how long an Open that needs a worker waits for an owner without one: most
	// of them print a list and end.
	idleOwnerTimeout = time.Second
	// retryFor is short: the owner is a process of the same machine that is
	// gone for good, and the directory is free to be taken over.
	retryFor = 300 * time.Millisecond
	// unresponsiveAfter is how long Open waits for an owner that does not answer before it calls
	// Config.Waiting.
	unresponsiveAfter = 5 * time.Second
	// followersTimeout is how long Close waits until commands that follow a job have read its end.
	// That takes a moment, unless they do not read.
	followersTimeout = 2 * time.Second
)

// Config says what to open.
type Config struct {
	// Dir is the state directory; it is made when it does not exist.
	// Default: .volley in the current directory.
	Dir string

	// Worker runs tasks in this process, unless the instance that it joins
	// has a worker already. Without it an instance only answers questions.
	Worker bool

	// Before is called in an owner before its worker starts, while nothing
	// runs, and after the results of a killed one are recorded. An error ends
	// Open. Default: nothing.
	Before func(context.Context, *client.Client) error

	// OnUnresponsive is called, once and on a goroutine of its own, when the process
	// that has the directory does not answer for five seconds: it may be
	// stopped, and Open waits on. pid is 0 when it is not known. Default:
	// nothing.
	OnUnresponsive func(pid int)

	// OnMigration is coordinator.Config.Moving.
	OnMigration func(moved, total uint64)

	// unresponsiveAfter is the five seconds; tests make it short.
	unresponsiveAfter time.Duration

	// Supervisor is the command line of a supervisor (worker.Config.Supervisor). Tasks of
	// other commands run under it, and go on when this process leaves them. Default: none;
	// all tasks end with this process.
	Supervisor []string

	// Own are the jobs of this command, whose tasks end with it. Needs Supervisor. Nil: all jobs.
	Own *OwnJobs

	// KeepAge and KeepJobs are how long, and how many, jobs are kept after their end. Default:
	// 30 days, 10,000.
	KeepAge  time.Duration
	KeepJobs int

	// Capacity of the worker. Default: the whole machine.
	Capacity *volleyv1.Resources

	// MaxOutput is worker.Config.MaxOutputBytes.
	MaxOutput int64

	// RemoteShell is worker.Config.RemoteShell.
	RemoteShell string

	// Store is worker.Config.Store.
	Store objstore.Store

	// Devices finds the GPUs of the worker. Default: it has none.
	Devices worker.OpenDevices

	// Listen is a loopback host:port where the coordinator listens beside the
	// socket. When the directory is in use, it is not listened on.
	Listen string

	// Token opens the coordinator. Default: a new one with each owner.
	Token string

	// Version of the program.
	Version string

	// Logger gets what coordinator and worker have to say. Default: discarded.
	Logger *slog.Logger
}

// Open takes the directory, or joins the process that has it. If the coordinator or the worker of
// this process cannot start, the error is an *Error.
func Open(ctx context.Context, c Config) (*Instance, error) {
	in, err := openOrJoin(ctx, c)
	if err != nil {
		return nil, wrapError("", err)
	}
	return in, nil
}

func openOrJoin(ctx context.Context, c Config) (*Instance, error) {
	if c.Dir == "" {
		c.Dir = DirName
	}
	abs, err := filepath.Abs(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("state directory %q: %w", c.Dir, err)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	d := directory(abs)
	if err := d.prepare(); err != nil {
		return nil, err
	}
	lock := flock.New(d.path("lock"), flock.SetPermissions(0o600))
	begin := time.Now()
	told := c.startUnresponsiveTimer(d)
	defer told.Stop()
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		free, err := lock.TryLock()
		if err != nil {
			return nil, fmt.Errorf("lock %s: %w", d.path("lock"), err)
		}
		if free {
			told.Stop()
			in, err := startOwner(ctx, d, lock, c)
			if err != nil {
				_ = lock.Close()
			}
			return in, err
		}
		in, err := join(ctx, d, c, time.Since(begin) > idleOwnerTimeout)
		if err == nil {
			_ = lock.Close()
			return in, nil
		}
		if !isTransient(err) || time.Since(begin) > ownerTimeout {
			_ = lock.Close()
			return nil, d.unresponsiveOwnerError(err)
		}
		// The owner starts or stops; there is no event to wait for that a
		// killed process would still send.
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			_ = lock.Close()
			return nil, ctx.Err()
		}
	}
}

// startUnresponsiveTimer starts the timer that calls Config.Waiting.
func (c *Config) startUnresponsiveTimer(d directory) *time.Timer {
	return time.AfterFunc(cmp.Or(c.unresponsiveAfter, unresponsiveAfter), func() {
		if c.OnUnresponsive == nil {
			return
		}
		pid := 0
		if ep, err := d.readEndpoint(); err == nil {
			pid = ep.PID
		}
		c.OnUnresponsive(pid)
	})
}

// errNoWorker says that the owner runs no tasks.
var errNoWorker = errors.New("it runs no tasks")

// isTransient says whether an error may come from an owner that is just starting or ending.
func isTransient(err error) bool {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoWorker) {
		return true
	}
	// A token of the owner before this one is refused until the endpoint is
	// written anew.
	return isUnreachable(err)
}

// join connects to the coordinator of the owner. With attach it also runs a worker if the owner
// has none.
func join(ctx context.Context, d directory, c Config, attach bool) (*Instance, error) {
	ep, err := d.readEndpoint()
	if err != nil {
		return nil, err
	}
	if c.Worker && !ep.Worker && !attach {
		return nil, errNoWorker
	}
	o := client.Options{Addr: ep.Addr, Token: ep.Token, RetryFor: retryFor}
	cl, err := client.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	in := &Instance{dir: d, client: cl, endpoint: ep, firstFailure: newFirstFailure(), keepTasks: true, logs: localLogs{dir: d, client: cl}}
	if c.Worker && !ep.Worker {
		// The owner may leave at any moment, and this process opens the directory anew then:
		// its own tasks outlast that too.
		c.Own = &OwnJobs{}
		agent, err := newJoinedAgent(ctx, workerConfig(d, c, dialer(o)))
		if err != nil {
			return nil, errors.Join(err, cl.Close())
		}
		in.worker = startWorker(agent, in.fail)
	}
	return in, nil
}
