// SPDX-License-Identifier: Apache-2.0

//go:build unix

package environment

import (
	"io/fs"
	"syscall"
	"time"
)

// FileTimes returns the inode of a file and its ctime, which no program can
// set.
func FileTimes(info fs.FileInfo) (inode uint64, changed time.Time) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Ino, ctime(s)
	}
	return 0, info.ModTime()
}

// hasOtherNames reports whether a file has several hard links.
func hasOtherNames(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && s.Nlink > 1
}
