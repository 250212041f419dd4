// SPDX-License-Identifier: Apache-2.0

package batchstep

import "golang.org/x/sys/unix"

// isOnNetwork reports whether dir is on a file system that shows the same inode numbers to all machines.
func isOnNetwork(dir string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(dir, &stat) == nil && stat.Flags&unix.MNT_LOCAL == 0
}
