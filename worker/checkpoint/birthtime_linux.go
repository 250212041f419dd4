// SPDX-License-Identifier: Apache-2.0

package checkpoint

import "golang.org/x/sys/unix"

// birthTime returns a file's creation time in Unix nanoseconds, or 0 if the file system has none.
func birthTime(path string) int64 {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &st) != nil || st.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return st.Btime.Sec*1e9 + int64(st.Btime.Nsec)
}
