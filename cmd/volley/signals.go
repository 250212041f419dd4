// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/systemd"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/worker"
)

// signalDebounce is the time within which signals count as one: `timeout` signals both the process
// and its group.
const signalDebounce = 100 * time.Millisecond

// After the first signal, a command has so long to end by itself. Then the process exits, wherever it computes or blocks.
const (
	exitTimeout = 1500 * time.Millisecond
	// lastCallTimeout is for a command with hasLastCall. It outlasts the election of a leader.
	lastCallTimeout = 5 * time.Second
)

// signalHandler handles SIGINT, SIGTERM and SIGHUP. Commands register with it what a second
// interrupt has to kill or warn about, and what SIGHUP restarts.
type signalHandler struct {
	stderr io.Writer
	// stopsInOrder: the command has tasks, machines or a server to stop, which may take any time.
	stopsInOrder atomic.Bool
	// hasLastCall: the command has something to take back or to release, which is soon done if the coordinator answers.
	hasLastCall atomic.Bool
	// restart handles SIGHUP in a worker. If it is nil, SIGHUP is an interrupt.
	restart atomic.Pointer[restarter]
	// launched: a pool has started this worker. Nothing restarts it, and a repeated SIGTERM, as from both a batch
	// system and its script, does not cut its clean-up short.
	launched atomic.Bool
	// working is the worker that runs tasks in this process, or nil.
	working atomic.Pointer[folder.Worker]
	// startsOver: repeating the command runs all tasks again.
	startsOver atomic.Bool
	// remote is the id of the job that run has submitted to a remote coordinator, until the job is
	// known to end. It is empty during the submit, and nil if there is no such job.
	remote atomic.Pointer[string]
}

// interruptible returns a context that ends at the first SIGINT, SIGTERM or SIGHUP. If the command does
// not return then, the process exits all the same: see awaitForcedExit.
//
// A closing terminal sends SIGHUP, often twice (shell and kernel), so a second SIGHUP does not
// abort the clean stop. Under nohup it stays ignored. A SIGHUP that restarts a worker is not an
// interrupt.
func (h *signalHandler) interruptible(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	h.stderr = makeInterruptible(os.Stderr, ctx.Done())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if h.restart.Load() != nil || !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		for s := range signals {
			if s != syscall.SIGHUP || !h.handleHangup() {
				break
			}
		}
		cancel(errInterrupted)
		h.awaitForcedExit(signals)
		h.killLocalTasks()
		atomicfile.RemoveUnfinished()
		os.Exit(exitInterrupted)
	}()
	return ctx, func() {
		signal.Stop(signals)
		cancel(nil)
	}
}

// awaitForcedExit returns at the next SIGINT or SIGTERM, or when a command without an orderly shutdown has had its time.
func (h *signalHandler) awaitForcedExit(signals <-chan os.Signal) {
	first, timer := time.Now(), time.NewTimer(exitTimeout)
	for {
		select {
		case s := <-signals:
			insists := s == os.Interrupt || s == syscall.SIGTERM && !h.launched.Load()
			if insists && time.Since(first) > signalDebounce {
				return
			}
		case <-timer.C:
			switch {
			case h.stopsInOrder.Load(), h.launched.Load(), h.working.Load() != nil:
			case h.hasLastCall.Load() && time.Since(first) < lastCallTimeout:
				timer.Reset(lastCallTimeout - time.Since(first))
			default:
				return
			}
		}
	}
}

// killLocalTasks handles the second interrupt: tasks that ignore SIGTERM must not outlive the
// command.
func (h *signalHandler) killLocalTasks() {
	h.warnJobStillRunning()
	w := h.working.Load()
	if w == nil {
		return
	}
	n := w.Kill()
	how := "run the same command to resume"
	if h.startsOver.Load() {
		how = "the same command starts over"
	}
	switch n {
	case 0:
		fmt.Fprintln(h.stderr, "exited immediately; "+how)
	case 1:
		fmt.Fprintln(h.stderr, "1 task was killed; "+how)
	default:
		fmt.Fprintf(h.stderr, "%s tasks were killed; %s\n", render.Count(uint64(n)), how)
	}
}

// warnJobStillRunning says that the job keeps running in the cluster after the command exits.
func (h *signalHandler) warnJobStillRunning() {
	switch id := h.remote.Load(); {
	case id == nil:
	case *id == "":
		fmt.Fprintln(h.stderr, "the job may have been submitted and be running: check with `volley ls`")
	default:
		fmt.Fprintf(h.stderr, "job %s is still running: `volley wait %s` follows it, `volley cancel %s --terminate` ends it\n", *id, *id, *id)
	}
}

// enableRestartOnHangup makes SIGHUP restart this process. It is called before the agent exists;
// otherwise a second reload right after the first would be an interrupt, and end the tasks that
// were just adopted.
func (h *signalHandler) enableRestartOnHangup() *restarter {
	h.restart.CompareAndSwap(nil, &restarter{})
	return h.restart.Load()
}

// handleHangup reports whether a SIGHUP was taken as a restart.
func (h *signalHandler) handleHangup() bool {
	r := h.restart.Load()
	if r == nil || h.launched.Load() || hasTerminal() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.agent != nil && !r.agent.Detach() {
		return false
	}
	r.requested = true
	return true
}

// restartedEnv marks a process that a worker executed in its place.
const restartedEnv = "VOLLEY_RESTARTED"

// restarter handles SIGHUP in a worker: it re-executes the program, which may have been upgraded,
// and the tasks keep running. With a terminal, SIGHUP is an interrupt instead.
type restarter struct {
	mu        sync.Mutex
	requested bool
	agent     *worker.Agent // nil until it is created
}

// setAgent registers the agent to detach on SIGHUP, and detaches it if one has already come.
func (r *restarter) setAgent(agent *worker.Agent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.agent = agent
	if r.requested {
		r.requested = agent.Detach()
	}
}

// exec re-executes the program if the agent ended because of a SIGHUP. The pid stays the same, so a
// service manager sees no exit.
func (r *restarter) exec(ctx context.Context, log *slog.Logger) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.requested || ctx.Err() != nil {
		return nil
	}
	path, err := os.Executable()
	if err == nil {
		notifyServiceManager(log, systemd.Reloading)
		// Handlers do not survive exec, and the default action would kill the new process.
		signal.Ignore(syscall.SIGHUP)
		err = syscall.Exec(path, os.Args, append(os.Environ(), restartedEnv+"=1"))
	}
	return fmt.Errorf("restart %s: %w; the tasks keep running, start the worker again", path, err)
}

// restarted reports whether a worker re-executed itself as this process. SIGHUP is then ignored
// because of the restart, not because of nohup.
func restarted() bool {
	_, is := os.LookupEnv(restartedEnv)
	_ = os.Unsetenv(restartedEnv) // tasks inherit the rest
	return is
}

// hasTerminal reports whether a terminal controls this process.
func hasTerminal() bool {
	f, err := os.Open("/dev/tty")
	if err != nil {
		return !errors.Is(err, syscall.ENXIO) && !errors.Is(err, os.ErrNotExist)
	}
	_ = f.Close()
	return true
}

// surviveClosedPipes makes a write to a closed stdout or stderr fail, where SIGPIPE would kill the
// process before it has cleaned up. signal.Ignore would be inherited by tasks.
func surviveClosedPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// isClosedStdout reports whether err is that of a write to stdout after its reader, such as head, has gone.
func isClosedStdout(err error) bool {
	e, ok := errors.AsType[*os.PathError](err)
	return ok && e.Path == os.Stdout.Name() && errors.Is(e.Err, syscall.EPIPE)
}
