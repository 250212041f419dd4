// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// usage adds up files, each once however many names it has.
type usage struct {
	bytes, inodes int64
	written       int64           // bytes that the processes have passed to write(2)
	seen          map[uint64]bool // inodes that may be met again
	deadline      time.Time       // when addTree gives up; zero: never
	skipped       map[string]bool // folders that addTree leaves out
}

func (u *usage) addFile(stat *syscall.Stat_t) {
	if u.seen[stat.Ino] {
		return
	}
	if stat.Nlink != 1 {
		u.seen[stat.Ino] = true
	}
	u.bytes += stat.Blocks * 512
	u.inodes++
}

// addTree follows no links, and skips what cannot be read. isGiven gets relative paths, and may be nil.
func (u *usage) addTree(dir string, isGiven func(string, fs.FileInfo) bool) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if !u.deadline.IsZero() && time.Now().After(u.deadline) {
			return filepath.SkipAll
		}
		if u.skipped[path] {
			return filepath.SkipDir
		}
		info, stat := statWith(os.Lstat, path)
		if stat != nil && (isGiven == nil || !isGiven(strings.TrimPrefix(path, dir+"/"), info)) {
			u.addFile(stat)
		}
		return nil
	})
}

// addProcess adds the files without a name that a process holds on the disk of dir, as tmpfile(3) makes them. It needs Linux.
func (u *usage) addProcess(pid int, dir string) {
	_, disk := statWith(os.Stat, dir)
	if disk == nil {
		return
	}
	open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, path := range open {
		if target, _ := os.Readlink(path); !strings.HasSuffix(target, " (deleted)") {
			continue // without asking a file server, which may hang
		}
		if _, stat := statWith(os.Stat, path); stat != nil && stat.Nlink == 0 && stat.Dev == disk.Dev {
			u.addFile(stat)
		}
	}
	var read, written int64
	counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // it may have ended
	_, _ = fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", &read, &written)
	u.written += written
}

// statWith returns nil after an error.
func statWith(stat func(string) (fs.FileInfo, error), path string) (fs.FileInfo, *syscall.Stat_t) {
	info, err := stat(path)
	if err != nil {
		return nil, nil
	}
	raw, _ := info.Sys().(*syscall.Stat_t)
	return info, raw
}
