// SPDX-License-Identifier: Apache-2.0

package batchstep

import "golang.org/x/sys/unix"

// Types of file systems in statfs(2) for which package unix has no name.
const (
	lustreMagic = 0x0bd00bd0
	gpfsMagic   = 0x47504653
	beeGFSMagic = 0x19830326
	panFSMagic  = 0xaad7aaea
	wekaMagic   = 0x18031977
)

// isOnNetwork reports whether dir is on a file system that shows the same inode numbers to all machines.
func isOnNetwork(dir string) bool {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return false
	}
	switch uint32(stat.Type) {
	case unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.AFS_SUPER_MAGIC,
		lustreMagic, gpfsMagic, beeGFSMagic, panFSMagic, wekaMagic:
		return true
	}
	return false
}
