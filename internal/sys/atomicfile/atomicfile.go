// SPDX-License-Identifier: Apache-2.0

package atomicfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Prefix begins the names of files that are not complete.
const Prefix = ".part-"

// IsTemporary reports whether a name is Prefix and a rand.Text, as Create makes them. Other programs use the prefix too.
func IsTemporary(name string) bool {
	const randomLength = 26
	random, hasPrefix := strings.CutPrefix(name, Prefix)
	return hasPrefix && len(random) >= randomLength && strings.Trim(random, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// File is the new content of a file. Write it, then call Commit or CommitNoSync. Call Discard in any case.
type File struct {
	*os.File
	path      string
	committed bool
}

// Create begins to replace the file at path, or to make it.
func Create(path string, perm fs.FileMode) (*File, error) {
	f, err := os.OpenFile(filepath.Join(filepath.Dir(path), Prefix+rand.Text()), os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return nil, err
	}
	unfinished.Store(f.Name(), nil)
	return &File{File: f, path: path}, nil
}

// Commit closes the file and puts it in its place, durably.
func (f *File) Commit() error {
	if err := f.Sync(); err != nil {
		return err
	}
	if err := f.CommitNoSync(); err != nil {
		return err
	}
	return SyncPath(filepath.Dir(f.path))
}

// CommitNoSync closes the file and puts it in its place, without waiting for the disk.
func (f *File) CommitNoSync() error {
	err := f.Close()
	if err == nil {
		err = os.Rename(f.Name(), f.path)
	}
	f.committed = err == nil
	unfinished.Delete(f.Name())
	return err
}

// Discard closes and removes the file. After a commit it does nothing.
func (f *File) Discard() {
	defer unfinished.Delete(f.Name())
	if f.committed {
		return
	}
	_ = f.Close() // an error would be of content that nobody wants
	_ = os.Remove(f.Name())
}

// Write replaces the file at path durably.
func Write(path string, data []byte, perm fs.FileMode) error {
	return write(path, data, perm, (*File).Commit)
}

// WriteNoSync replaces the file at path without waiting for the disk.
func WriteNoSync(path string, data []byte, perm fs.FileMode) error {
	return write(path, data, perm, (*File).CommitNoSync)
}

func write(path string, data []byte, perm fs.FileMode, commit func(*File) error) error {
	f, err := Create(path, perm)
	if err != nil {
		return err
	}
	defer f.Discard()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return commit(f)
}

// SyncPath syncs a file, or the entries of a directory.
func SyncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// RemoveLeftovers removes files that killed processes have not completed in a directory, which may be missing.
// Nobody may write to the directory meanwhile.
func RemoveLeftovers(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if IsTemporary(e.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// ID identifies a file on this machine. It is the same before and after Commit, and another one for a
// copy: a file that contains its own ID shows whether its directory was copied.
func ID(fi fs.FileInfo) string {
	st, ok := fi.Sys().(*syscall.Stat_t)
	if !ok {
		return "-"
	}
	return fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}
