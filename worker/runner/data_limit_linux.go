// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// forkWithRlimit starts the program stopped at its first instruction, sets
// RLIMIT_DATA, and lets it go. Setting it after an ordinary start would leave a
// moment in which the program could fork a child without it; setting it on
// the worker before the fork would limit the worker.
func forkWithRlimit(path string, args []string, attr *syscall.ProcAttr, dataBytes int64) (int, error) {
	attr.Sys.Ptrace = true
	pid, err := forkExec(path, args, attr)
	attr.Sys.Ptrace = false
	if errors.Is(err, syscall.EPERM) {
		// Tracing is forbidden (Yama, seccomp): accept the short window without a limit.
		pid, err = forkExec(path, args, attr)
		if err != nil {
			return 0, err
		}
		return pid, limitOrKill(pid, dataBytes)
	}
	if err != nil {
		return 0, err
	}
	var ws syscall.WaitStatus
	for {
		_, err = syscall.Wait4(pid, &ws, 0, nil)
		if !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	if err == nil && !ws.Stopped() {
		// Killed before its first instruction and reaped by the wait above.
		return 0, &StartError{Reason: "process was killed while it started"}
	}
	if err := limitOrKill(pid, dataBytes); err != nil {
		return 0, err
	}
	if err := syscall.PtraceDetach(pid); err != nil {
		killAndReap(pid)
		return 0, os.NewSyscallError("ptrace detach", err)
	}
	return pid, nil
}

func limitOrKill(pid int, dataBytes int64) error {
	limit := unix.Rlimit{Cur: uint64(dataBytes), Max: uint64(dataBytes)}
	if err := unix.Prlimit(pid, unix.RLIMIT_DATA, &limit, nil); err != nil {
		killAndReap(pid)
		return os.NewSyscallError("prlimit", err)
	}
	return nil
}
