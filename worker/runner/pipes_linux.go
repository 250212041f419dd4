// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"

	"golang.org/x/sys/unix"
)

// newPipe returns a close-on-exec pipe.
func newPipe() (from, to int, err error) {
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		return -1, -1, os.NewSyscallError("pipe", err)
	}
	return fds[0], fds[1], nil
}

// requestPidFD makes the next fork store the child's pidfd in fd, or -1 on Linux before 5.2.
func (s *Slot) requestPidFD(fd *int) { s.sys.PidFD = fd }
