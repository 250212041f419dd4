// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/systemd"
	"github.com/volley-batch/volley/worker/runner"
)

const (
	// systemdTimeout bounds a talk with systemd. The first agent waits meanwhile, for handshakeTimeout.
	systemdTimeout = handshakeTimeout * 3 / 4
	// agentPoll is how often a detached agent is checked for its exit. systemd waits ten times as long
	// before a restart, unless RestartSec= says otherwise.
	agentPoll = 10 * time.Millisecond
)

// workerService sees to it that systemd can start the worker's service again while tasks run. See
// "Under a service manager" in doc.go. Without systemd its methods do nothing.
type workerService struct {
	log    *slog.Logger
	runner *runner.Runner
	scope  *systemd.Scope // nil: the supervisor is where the agent has started it

	// These are used by whoever holds server.attaching.
	agentPID     int                // 0: unknown
	stopWatching context.CancelFunc // ends watchAgent; nil: it was never started
	watching     sync.WaitGroup
	copying      sync.WaitGroup
}

// leaveService moves this process to a scope of its own where that is needed and possible. It
// comes before runner.New, which makes cgroups below that of this process.
func leaveService(node string, log *slog.Logger) *systemd.Scope {
	ctx, cancel := context.WithTimeout(context.Background(), systemdTimeout)
	defer cancel()
	scope, err := systemd.LeaveService(ctx, "volley-tasks-"+node)
	switch {
	case err == nil:
		log.Info("tasks run in a unit of their own", "unit", scope.Name)
	case !errors.Is(err, systemd.ErrNoScopeNeeded):
		log.Warn("tasks stay in the worker's unit: after a crash of the worker they have no cpu and memory limits until it is back", "reason", err)
	}
	return scope
}

// agentAttaches is called before an agent is welcomed.
func (w *workerService) agentAttaches(pid int) {
	w.endWatch()
	w.agentPID = pid
	if err := w.runner.ReclaimServiceCgroup(); err != nil {
		w.log.Error("cannot limit tasks again", "error", err)
	}
	if w.scope != nil {
		// Not in the agent's way: systemd may be busy.
		w.copying.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), systemdTimeout)
			defer cancel()
			if err := w.scope.CopyLimits(ctx); err != nil {
				w.log.Error("tasks keep the earlier limits of the worker's unit", "error", err)
			}
		})
	}
}

// agentDetached is called when the agent's connection has ended.
func (w *workerService) agentDetached() {
	if w.agentPID == 0 || !w.runner.BlocksServiceCgroup() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.stopWatching = cancel
	w.watching.Go(func() { w.watchAgent(ctx) })
}

// watchAgent makes room for the next agent once the last has exited. One that executes a new
// program detaches too, but stays in its cgroup.
func (w *workerService) watchAgent(ctx context.Context) {
	for !errors.Is(syscall.Kill(w.agentPID, 0), syscall.ESRCH) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(agentPoll):
		}
	}
	if err := w.runner.ReleaseServiceCgroup(); err != nil {
		w.log.Error("systemd cannot start the worker until these tasks have ended", "error", err)
		return
	}
	w.log.Warn("the worker has exited; tasks have no cpu and memory limits until it is back")
}

func (w *workerService) endWatch() {
	if w.stopWatching != nil {
		w.stopWatching()
		w.watching.Wait()
	}
}

// close is called before the runner is closed.
func (w *workerService) close() {
	w.endWatch()
	w.copying.Wait()
}
