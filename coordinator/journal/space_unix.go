// SPDX-License-Identifier: Apache-2.0

//go:build linux || darwin

package journal

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// diskSpace returns the bytes available to this user in the file system of dir,
// and its size.
func diskSpace(dir string) (free, size uint64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("statfs %s: %w", dir, err)
	}
	block := uint64(st.Bsize)
	return st.Bavail * block, st.Blocks * block, nil
}
