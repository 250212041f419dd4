// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/taskdir"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/taskfile"
)

const (
	// maxFailureNotes is for one job on one worker: a million failures must not leave a million files.
	maxFailureNotes = 1000
	// maxNotedFile is the size in bytes up to which a note has the file of records, or the script.
	maxNotedFile = 256 << 10
)

// slotNotes writes the notes from which `volley shell` learns how the processes of a slot were started.
type slotNotes struct {
	mu    sync.Mutex  // shared with the timer
	timer *time.Timer // calls noteRunning

	// Of the current process. job is nil if there is none, or it gets no notes.
	p           *Processes
	job         *Job
	attempt     visit.Attempt
	note        taskdir.Note // with the slot's own buffers, and with secrets
	loginValues []string     // see Prepared
	runningPath string       // of its note; empty: none is written yet
}

// begin is called when the command of a process is built, or has failed to be. end must precede the next command.
func (n *slotNotes) begin(s *Slot, c *execution) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.p, n.job, n.attempt = s.p, c.task.job, visit.Attempt{Job: c.task.Job, Index: c.index, Number: c.task.Attempt}
	n.note = taskdir.Note{Count: c.count, Dir: c.dir, Top: c.attemptDir, Args: s.command.args, Env: s.command.env.Env(), InImage: s.prep.inImage}
	n.loginValues = s.prep.loginValues
	n.note.IsWarm = c.task.Spec.GetSpace().GetMap().GetServe()
	if !isReachedByLogin(s.p.cfg) {
		return // its worker opens the shell, and needs notes only of failures
	}
	if n.timer == nil {
		n.timer = time.AfterFunc(taskdir.NoteDelay, n.noteRunning)
	} else {
		n.timer.Reset(taskdir.NoteDelay)
	}
}

// isReachedByLogin reports whether users can enter the directories of a worker's tasks with their own login.
func isReachedByLogin(cfg *Config) bool {
	isStartedByUser := cfg.Launched || cfg.UseBaseEnvOfJobs
	return isStartedByUser && !cfg.InPod && !cfg.tasksHaveOtherUser()
}

func (n *slotNotes) noteRunning() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.job != nil {
		n.runningPath = taskdir.NotePath(n.p.work, n.attempt, taskdir.Running)
		_ = n.write(n.runningPath) // a shell says that it is missing
	}
}

func (n *slotNotes) write(path string) error {
	return n.p.Shells.notes.Write(path, withoutPrivateValues(n.note, n.job, n.loginValues))
}

// end is called before the worker cleans the directory. An abandoned process runs on, and keeps its note.
func (n *slotNotes) end(s *Slot, c *execution, hasFailed, isAbandoned bool) {
	if isAbandoned && isReachedByLogin(s.p.cfg) {
		n.noteRunning()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.job == nil {
		return
	}
	if n.timer != nil {
		n.timer.Stop()
	}
	if hasFailed && !isAbandoned {
		if err := n.noteFailure(s, c); err != nil {
			n.p.log.Debug("cannot record the environment of a failed task", "job", n.job.ID, "index", c.index, "error", err)
		}
	}
	if n.runningPath != "" && !isAbandoned {
		_ = os.Remove(n.runningPath)
	}
	n.job, n.runningPath = nil, ""
}

func (n *slotNotes) noteFailure(s *Slot, c *execution) (err error) {
	failures := n.job.failures.Add(1)
	if failures > maxFailureNotes {
		return nil
	}
	path := taskdir.NotePath(n.p.work, n.attempt, taskdir.Failed)
	n.note.Layout, n.note.Originals = "layout", strings.TrimSuffix(sharding.StartDir(n.job.Spec), s.prep.startSubdir)
	if c.project != nil {
		n.note.Layout = fmt.Sprint("layout-", c.index)
	}
	if failures == 1 || c.project != nil {
		err = n.p.Shells.notes.Write(filepath.Join(filepath.Dir(path), n.note.Layout), stage.LayoutOf(s.projectOf(c)))
	}
	n.note.Files = map[string][]byte{}
	for _, file := range []string{c.recordsPath, filepath.Join(c.dir, script.FileName)} {
		if info, err := os.Lstat(file); err == nil && c.ownDir && info.Mode().IsRegular() && info.Size() <= maxNotedFile {
			n.note.Files[strings.TrimPrefix(file, c.attemptDir+"/")] = readNotedFile(file)
		}
	}
	n.note.Sandbox = noteSandbox(s, c, n.job)
	return errors.Join(err, n.write(path))
}

// readNotedFile follows no link that a task has made to the files of another. It returns what it could read.
func readNotedFile(path string) []byte {
	f, err := taskfile.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	content, _ := io.ReadAll(io.LimitReader(f, maxNotedFile))
	return content
}
