// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// exitBySignal is added to the number of a signal, as shells do.
const exitBySignal = 128

// exitStatus is how a process has ended.
type exitStatus struct {
	Code int
	// Signal has killed it. 0: it has exited.
	Signal syscall.Signal
}

func exitStatusOf(status syscall.WaitStatus) exitStatus {
	if status.Signaled() {
		return exitStatus{Code: exitBySignal + int(status.Signal()), Signal: status.Signal()}
	}
	return exitStatus{Code: status.ExitStatus()}
}

// exitStatusOfStart is that of a shell which cannot start a program.
func exitStatusOfStart(err error) exitStatus {
	if errors.Is(err, syscall.ENOENT) {
		return exitStatus{Code: 127}
	}
	return exitStatus{Code: 126}
}

// passOn returns the exit code for this process, or lets it die by the same signal. A shell does that in its place,
// because Go's runtime ignores some signals and prints its stacks for others.
func (s exitStatus) passOn() int {
	if s.Signal != 0 {
		_ = syscall.Exec("/bin/sh", []string{"sh", "-c", "ulimit -c 0; kill -" + strconv.Itoa(int(s.Signal)) + " $$; exit " + strconv.Itoa(s.Code)}, nil)
	}
	return s.Code
}

// findProgram looks for a name without a slash in the folders of searchPath.
func findProgram(name, searchPath string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, dir := range filepath.SplitList(searchPath) {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() && unix.Access(path, unix.X_OK) == nil {
			return path, nil
		}
	}
	return "", syscall.ENOENT
}

// startProcess starts a command in the current folder. awaitProcess must follow.
func startProcess(command []string, env environment, streams [3]*os.File, attributes *syscall.SysProcAttr) (pid int, err error) {
	program, err := findProgram(command[0], env["PATH"]+":.")
	if err != nil {
		return 0, err
	}
	files := []uintptr{streams[0].Fd(), streams[1].Fd(), streams[2].Fd()}
	return syscall.ForkExec(program, command, &syscall.ProcAttr{Env: env.list(), Files: files, Sys: attributes})
}

func awaitProcess(pid int) exitStatus {
	for {
		var status syscall.WaitStatus
		switch _, err := syscall.Wait4(pid, &status, 0, nil); err {
		case nil:
			return exitStatusOf(status)
		case syscall.EINTR:
		default:
			return exitStatus{Code: 1}
		}
	}
}
