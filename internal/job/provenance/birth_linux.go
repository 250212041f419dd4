// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"io/fs"
	"time"

	"golang.org/x/sys/unix"
)

// birthTime returns when a file was made; false: its file system does not say.
func birthTime(path string, _ fs.FileInfo) (time.Time, bool) {
	var s unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_BTIME, &s)
	return time.Unix(s.Btime.Sec, int64(s.Btime.Nsec)), err == nil && s.Mask&unix.STATX_BTIME != 0 && s.Btime.Sec > 0
}
