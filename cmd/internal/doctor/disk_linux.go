// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// measureSyncs appends to an unnamed file, which leaves nothing behind, and times the sync after
// each write.
func measureSyncs(dir string) ([]time.Duration, error) {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot create an unnamed temporary file: %w", err)
	}
	f := os.NewFile(uintptr(fd), dir)
	defer f.Close()
	block := make([]byte, syncBytes)
	var times []time.Duration
	for range syncs {
		begin := time.Now()
		if _, err := f.Write(block); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		times = append(times, time.Since(begin))
	}
	return times, nil
}
