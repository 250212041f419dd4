// SPDX-License-Identifier: Apache-2.0

package statcache

import (
	"io/fs"
	"syscall"
)

func inodeAndChangeTime(info fs.FileInfo) (inode uint64, changed int64) {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ino, stat.Ctimespec.Nano()
	}
	return 0, info.ModTime().UnixNano()
}
