// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// dirOpener opens the directories of a tree, one after the other, and never
// through a link that a task has put there.
type dirOpener struct {
	top *os.Root
	dir string
	sub *os.Root // of dir; nil: none is open
	// owner is the user who owns the tree and gets new entries too; nil: the worker's user.
	owner *syscall.Stat_t
}

// newDirOpener opens a working directory.
func newDirOpener(dir string) (*dirOpener, error) {
	top, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	d := &dirOpener{top: top}
	info, err := top.Stat(".")
	if err != nil {
		return nil, errors.Join(err, top.Close())
	}
	d.owner = ownerOf(info)
	return d, nil
}

// ownerOf returns the owner of a file, or nil if that is the worker's user.
func ownerOf(info fs.FileInfo) *syscall.Stat_t {
	if st, ok := info.Sys().(*syscall.Stat_t); ok && int(st.Uid) != os.Geteuid() {
		return st
	}
	return nil
}

// dirOf returns the open directory that has the path, and its name there.
func (d *dirOpener) dirOf(path string) (*os.Root, string, error) {
	dir, name := filepath.Split(path)
	if dir = filepath.Clean(dir); dir == "." {
		return d.top, name, nil
	}
	if d.sub == nil || d.dir != dir {
		d.closeSub()
		sub, err := d.top.OpenRoot(dir)
		if err != nil {
			return nil, "", err
		}
		d.dir, d.sub = dir, sub
	}
	return d.sub, name, nil
}

// closeSub closes the directory that dirOf has opened last.
func (d *dirOpener) closeSub() {
	if d.sub != nil {
		_ = d.sub.Close() // only read
		d.sub = nil
	}
}

func (d *dirOpener) close() {
	d.closeSub()
	_ = d.top.Close() // as above
}

// moveEntry moves a file or directory from one directory to another. It uses descriptors, so that a
// link that a process has just put there is not followed.
func moveEntry(from, to *os.Root, name string) error {
	src, err := from.Open(".")
	if err != nil {
		return err
	}
	defer src.Close() // only read
	dst, err := to.Open(".")
	if err != nil {
		return err
	}
	defer dst.Close() // as above
	move := func() error { return unix.Renameat(int(src.Fd()), name, int(dst.Fd()), name) }
	if err = move(); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	// Even its owner cannot move a read-only directory.
	info, serr := from.Lstat(name)
	if serr != nil || !info.IsDir() || from.Chmod(name, 0o700) != nil {
		return err
	}
	if err = move(); err != nil {
		return err
	}
	return to.Chmod(name, info.Mode())
}

// setLinkTime sets the modification time of a symbolic link, and not of where it leads.
func setLinkTime(dir *os.Root, name string, t time.Time) error {
	f, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer f.Close() // only read
	ts := unix.NsecToTimespec(t.UnixNano())
	return unix.UtimesNanoAt(int(f.Fd()), name, []unix.Timespec{ts, ts}, unix.AT_SYMLINK_NOFOLLOW)
}

// RemoveAll is os.RemoveAll for a tree that may have read-only directories.
func RemoveAll(path string) error {
	err := os.RemoveAll(path)
	if err == nil || !errors.Is(err, fs.ErrPermission) {
		return err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // only read
	err = filepath.WalkDir(path, func(at string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		// WalkDir calls this before it reads the directory.
		return root.Chmod(cmp.Or(strings.TrimPrefix(strings.TrimPrefix(at, path), "/"), "."), 0o700)
	})
	return errors.Join(err, os.RemoveAll(path))
}
