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

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

const (
	// ownerTimeout is how long Open waits for an owner that should answer, and for a worker that should have ended.
	ownerTimeout = 10 * time.Second
	// busyOwnerTimeout is how long Open waits for an owner that does not listen yet, or any longer. It may replay a
	// long journal, or copy the state to a host.
	busyOwnerTimeout = 10 * time.Minute
	// idleOwnerTimeout is how long an Open that needs a worker waits for each owner without one: most
	// such owners print a list and exit.
	idleOwnerTimeout = time.Second
	// remoteOwnerTimeout is how long Open waits for an owner on another machine, which it cannot join: that
	// may be a command that prints a list and exits.
	remoteOwnerTimeout = 2 * time.Second
	// lockPollInterval is how often a process looks whether another still has LocalImages.
	lockPollInterval = 20 * time.Millisecond
	// retryFor is short: an owner that stops answering has exited for good, and the directory can
	// be taken over.
	retryFor = 300 * time.Millisecond
	// unresponsiveAfter is how long Open waits for an owner that does not answer before it calls
	// Config.OnUnresponsive.
	unresponsiveAfter = 5 * time.Second
	// followersTimeout is how long Close waits for other commands to read the final state of the
	// jobs that they follow. That is quick unless they have stopped reading.
	followersTimeout = 2 * time.Second
)

// Config configures an Instance.
type Config struct {
	// Dir is the state directory; it is created if needed. Default: .volley in the current
	// directory.
	Dir string

	// Worker runs tasks in this process, unless the instance that it joins has a worker already.
	// Without it an instance only serves queries.
	Worker bool

	// Before is called in an owner before its worker starts, while nothing
	// runs, and after the results of a killed one are recorded. An error ends
	// Open. Default: nothing.
	Before func(context.Context, *client.Client) error

	// OnImagesBusy is called if the worker has waited a second for another process's LocalImages. It may be nil.
	OnImagesBusy func()

	// OnUndelivered is called by Close for each receiver that has not got its notifications. It may be nil.
	OnUndelivered func(*volleyv1.ReceiverStatus)
	// OnUnresponsive is called once, on its own goroutine, if the owner has not answered for five
	// seconds. The owner may be suspended, and Open keeps waiting. pid is 0 if unknown. Default:
	// nothing.
	OnUnresponsive func(pid int)

	// OnOwnerSilent is called if the owner is on another machine and seems dead. Open takes the directory
	// after the time that is left, unless the owner shows a sign of life. It may be nil.
	OnOwnerSilent func(owner dirlock.Holder, left time.Duration)

	// OnMigration is coordinator.Config.Moving.
	OnMigration func(moved, total uint64)

	// unresponsiveAfter overrides the five seconds, for tests.
	unresponsiveAfter time.Duration

	// Supervisor is the command line of a supervisor (worker.Config.Supervisor). Tasks of other
	// commands run under it, and survive this process. Default: none; all tasks end with this
	// process.
	Supervisor []string

	// Own are the jobs of this command, whose tasks end with it. Needs Supervisor. Nil: all jobs.
	Own *OwnJobs
	// JoinableAfter is for an owner that expects to close sooner. Until then other processes wait for the directory,
	// rather than join a coordinator that is about to stop. Default: they join at once.
	JoinableAfter time.Duration
	// AwaitSuspended waits for a suspended owner until it goes on. Default: Open fails after ten seconds.
	AwaitSuspended bool
	// FireSchedules lets schedules fire while this process owns the directory.
	FireSchedules bool

	// KeepAge and KeepJobs are how long, and how many, jobs are kept after their end. Default:
	// that of engine.Options, with KeepExperiments.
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

	// StoredLogs is coordinator.Config.StoredLogs.
	StoredLogs coordinator.StoredLogs

	// OpenWorkerStore is coordinator.Config.OpenWorkerStore. It should open Store, if that is set.
	OpenWorkerStore func(context.Context) (objstore.Store, error)

	// Devices finds the GPUs of the worker. Default: it has none.
	Devices worker.OpenDevices

	// Listen is a loopback host:port where the coordinator listens beside the socket. It is ignored
	// if another process owns the directory.
	Listen string

	// HTTP, HTTPCert and HTTPKey are those of coordinator.Config. They are ignored like Listen.
	HTTP, HTTPCert, HTTPKey string

	// Remote reaches the coordinator of a directory that has a PointerFile. Open joins it as it would an owner without a worker.
	Remote *client.Options
	// RunOnHost is that of coordinator.Config. It is for the owner at the other end of Remote, which stays without a worker.
	RunOnHost coordinator.HostRunner

	// RetryFor is client.Options.RetryFor for the owner's coordinator. Default: 300 ms.
	RetryFor time.Duration

	// Token authenticates clients. Default: a new one for each owner.
	Token string

	// Version of the program.
	Version string

	// Logger receives the logs of coordinator and worker. Default: discarded.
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
	if c.Remote != nil {
		return joinAt(ctx, d, c, &endpoint{}, *c.Remote)
	}
	begin := time.Now()
	holder := holderWatch{since: begin}
	told := c.startUnresponsiveTimer(d)
	defer told.Stop()
	lockOptions := dirlock.Options{
		Inner: append(worker.LockPaths(d.path("worker")), coordinator.LockPath(d.path("coordinator"))),
		OnSilence: func(owner dirlock.Holder, left time.Duration) {
			told.Stop()
			if c.OnOwnerSilent != nil {
				c.OnOwnerSilent(owner, left)
			}
		},
	}
	for backoff := newOpenBackoff(); ; {
		if c.Worker && areImagesOpen(d) {
			told.Stop()
			if err := c.awaitImagesClosed(ctx, d); err != nil {
				return nil, err
			}
			begin = time.Now()
			holder.since = begin
		}
		lock, err := dirlock.Acquire(ctx, d.path("lock"), lockOptions)
		switch held, isHeld := errors.AsType[*dirlock.HeldError](err); {
		case err == nil:
			told.Stop()
			in, err := startOwner(ctx, d, lock, c)
			if err != nil {
				_ = lock.Release()
			}
			return in, err
		case errors.Is(err, dirlock.ErrNoLocks):
			return nil, &client.Error{Kind: client.Invalid, Err: err, Msg: err.Error() + "; keep the state on another file system with --dir"}
		case !isHeld:
			return nil, err
		case held.Holder.Elsewhere:
			if time.Since(begin) > remoteOwnerTimeout {
				return nil, &client.Error{Kind: client.Unreachable, Err: err, Msg: fmt.Sprintf(
					"%v: run this command there, or when that process has ended; --dir names another place for the state", err)}
			}
		default:
			if held.Holder.PID != holder.pid { // each of many short commands gets its own time
				holder = holderWatch{pid: held.Holder.PID, since: time.Now()}
				backoff = newOpenBackoff()
				c.restartUnresponsiveTimer(told)
			}
			in, err := join(ctx, d, c, time.Since(holder.since) > idleOwnerTimeout)
			if err == nil {
				return in, nil
			}
			if c.AwaitSuspended && suspended(holder.pid) {
				holder.since = time.Now()
			}
			if !isTransient(err) || time.Since(holder.since) > holder.patience(d) {
				return nil, d.unresponsiveOwnerError(err)
			}
		}
		// The owner is starting or stopping. Poll, because a killed process would send no event.
		if err := backoff.Sleep(ctx); err != nil {
			return nil, ctx.Err()
		}
	}
}

