// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"os"

	"golang.org/x/sys/unix"
)

// createScratchFile returns a file without a name. It is in memory, so that blobs can be read when the disk is full.
func createScratchFile(string) (*os.File, error) {
	fd, err := unix.MemfdCreate("blob", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(fd), "blob"), nil
}
