// SPDX-License-Identifier: Apache-2.0

package filewriters

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Exist reports whether a file, which the caller has opened only for reading, has a writer. In that case the kernel
// refuses a read lease. The lease is released at once, before it can block a writer. Checking the descriptors of all
// processes instead would cost a system call for each.
func Exist(f *os.File) bool {
	fd := f.Fd()
	_, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_RDLCK)
	if err == nil {
		_, _ = unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_UNLCK) // or else it ends with the descriptor
	}
	return errors.Is(err, unix.EAGAIN) && !needsDelegation(fd)
}

// needsDelegation reports whether a file system also refuses a lease because its server has granted none.
func needsDelegation(fd uintptr) bool {
	var system unix.Statfs_t
	if err := unix.Fstatfs(int(fd), &system); err != nil {
		return false
	}
	switch uint32(system.Type) {
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC:
		return true
	}
	return false
}
