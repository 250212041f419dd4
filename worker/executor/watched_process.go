// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/worker/internal/progressclock"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/warm"
)

// processPlace is where a task's process works. It is zero while none runs, as during a restore or an upload.
type processPlace struct {
	dir           string
	attemptDir    string        // empty: it has no directory of its own
	checkpointDir string        // empty: it has no checkpoints
	session       *warm.Session // nil: it is no warm program
	process       process       // nil: see awaitsGuests
	isRunning     bool
	// awaitsGuests: the process has ended, but the task has not. It keeps its clock, or its job would never be silent.
	awaitsGuests bool
}

func placeOfProcess(s *Slot, c *execution, proc process, session *warm.Session) processPlace {
	place := processPlace{dir: c.dir, attemptDir: c.attemptDir, process: proc, session: session, isRunning: true}
	if s.saver != nil {
		place.checkpointDir = s.saver.Dir()
	}
	return place
}

// WatchedProcess is the running process of a task, for a HangWatcher and for Shells.
type WatchedProcess struct {
	processPlace
	key     progressclock.Key
	ref     output.Ref
	timeout time.Duration
	// task may have become another one, so only what is safe for concurrent use is read.
	task *Task
}

// readProgress must not be called under the agent's lock.
func (w *WatchedProcess) readProgress(logs *output.Store) progressclock.Task {
	t := progressclock.Task{Key: w.key, Timeout: w.timeout}
	t.Signs = progressclock.Signs{Output: logs.StampOfRunning(w.ref), Reports: w.task.Metrics.StampOfFiles(), Records: w.task.recordReports.Load()}
	if socket := w.task.socket.Load(); socket != nil {
		lines, isCommitting := socket.ReadActivity()
		t.Signs.Reports += lines
		t.Signs.Waits = isCommitting
	}
	if w.session != nil {
		stamp, isDelayed := w.session.ReadActivity()
		t.Signs.Records += stamp
		t.Signs.Waits = isDelayed
	}
	t.Signs.Waits = t.Signs.Waits || w.task.permitWaits.Load().IsPaused()
	if w.checkpointDir != "" {
		t.Folders = append(t.Folders, w.checkpointDir)
	}
	// Without fanotify a look at the project counts as the task's own read, which a mere warning is not worth.
	if w.attemptDir != "" && w.timeout > 0 {
		t.Folders = append(t.Folders, w.attemptDir)
	}
	return t
}

// servesAttempt reports whether the process runs an attempt, or works in its directory dir as a warm program does. dir has no
// links, and is empty if it does not exist.
func (w *WatchedProcess) servesAttempt(a visit.Attempt, dir string) bool {
	if w.process == nil || w.ref.Job != a.Job {
		return false
	}
	if w.ref.Attempt == a.Number && a.Index-w.key.Index < w.key.Count {
		return true
	}
	own, err := filepath.EvalSymlinks(w.attemptDir)
	return w.session != nil && err == nil && own == dir
}
