// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// holderScript reads a directory, waits for the end of its input, and then until the directory is gone.
const holderScript = `IFS= read -r scope; read -r end; while [ -d "$scope" ] && sleep 1; do :; done`

// unitHolder is a shell that stays in a session's or a terminal's scope, in the place of processes that have left it.
//
// Without lingering, logind stops a user's manager, with all its scopes, when the user's last session has gone. After a logout a
// session stays as long as it has a process (logind-session.c, session_may_gc). So work that was left running would end
// ten seconds after the logout, only because it has moved to a scope. Where KillUserProcesses= ends such work, it ends the holder too.
type unitHolder struct {
	// input is a pipe. It is no os.File, which would be closed once nothing refers to it.
	input int
	pid   int
}

func holdUnit() (*unitHolder, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer read.Close()
	defer write.Close()
	input, err := unix.FcntlInt(write.Fd(), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return nil, os.NewSyscallError("fcntl", err)
	}
	cmd := exec.Command("/bin/sh", "-c", holderScript, "volley-holds-this-login")
	cmd.Dir = "/" // it must not keep a directory from being unmounted
	cmd.Stdin = read
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // survive the terminal
	started := make(chan error)
	go func() {
		// If its thread ended, the shell would become a child of the first one, and look like the orphan of a task.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait() // returns at once if it has not started
	}()
	if err := <-started; err != nil {
		_ = syscall.Close(input)
		return nil, fmt.Errorf("start a process that keeps the login open: %w", err)
	}
	return &unitHolder{input: input, pid: cmd.Process.Pid}, nil
}

// holdFor lets the holder stay until this process has ended and the scope's directory is gone. Without one, it ends now.
func (h *unitHolder) holdFor(scopeDir string) {
	if scopeDir == "" {
		_ = syscall.Close(h.input)
		return
	}
	_, _ = syscall.Write(h.input, []byte(scopeDir+"\n")) // fails only if somebody has killed it
}
