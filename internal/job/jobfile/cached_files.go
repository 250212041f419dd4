// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/project"
)

// cachedFiles is the file system by absolute paths. With a cache, the steps of a flow ask it each question once.
type cachedFiles struct{ cache project.Cache }

func (cachedFiles) Open(path string) (fs.File, error) { return os.Open(path) }

func (c cachedFiles) Stat(path string) (fs.FileInfo, error) {
	return project.Remember(c.cache, "stat", path, func() (fs.FileInfo, error) { return os.Stat(path) })
}

func (c cachedFiles) ReadDir(path string) ([]fs.DirEntry, error) {
	return project.Remember(c.cache, "entries", path, func() ([]fs.DirEntry, error) { return os.ReadDir(path) })
}

func (c cachedFiles) entryInfo(path string, e fs.DirEntry) (fs.FileInfo, error) {
	return project.Remember(c.cache, "lstat", path, e.Info)
}

func (c cachedFiles) evalSymlinks(path string) (string, error) {
	return project.Remember(c.cache, "real path", path, func() (string, error) { return filepath.EvalSymlinks(path) })
}

// rememberFact is project.Remember for a question that cannot fail.
func rememberFact[T any](c project.Cache, kind, key string, find func() T) T {
	fact, _ := project.Remember(c, kind, key, func() (T, error) { return find(), nil })
	return fact
}
