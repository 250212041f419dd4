// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// runAs calls f on a thread that has the ids of u, and no capabilities. Other goroutines keep those of the worker.
func runAs(u User, f func() error) error {
	if u.UID == 0 {
		return f()
	}
	groups := make([]int, len(u.Groups))
	for i, g := range u.Groups {
		groups[i] = int(g)
	}
	result := make(chan error)
	go func() { // not on the caller's thread, which may be the one that starts a slot's tasks
		runtime.LockOSThread()
		ownGID := os.Getegid()
		ownGroups, err := unix.Getgroups()
		if err == nil {
			err = errors.Join(unix.Setgroups(groups), setThreadID(unix.SYS_SETRESGID, int(u.GID)), setThreadID(unix.SYS_SETRESUID, int(u.UID)))
		}
		if err == nil {
			err = f()
		} else {
			err = fmt.Errorf("act as user %d: %w", u.UID, err)
		}
		restoreErr := errors.Join(setThreadID(unix.SYS_SETRESUID, 0), setThreadID(unix.SYS_SETRESGID, ownGID), unix.Setgroups(ownGroups))
		if restoreErr == nil { // else the thread ends with this goroutine
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

// setThreadID sets an effective id. The functions of package syscall would do so for all threads.
func setThreadID(call uintptr, id int) error {
	const unchanged = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(call, unchanged, uintptr(id), unchanged); errno != 0 {
		return errno
	}
	return nil
}
