// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// mountOptions returns those of the file system that holds dir.
func mountOptions(dir string) []string {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return nil
	}
	mountinfo, _ := os.ReadFile("/proc/self/mountinfo") // without it they are not known
	return optionsOfDevice(string(mountinfo), st.Dev)
}

func optionsOfDevice(mountinfo string, device uint64) []string {
	number := fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[2] == number {
			return strings.Split(fields[len(fields)-1], ",")
		}
	}
	return nil
}

// measureSyncs appends to an unnamed file, which leaves nothing behind, and times the sync after
// each write.
func measureSyncs(dir string) ([]time.Duration, error) {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if errors.Is(err, errors.ErrUnsupported) { // as on NFS
		return nil, nil
	}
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
