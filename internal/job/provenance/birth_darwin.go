// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"io/fs"
	"syscall"
	"time"
)

// birthTime returns when a file was made; false: its file system does not say.
func birthTime(_ string, info fs.FileInfo) (time.Time, bool) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return time.Time{}, false
	}
	return time.Unix(s.Birthtimespec.Unix()), s.Birthtimespec.Sec > 0
}
