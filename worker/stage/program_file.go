// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"
)

// maxWriterWait bounds the wait for a forked child that is stopped before its exec.
const maxWriterWait = 10 * time.Second

// closeWrittenFile closes f, which was opened for writing as name in root. If mode is executable, it returns
// when the file can be run.
//
// A child that another slot has forked meanwhile has a copy of the descriptor until its exec. For that long,
// a task's shell that starts the file gets "Text file busy" (golang.org/issue/22315). A lock of flock(2) lasts
// until the last copy is closed, and so tells when that is over.
func closeWrittenFile(root *os.Root, name string, f *os.File, mode fs.FileMode) error {
	if mode&0o111 == 0 {
		return f.Close()
	}
	lockErr := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // not all file systems have locks
	if err := f.Close(); err != nil || lockErr != nil {
		return err
	}
	waitForUnlock(root, name)
	return nil
}

// waitForUnlock polls, because the kernel wakes a blocked flock just before it counts the writer as gone.
func waitForUnlock(root *os.Root, name string) {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return // a program need not be readable
	}
	defer f.Close() // only read
	for begun := time.Now(); time.Since(begun) < maxWriterWait; time.Sleep(time.Millisecond) {
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			break
		}
	}
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // this descriptor may have copies too, and a script may lock itself
}
