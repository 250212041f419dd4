// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
)

// ImageConfinement is a Confinement that can run tasks in images.
type ImageConfinement interface {
	// EnterImage takes the place of Enter and Leave for a Spec with a Container. It may change the
	// environment, and set the credential that the task has outside of the image. The thread keeps its
	// view of the files.
	EnterImage(attr *syscall.ProcAttr, spec *Spec) (Starter, error)
}

// Starter starts the processes of one task in its image: the first, and those beside it.
type Starter interface {
	// Start calls p.Start on a thread whose root directory is the image.
	Start(p *Program) (pid int, err error)
	// HelperThread is the id of that thread if it belongs to another process, which is then the parent of
	// what it starts. 0: it is the thread that calls Start. For a Program.Plain, only Start decides that.
	HelperThread() int
	// Reap takes the status of a process that has exited. It is called once for each.
	// The remark is for the user of a task that has succeeded: what it wrote in the image is gone. Empty: none.
	Reap(pid int, ws *syscall.WaitStatus, ru *syscall.Rusage) (remark string, err error)
}

// Program is a process that is to start in an image.
type Program struct {
	// Path is a path in the image, or a bare name to look for in the PATH of Attr.Env.
	Path string
	Args []string
	Attr *syscall.ProcAttr
	// DataLimit is its RLIMIT_DATA in bytes; 0: inherited. A Runner sets none, since that also counts mapped files and stacks.
	DataLimit int64
	// Beside is the pid of the task whose files it shares; 0: it is a task itself.
	Beside int
	// Plain: it has no limits and no cgroup, and nothing will start beside it.
	Plain bool
	// Found is set by Start: the path of the program in the image.
	Found string
}

// SearchPath is the PATH on which the program is looked for; empty: it has a path of its own.
func (p *Program) SearchPath() string {
	if strings.ContainsRune(p.Path, '/') {
		return ""
	}
	return pathVariable(p.Attr.Env)
}

// Start finds the program with look, and forks. The root directory of the calling thread must be the
// image. The error is a *StartError.
func (p *Program) Start(look *Lookup) (pid int, err error) {
	path := p.Path
	if !strings.ContainsRune(path, '/') {
		search := pathVariable(p.Attr.Env)
		if path, err = look.LookPath(p.Path, p.Attr.Dir, search); errors.Is(err, os.ErrNotExist) {
			return 0, &StartError{Reason: fmt.Sprintf("command %q not found in the image, where PATH is %q", p.Path, search), Err: err}
		}
		if err != nil {
			return 0, err
		}
	}
	if end := slices.Index(p.Args, "--"); end > 1 && end < len(p.Args)-1 && p.Args[1] == WrapperCommand { // it could only exit
		if _, err := look.LookPath(p.Args[end+1], p.Attr.Dir, pathVariable(p.Attr.Env)); err != nil {
			return 0, err
		}
	}
	p.Found = path
	if p.DataLimit > 0 {
		pid, err = forkWithRlimit(path, p.Args, p.Attr, p.DataLimit)
	} else {
		pid, err = forkExec(path, p.Args, p.Attr)
	}
	if err != nil {
		return 0, startError(&Spec{Path: path, Dir: p.Attr.Dir, Container: &Container{}}, err)
	}
	return pid, nil
}

// Reap is Starter.Reap for a child of this process.
func Reap(pid int, ws *syscall.WaitStatus, ru *syscall.Rusage) error { return reap(pid, ws, ru) }

// pathVariable is the value of PATH in an environment.
func pathVariable(env []string) (path string) {
	for _, item := range env {
		if v, ok := strings.CutPrefix(item, "PATH="); ok {
			path = v
		}
	}
	return path
}
