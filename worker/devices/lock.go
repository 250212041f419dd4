// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// UserLockDir returns the folder in which the workers of this user lock the GPUs of this machine. It is neither in
// the home, which machines may share, nor in TMPDIR, which differs between logins.
func UserLockDir() string { return fmt.Sprintf("/tmp/.volley-gpus-%d", os.Geteuid()) }

// makeLockDir reports whether dir is a folder to which only this user can write.
func makeLockDir(dir string) bool {
	_ = os.Mkdir(dir, 0o700) // it mostly exists
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && info.Mode().Perm()&0o022 == 0 && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}

// deviceLock keeps the user's other workers off a GPU, also before a task has allocated memory on it. It ends with
// its process. Where no file can be locked, everybody gets the lock, and only memory tells that a GPU is taken.
type deviceLock struct {
	path string   // empty: the device is not locked
	file *os.File // nil unless it is held
}

// tryLock returns "" on success, and otherwise who holds the lock.
func (l *deviceLock) tryLock() (holder string) {
	if l.file != nil || l.path == "" || !makeLockDir(filepath.Dir(l.path)) {
		return ""
	}
	file, err := os.OpenFile(l.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return ""
	}
	holder = lockOrReadHolder(file, syscall.LOCK_EX)
	if holder != "" {
		_ = file.Close()
		return holder
	}
	l.file = file
	folder, _ := os.Getwd()
	_ = file.Truncate(0) // the text is only for messages
	fmt.Fprintf(file, " (process %d in %s)", os.Getpid(), folder)
	return ""
}

// findHolder returns who else holds the lock, or "".
func (l *deviceLock) findHolder() string {
	if l.file != nil || l.path == "" || !makeLockDir(filepath.Dir(l.path)) {
		return ""
	}
	file, err := os.Open(l.path)
	if err != nil {
		return ""
	}
	defer unlockAndClose(file)
	return lockOrReadHolder(file, syscall.LOCK_SH)
}

func (l *deviceLock) unlock() {
	if l.file != nil {
		unlockAndClose(l.file)
		l.file = nil
	}
}

func lockOrReadHolder(file *os.File, how int) (holder string) {
	if err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		return ""
	}
	const maxBytes = 256
	who, _ := io.ReadAll(io.LimitReader(file, maxBytes))
	return "another volley" + string(who)
}

// unlockAndClose does not leave the lock to a child that is between fork and exec.
func unlockAndClose(file *os.File) {
	_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN)
	_ = file.Close()
}
