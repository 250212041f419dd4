// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/worker/runner"
)

const (
	// workerVariable is in the environment of every task. It tells later agents of the data directory
	// which agent started a process.
	workerVariable = "VOLLEY_WORKER"
	// runningName is the file with the identities whose processes may be running. A clean exit removes it.
	runningName = "running"
	// leftoverTimeout limits how long a start waits for killed processes to disappear.
	leftoverTimeout = 1500 * time.Millisecond
)

// identity provides the values of workerVariable, and uses them to kill the processes that a crashed agent
// left behind.
type identity struct {
	path   string // of the file runningName
	nodeID string
	epoch  uint64
	// mixed: only some tasks run under the supervisor. These have their own identity, since the others end
	// with this process.
	mixed bool
	// adopted is the identity of the supervisor that this process has taken over; empty: none.
	adopted string
	// survived are the identities of earlier agents with processes that could not be killed.
	survived []string
	// crashed: the previous agent did not exit cleanly.
	crashed bool
}

func newIdentity(cfg *Config) *identity {
	return &identity{path: cfg.path(runningName), nodeID: cfg.NodeID, epoch: cfg.Epoch, mixed: cfg.Apart != nil}
}

// local is the identity of the tasks that are children of this process. It is unique to this process. If
// it were the node's, a worker in a copy of the directory would kill the tasks of the original, and a
// crash would kill every process that a task left behind on purpose, even years earlier.
func (id *identity) local() string {
	if !id.mixed && id.adopted != "" {
		return id.adopted // shared with the tasks of the adopted supervisor
	}
	return id.nodeID + "/" + strconv.FormatUint(id.epoch, 10)
}

// supervised is the identity of the tasks under the supervisor.
func (id *identity) supervised() string {
	if !id.mixed {
		return id.local()
	}
	return cmp.Or(id.adopted, id.nodeID+"/apart/"+strconv.FormatUint(id.epoch, 10))
}

// markRunning kills what the tasks of a crashed agent left behind, and records this process in the file
// runningName. The data directory is locked, so no earlier agent is alive. After a clean exit there is no
// file, and the machine's processes are not scanned.
func (id *identity) markRunning(log *slog.Logger) error {
	dead, err := id.readRunning()
	if err != nil {
		log.Warn("cannot tell which processes an earlier worker process left running", "error", err)
	}
	id.crashed = len(dead) > 0
	dead = slices.DeleteFunc(dead, func(other string) bool { return other == id.adopted })
	if len(dead) > 0 {
		id.survived = killLeftovers(log, dead)
	}
	ids := append(slices.Clone(id.survived), id.local())
	if id.mixed {
		ids = append(ids, id.supervised())
	}
	return id.writeRunning(ids)
}

// markDetached is markStopped for an agent whose supervised tasks keep running. Processes that its other
// tasks left behind on purpose are not to be killed later.
func (id *identity) markDetached() error {
	if !id.mixed {
		return nil // the file names only the tasks that keep running
	}
	return id.writeRunning(append(slices.Clone(id.survived), id.supervised()))
}

// markStopped removes the file runningName, unless the next agent has to try again to kill survivors.
func (id *identity) markStopped() error {
	if len(id.survived) > 0 {
		return id.writeRunning(id.survived)
	}
	if err := os.Remove(id.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("worker: %w", err)
	}
	return nil
}

// readRunning returns the identities in the file runningName.
func (id *identity) readRunning() ([]string, error) {
	path := id.path
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	fi, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	lines := strings.Fields(string(b))
	if len(lines) < 2 {
		return nil, fmt.Errorf("%s is damaged", path) // by a power cut, which no process survives
	}
	if lines[0] != atomicfile.ID(fi) {
		// In a copy of the directory, the file describes the original, whose worker may be alive.
		return nil, fmt.Errorf("%s was copied from another directory", path)
	}
	return lines[1:], nil
}

// writeRunning writes the file runningName. It is not synced: it has to outlive the process, not the machine.
func (id *identity) writeRunning(ids []string) error {
	path := id.path
	f, err := atomicfile.Create(path, 0o644)
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	defer f.Discard()
	fi, err := f.Stat()
	if err == nil {
		_, err = f.WriteString(atomicfile.ID(fi) + "\n" + strings.Join(ids, "\n") + "\n")
	}
	if err == nil {
		err = f.CommitNoSync()
	}
	if err != nil {
		return fmt.Errorf("worker: write %s: %w", path, err)
	}
	return nil
}

// killLeftovers kills all processes that have one of the identities in their environment, and returns the
// identities with survivors.
func killLeftovers(log *slog.Logger, dead []string) (survived []string) {
	marks := make([]string, len(dead))
	for i, id := range dead {
		marks[i] = workerVariable + "=" + id
	}
	ctx, cancel := context.WithTimeout(context.Background(), leftoverTimeout)
	defer cancel()
	found, err := runner.KillStrays(ctx, marks)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		log.Warn("the previous worker process was killed; processes of its tasks may still be running, and cannot be found on this system")
		return nil
	case err != nil:
		log.Error("processes of killed tasks may still run", "error", err)
		return dead
	}
	if found.Killed > 0 {
		log.Warn("killed leftover processes of the previous worker process", "processes", found.Killed)
	}
	for _, p := range found.Left {
		log.Error("a process of a killed task cannot be killed", "pid", p.PID)
		if id := strings.TrimPrefix(p.Mark, workerVariable+"="); !slices.Contains(survived, id) {
			survived = append(survived, id)
		}
	}
	return survived
}
