// SPDX-License-Identifier: Apache-2.0

package progressclock

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/worker/proctree"
)

// maxEntries bounds one look at a folder with its subfolders, and at the descriptors of a process.
const maxEntries = 4096

// restlessPaths are parts of the paths of files that change while a program hangs.
var restlessPaths = []string{"/wandb/run-", "/wandb/offline-run-", "/wandb/debug", "/wandb/logs/", "/dev/shm/nccl", "/memfd:"}

// fileStamp changes when one of some files does.
type fileStamp struct {
	sum    int64
	newest int64 // Unix nanoseconds
}

func (s *fileStamp) addFile(path string, info fs.FileInfo) {
	if !slices.ContainsFunc(restlessPaths, func(part string) bool { return strings.Contains(path, part) }) {
		s.sum += info.Size() + info.ModTime().UnixNano()
		s.newest = max(s.newest, info.ModTime().UnixNano())
	}
}

// addFolder follows no links. Like addOpenFiles it skips what it cannot read.
func (s *fileStamp) addFolder(dir string) {
	left := maxEntries
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		left--
		if left < 0 {
			return fs.SkipAll
		}
		if err == nil {
			if info, err := entry.Info(); err == nil {
				s.addFile(path, info)
			}
		}
		return nil
	})
}

// addOpenFiles adds the regular files that a process has open for writing: a save or a log, wherever it is.
func (s *fileStamp) addOpenFiles(p proctree.Process) {
	dir := "/proc/" + strconv.Itoa(p.PID) + "/fd/"
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries[:min(len(entries), maxEntries)] {
		path, _ := os.Readlink(dir + entry.Name())
		if !filepath.IsAbs(path) {
			continue
		}
		if link, err := entry.Info(); err != nil || link.Mode()&0o200 == 0 {
			continue
		}
		if info, err := os.Stat(dir + entry.Name()); err == nil && info.Mode().IsRegular() {
			s.addFile(path, info)
		}
	}
}
