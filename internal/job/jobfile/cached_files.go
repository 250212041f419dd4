// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/volley-batch/volley/internal/job/project"
)

// cachedFiles is the file system by absolute paths. With a cache, the steps of a flow ask it each question once.
type cachedFiles struct{ cache project.Cache }

func (cachedFiles) Open(path string) (fs.File, error) { return os.Open(path) }

func (c cachedFiles) Stat(path string) (fs.FileInfo, error) {
	if info, err := c.lstat(path); err != nil || !isLink(info) {
		return info, err
	}
	return project.Remember(c.cache, "stat", path, func() (fs.FileInfo, error) { return os.Stat(path) })
}

func (c cachedFiles) lstat(path string) (fs.FileInfo, error) {
	return project.Remember(c.cache, "lstat", path, func() (fs.FileInfo, error) { return os.Lstat(path) })
}

func isLink(info fs.FileInfo) bool { return info.Mode()&fs.ModeSymlink != 0 }

func (c cachedFiles) ReadDir(path string) ([]fs.DirEntry, error) {
	return project.Remember(c.cache, "entries", path, func() ([]fs.DirEntry, error) { return os.ReadDir(path) })
}

func (c cachedFiles) entryInfo(path string, e fs.DirEntry) (fs.FileInfo, error) {
	return project.Remember(c.cache, "lstat", path, e.Info)
}

// text returns the content of a regular file, or "" if it cannot be read: that is reported when it is hashed.
func (c cachedFiles) text(path string) string {
	return rememberFact(c.cache, "text", path, func() string {
		info, err := c.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			return ""
		}
		f, err := openForReading(path)
		if err != nil {
			return ""
		}
		defer f.Close() // opened for reading
		content := make([]byte, info.Size())
		n, _ := io.ReadFull(f, content)
		return string(content[:n])
	})
}

// openForReading is os.Open for a regular file. The flag saves four system calls.
func openForReading(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// evalSymlinks looks at each folder once, where filepath.EvalSymlinks does so for each file in it.
func (c cachedFiles) evalSymlinks(path string) (string, error) {
	return project.Remember(c.cache, "real path", path, func() (string, error) {
		info, err := c.lstat(path)
		isPlain := filepath.IsAbs(path) && path != "/" && path == filepath.Clean(path)
		if err != nil || isLink(info) || !isPlain {
			return filepath.EvalSymlinks(path)
		}
		folder, err := c.evalSymlinks(filepath.Dir(path))
		if err != nil {
			return "", err
		}
		return filepath.Join(folder, filepath.Base(path)), nil
	})
}

// rememberFact is project.Remember for a question that cannot fail.
func rememberFact[T any](c project.Cache, kind, key string, find func() T) T {
	fact, _ := project.Remember(c, kind, key, func() (T, error) { return find(), nil })
	return fact
}
