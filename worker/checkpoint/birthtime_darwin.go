// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"os"
	"syscall"
)

// birthTime returns a file's creation time in Unix nanoseconds, or 0 if the file system has none.
func birthTime(path string) int64 {
	info, err := os.Lstat(path)
	if err != nil {
		return 0
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0
	}
	return st.Birthtimespec.Nano()
}
