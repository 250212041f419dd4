// SPDX-License-Identifier: Apache-2.0

package filerights

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// callAsUser leaves the real and saved ids as they are, so that the user can neither signal nor trace the thread.
func callAsUser(r *Rights, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	groups := make([]int, len(r.Groups))
	for i, g := range r.Groups {
		groups[i] = int(g)
	}
	ownUID := os.Geteuid()
	ownGID := os.Getegid()
	ownGroups, err := unix.Getgroups()
	if err == nil {
		err = unix.Setgroups(groups)
	}
	if err != nil {
		return fmt.Errorf("act as user %d: %w", r.UID, err)
	}
	defer func() {
		err := errors.Join(setThreadID(unix.SYS_SETRESUID, ownUID), setThreadID(unix.SYS_SETRESGID, ownGID))
		if err != nil { // whatever ran here next would act as that user
			panic(fmt.Sprintf("filerights: a thread cannot give up the ids of user %d: %v", r.UID, err))
		}
		if err := unix.Setgroups(ownGroups); err != nil { // a user namespace may have no numbers for them
			_ = unix.Setgroups(nil)
		}
	}()
	if err := errors.Join(setThreadID(unix.SYS_SETRESGID, int(r.GID)), setThreadID(unix.SYS_SETRESUID, int(r.UID))); err != nil {
		return fmt.Errorf("act as user %d: %w", r.UID, err)
	}
	return f()
}

// setThreadID sets an effective id. The functions of package syscall would do so for all threads.
func setThreadID(call uintptr, id int) error {
	const unchanged = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(call, unchanged, uintptr(id), unchanged); errno != 0 {
		return errno
	}
	return nil
}
