// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WrapperCommand is the first argument with which a program has to call WrapperMain.
const WrapperCommand = "internal-start-task"

const ignoreChownArg = "ignore-chown"

// Wrapper is what a process sets up before it becomes the program of a task. It costs a second exec, which only
// the few jobs that need it pay.
type Wrapper struct {
	Ulimits []*volleyv1.Ulimit
	// IgnoreChown makes chown(2) succeed without effect. In an image there is only one user to give files to.
	IgnoreChown bool
}

// Args returns the command line to put before that of the task. program must have WrapperCommand.
func (w Wrapper) Args(program string) []string {
	args := []string{program, WrapperCommand}
	for _, u := range w.Ulimits {
		args = append(args, fmt.Sprintf("%s %d %d", u.GetName(), u.GetSoft(), u.GetHard()))
	}
	if w.IgnoreChown {
		args = append(args, ignoreChownArg)
	}
	return append(args, "--")
}

// WrapperMain takes the arguments after WrapperCommand. It returns only if the task's program cannot be started,
// with the exit status that a shell would have.
func WrapperMain(args []string, stderr io.Writer) int {
	err := execWrapped(args)
	fmt.Fprintln(stderr, "volley:", err)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return 127
	}
	return 126
}

func execWrapped(args []string) error {
	end := slices.Index(args, "--")
	if end < 0 || end == len(args)-1 {
		return errors.New(WrapperCommand + " has no command")
	}
	command := args[end+1:]
	path, err := exec.LookPath(command[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return err
	}
	runtime.LockOSThread() // a seccomp filter belongs to the thread
	for _, arg := range args[:end] {
		if arg == ignoreChownArg {
			_ = ignoreChown() // without seccomp chown fails, as it does for other tasks
		} else if err := applyUlimit(arg); err != nil {
			return fmt.Errorf("ulimit %s: %w", arg, err)
		}
	}
	return fmt.Errorf("%s: %w", path, syscall.Exec(path, command, os.Environ()))
}

// applyUlimit sets "NAME SOFT HARD", but not above the present hard limit: that is the operator's.
func applyUlimit(arg string) error {
	var name string
	var soft, hard int64
	if _, err := fmt.Fscan(strings.NewReader(arg), &name, &soft, &hard); err != nil {
		return err
	}
	resource, ok := rlimitResources[name]
	if !ok {
		return errors.New(runtime.GOOS + " has no such limit")
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(resource, &limit); err != nil {
		return err
	}
	limit.Max = min(limit.Max, uint64(hard)) // -1 becomes the largest
	limit.Cur = min(limit.Max, uint64(soft))
	return syscall.Setrlimit(resource, &limit)
}
