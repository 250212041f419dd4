// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

import (
	"os"
	"syscall"
	"time"
)

// newPipe returns a close-on-exec pipe.
func newPipe() (from, to int, err error) {
	var fds [2]int
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := syscall.Pipe(fds[:]); err != nil {
		return -1, -1, os.NewSyscallError("pipe", err)
	}
	syscall.CloseOnExec(fds[0])
	syscall.CloseOnExec(fds[1])
	return fds[0], fds[1], nil
}

func ownDescriptors() (int, error) { return -1, syscall.ENOTSUP }

// reopenForWriting fails: this system cannot give a pipe a new end.
func reopenForWriting(int) (int, error) { return -1, syscall.ENOTSUP }

func ensurePipeSize(int) {}

// requestPidFD does nothing: this system has no pidfd.
func (s *Slot) requestPidFD(*int) {}

// PollKeepingProc does not wait on this system.
func PollKeepingProc(int, time.Duration) (ready, polled bool) { return false, false }
