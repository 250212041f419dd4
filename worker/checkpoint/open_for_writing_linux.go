// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// isOpenForWriting reports whether any process has the file open for writing, in which case the kernel
// refuses a read lease. The lease is released at once, before it can block a writer. Checking the
// descriptors of all processes instead would cost a system call for each.
func isOpenForWriting(root *os.Root, path string) (bool, error) {
	f, err := openFile(root, path)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }()
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	if errors.Is(err, unix.EAGAIN) {
		return true, nil
	}
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
		return false, err
	}
	return false, nil // another user's file, or no leases on this file system: only changes count
}
