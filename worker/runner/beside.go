// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/volley-batch/volley/worker/proctree"
)

// besideVariable marks programs started beside a task and their descendants, so that all can be found
// and killed: MPI launchers put their processes into new process groups.
const besideVariable = proctree.BesideVariable

const (
	// besideGrace is the time between SIGTERM and SIGKILL.
	besideGrace = 2 * time.Second
	// besideSweep bounds the search for processes that it has left.
	besideSweep = time.Second
)

// ErrEnded is the error of RunBeside when the task has ended.
var ErrEnded = errors.New("the task has ended")

// besideNumber numbers the programs that this process has started beside tasks.
var besideNumber atomic.Uint64

// Beside is an extra program that runs in a task's cgroup and directory, as for volley rsh.
type Beside struct {
	// Line is for /bin/sh -c. Args, if it is empty, are program and arguments,
	// found by the PATH of the task.
	Line string
	Args []string
	// Env is put over the environment of the task.
	Env []string
	// Descriptors of the program; 0: /dev/null. The caller keeps its own copies.
	Stdin, Stdout, Stderr int
	// Confine makes the confinement, on the thread that will fork. Nil: none.
	Confine func() (Confinement, error)
}

const besideShell = "/bin/sh"

// BesideControl forwards signals and stop requests to a program of RunBeside, and queues those that
// arrive before it runs. The zero value is ready for use, and it is safe for concurrent use.
type BesideControl struct {
	mu      sync.Mutex
	task    *Task // nil: it does not run yet
	early   []syscall.Signal
	stopped bool
}

// Begin records that the program runs, and delivers what was queued.
func (c *BesideControl) Begin(t *Task) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.task = t
	for _, sig := range c.early {
		t.Signal(sig)
	}
	if c.stopped {
		t.Stop(reasonCallerGone)
	}
}

// Signal sends the program and its group a signal.
func (c *BesideControl) Signal(sig syscall.Signal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.task == nil {
		c.early = append(c.early, sig)
		return
	}
	c.task.Signal(sig)
}

// Stop stops the program; after its end it does nothing.
func (c *BesideControl) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	if c.task != nil {
		c.task.Stop(reasonCallerGone)
	}
}

const reasonCallerGone = "nobody waits for it any more"

// TakeTerminal makes a program whose standard input is a terminal the leader of a session there, so that Ctrl-C and job
// control work.
func TakeTerminal(attr *syscall.ProcAttr) {
	if term.IsTerminal(int(attr.Files[0])) {
		attr.Sys.Setpgid = false // a session has a group of its own
		attr.Sys.Setsid = true
		attr.Sys.Setctty = true
	}
}

// giveStreams lets a user open pipes and terminals again, as /dev/stderr. user may be nil.
func giveStreams(files []uintptr, user *syscall.Credential) {
	if user == nil {
		return
	}
	for _, fd := range files {
		var st syscall.Stat_t
		err := syscall.Fstat(int(fd), &st)
		isPipe := err == nil && st.Mode&syscall.S_IFMT == syscall.S_IFIFO
		if isPipe || term.IsTerminal(int(fd)) {
			_ = syscall.Fchown(int(fd), int(user.Uid), -1) // the descriptors work without it
		}
	}
}
