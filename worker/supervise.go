// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/volley-batch/volley/worker/supervisor"
)

// supervisorDir is the supervisor's directory, in the data directory.
const supervisorDir = "supervisor"

// openSupervisor returns the keeper of the worker's supervisor, not started yet. It takes over the
// supervisor of an earlier agent, and with it the identity of its tasks.
func openSupervisor(cfg *Config, h *home, box *confinement, log *slog.Logger) (*supervisor.Keeper, error) {
	config := supervisor.Config{Dir: h.path(supervisorDir), Node: h.nodeID, OrphanTimeout: cfg.Orphan, Program: cfg.Version}
	if h.mixed = cfg.Apart != nil; h.mixed {
		config.Node += "-apart" // names its cgroups; this process has its own
	}
	attached, err := attachSupervisor(config, h.mixed, box, log)
	switch {
	case err != nil:
		return nil, err
	case attached != nil && h.mixed:
		h.adoptedSupervisedIdentity = attached.Identity()
	case attached != nil:
		h.adoptedIdentity = attached.Identity()
	}
	config.Identity = h.supervisedIdentity()
	return supervisor.NewKeeper(supervisor.KeeperConfig{
		Command: box.supervisorCommand(cfg.Supervisor), Config: config, Attached: attached, LastSeq: h.epoch, Logger: log,
		KillLeftovers: func() { killLeftovers(log, []string{config.Identity}) },
	}), nil
}

// attachSupervisor returns the supervisor of an earlier agent; nil: there is none. One that has no
// tasks, and another sandbox or program than this process, is ended. onDemand: the next one is
// launched only for a job that needs it.
func attachSupervisor(config supervisor.Config, onDemand bool, box *confinement, log *slog.Logger) (*supervisor.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), supervisor.LaunchTimeout)
	defer cancel()
	c, err := supervisor.Attach(ctx, config.Dir)
	switch {
	case errors.Is(err, supervisor.ErrNotRunning) && onDemand:
		return nil, nil //nolint:nilnil // there is none
	case errors.Is(err, supervisor.ErrNotRunning):
		return nil, box.saveOptions(config.Dir)
	case err != nil:
		return nil, fmt.Errorf("worker: %w", err)
	}
	otherSandbox := box.optionsDiffer(config.Dir)
	if len(c.Tasks()) == 0 && (otherSandbox || c.IsOutdated(config.Program)) {
		log.Info("ending the idle supervisor of an earlier process: its sandbox or program differs", "version", c.Program())
		if err := c.Shutdown(ctx); err != nil {
			return nil, fmt.Errorf("worker: %w", err)
		}
		return nil, box.saveOptions(config.Dir)
	}
	if otherSandbox {
		log.Warn("tasks run on, and are started, in the sandbox of an earlier process, which differs; it changes when the worker starts while none runs", "tasks", len(c.Tasks()))
	}
	log.Info("found the supervisor of an earlier process", "pid", c.PID(), "version", c.Program(), "tasks", len(c.Tasks()))
	return c, nil
}

// endSupervisor ends one that an earlier process has left in a directory whose
// worker runs its tasks itself now.
func endSupervisor(h *home, log *slog.Logger) error {
	dir := h.path(supervisorDir)
	if _, err := os.Stat(dir); err != nil {
		return nil //nolint:nilerr // there is none
	}
	ctx, cancel := context.WithTimeout(context.Background(), supervisor.LaunchTimeout)
	defer cancel()
	c, err := supervisor.Attach(ctx, dir)
	if errors.Is(err, supervisor.ErrNotRunning) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	log.Warn("ending the supervisor of an earlier process and its tasks: this one runs them itself", "tasks", len(c.Tasks()))
	return c.Shutdown(ctx)
}

// supervisorHeartbeatLoop tells the supervisor until ctx ends that this process is in touch with
// the coordinator. If the heartbeats stop, because this process is dead or suspended, the
// supervisor suspends the tasks before the coordinator may give them to others.
func (a *Agent) supervisorHeartbeatLoop(ctx context.Context) {
	outdated := a.procs.outdatedSupervisor
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-a.procs.heartbeatWake:
		case <-ctx.Done():
			return
		}
		timer.Reset(a.sendSupervisorHeartbeat())
		if outdated != nil && outdated.IsAttached() {
			a.replaceSupervisorIfIdle(ctx, outdated)
		}
	}
}

// sessionChanged sends a heartbeat when a session begins or ends, so that the supervisor knows of
// it even if this process dies right after.
func (a *Agent) sessionChanged() {
	if a.procs != nil {
		a.procs.wakeHeartbeat()
	}
}

// sendSupervisorHeartbeat tells the supervisor how long tasks may run on without the next
// heartbeat, and returns the time until that.
func (a *Agent) sendSupervisorHeartbeat() time.Duration {
	a.mu.Lock()
	now := a.cfg.boot()
	renewal := a.core.RenewSupervisor(now)
	a.sendWantedHeartbeat()
	a.mu.Unlock()
	if c := a.procs.sup.Client(); c != nil && renewal.Send {
		if err := c.RenewLease(now, renewal.EarliestLoss); err != nil && !errors.Is(err, supervisor.ErrGone) {
			a.log.Warn("supervisor not told that the worker is in touch with its coordinator", "error", err)
		}
	}
	return renewal.Next
}

// replaceSupervisorIfIdle replaces c, the supervisor of another program, unless a task runs.
func (a *Agent) replaceSupervisorIfIdle(ctx context.Context, c *supervisor.Client) {
	a.mu.Lock()
	if a.busy > 0 || a.stopping {
		a.mu.Unlock()
		return
	}
	a.replacingSupervisor = true
	a.mu.Unlock()
	a.flush() // the exits that it keeps are in this process's spool then
	a.log.Info("the supervisor of an earlier program has nothing left to run; another is started", "pid", c.PID(), "version", c.Program())
	if err := a.procs.sup.Replace(ctx); err != nil {
		a.log.Warn("the supervisor of an earlier program has not ended cleanly", "error", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.replacingSupervisor = false
	a.startTasks()
}