func newOpenBackoff() clock.Backoff {
	return clock.NewBackoff(2*time.Millisecond, 100*time.Millisecond)
}

// holderWatch is the process that Open has last found with the lock, and since when. pid is 0 if it is not known.
type holderWatch struct {
	pid   int
	since time.Time
}

// patience is how long Open tries to join the holder.
func (h holderWatch) patience(d directory) time.Duration {
	ep, err := d.readEndpoint()
	listens := err == nil && ep.PID == h.pid
	if listens || h.pid == 0 || suspended(h.pid) {
		return ownerTimeout
	}
	return busyOwnerTimeout
}

// restartUnresponsiveTimer gives the next owner its own time, unless the timer has fired or was stopped.
func (c *Config) restartUnresponsiveTimer(timer *time.Timer) {
	if timer.Stop() {
		timer.Reset(cmp.Or(c.unresponsiveAfter, unresponsiveAfter))
	}
}

// awaitImagesClosed blocks while another process has LocalImages, which may last as long as a pull.
func (c *Config) awaitImagesClosed(ctx context.Context, d directory) error {
	if c.OnImagesBusy != nil {
		defer time.AfterFunc(idleOwnerTimeout, c.OnImagesBusy).Stop()
	}
	for areImagesOpen(d) {
		if err := clock.Sleep(ctx, lockPollInterval); err != nil {
			return err
		}
	}
	return nil
}

// startUnresponsiveTimer starts the timer that calls Config.OnUnresponsive.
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

// errNoWorker means that the owner runs no tasks.
var errNoWorker = errors.New("it runs no tasks")

// isTransient reports whether an error may come from an owner that is just starting or ending.
func isTransient(err error) bool {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoWorker) {
		return true
	}
	// The previous owner's token is refused until the new owner rewrites the endpoint. A guest's worker gets that as a bare status.
	return isUnreachable(err) || status.Code(err) == codes.Unauthenticated
}

// DialOwner connects to the coordinator of the process that has a state directory open. Unlike Open it starts
// nothing and changes nothing: without such a process, it or the first call fails.
func DialOwner(ctx context.Context, dir string) (*client.Client, error) {
	ep, err := directory(dir).readEndpoint()
	if err != nil {
		return nil, err
	}
	return client.Dial(ctx, client.Options{Addr: ep.Addr, Token: ep.Token, RetryFor: -1})
}

// join connects to the coordinator of the owner. With attach it also runs a worker if neither the
// owner nor another guest has one.
func join(ctx context.Context, d directory, c Config, attach bool) (*Instance, error) {
	ep, err := d.readEndpoint()
	if err != nil {
		return nil, err
	}
	if c.Worker && !ep.Worker && !attach {
		return nil, errNoWorker
	}
	return joinAt(ctx, d, c, ep, client.Options{Addr: ep.Addr, Token: ep.Token, RetryFor: cmp.Or(c.RetryFor, retryFor)})
}

func joinAt(ctx context.Context, d directory, c Config, ep *endpoint, o client.Options) (*Instance, error) {
	cl, err := client.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	in := &Instance{dir: d, client: cl, endpoint: ep, firstFailure: newFirstFailure(), logs: LogFiles{dir: d, client: cl}}
	in.keepTasks.Store(true)
	if c.Worker && !ep.Worker {
		// The owner may exit at any moment, and this process then reopens the directory. Run its
		// own tasks under the supervisor too, so that they survive that.
		c.Own = &OwnJobs{}
		agent, err := newJoinedAgent(ctx, workerConfig(d, c, dialer(o)))
		if errors.Is(err, worker.ErrInUse) { // another guest was quicker
			return in, nil
		}
		if err != nil {
			return nil, errors.Join(err, cl.Close())
		}
		in.worker = startWorker(d, agent, in.fail)
	}
	return in, nil
}
