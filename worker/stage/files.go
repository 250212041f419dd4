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
	// file is the directory fileDir, for calls that take a descriptor; nil: none is open.
	file    *os.File
	fileDir string
	// plainMode is a mode that a new file has got as it was asked for, in spite of the umask.
	plainMode fs.FileMode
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

// descriptorOf is dirOf for system calls on a clean path, of which an os.Root would make several.
func (d *dirOpener) descriptorOf(path string) (fd int, name string, err error) {
	dir, name := splitPath(path)
	if d.file == nil || d.fileDir != dir {
		d.closeFile()
		d.file, err = d.top.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NONBLOCK, 0) // as in readWholeFile
		if err != nil {
			return 0, "", err
		}
		d.fileDir = dir
	}
	return int(d.file.Fd()), name, nil
}

// callAt makes a system call on a path, again if a signal interrupts it.
func (d *dirOpener) callAt(path string, call func(dir int, name string) error) error {
	dir, name, err := d.descriptorOf(path)
	if err != nil {
		return err
	}
	for {
		if err := call(dir, name); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// splitPath returns the directory and the name of a clean relative path.
func splitPath(path string) (dir, name string) {
	if before, after, ok := strings.CutLast(path, "/"); ok {
		return before, after
	}
	return ".", path
}

// createFile makes a file with the mode, and lets fill write its content.
func (d *dirOpener) createFile(path string, mode fs.FileMode, fill func(*os.File) error) error {
	var fd int
	err := d.callAt(path, func(dir int, name string) (err error) {
		fd, err = unix.Openat(dir, name, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_CLOEXEC, uint32(mode))
		return err
	})
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), path)
	if err = fill(f); err == nil {
		err = d.completeMode(f, mode)
	}
	return cmp.Or(err, closeWrittenFile(d.top, path, f, mode))
}

// cloneFunc makes a new file in a directory that shares all blocks of src. If it fails, it has made nothing.
type cloneFunc func(src *os.File, dir int, name string) error

// cloneOrCopy makes a file with the mode and the content. clone may be nil.
func (d *dirOpener) cloneOrCopy(path string, mode fs.FileMode, content Section, clone cloneFunc) error {
	if clone == nil || !content.isWholeFile() {
		return d.createFile(path, mode, content.copyTo)
	}
	if err := d.callAt(path, func(dir int, name string) error { return clone(content.File, dir, name) }); err != nil {
		return d.createFile(path, mode, content.copyTo) // as on another volume
	}
	return d.top.Chmod(path, mode) // a clone has the mode of its source
}

// completeMode gives a new file the bits that the umask has taken.
func (d *dirOpener) completeMode(f *os.File, mode fs.FileMode) error {
	if mode == d.plainMode {
		return nil
	}
	if info, err := f.Stat(); err == nil && info.Mode() == mode {
		d.plainMode = mode
		return nil
	}
	return f.Chmod(mode)
}

// setTime sets the modification time of a file or a symbolic link, and not of where that leads.
func (d *dirOpener) setTime(path string, t time.Time) error {
	ts := unix.NsecToTimespec(t.UnixNano())
	return d.callAt(path, func(dir int, name string) error {
		return unix.UtimesNanoAt(dir, name, []unix.Timespec{ts, ts}, unix.AT_SYMLINK_NOFOLLOW)
	})
}

func (d *dirOpener) makeParents(dir string) error {
	if dir == "." {
		return nil
	}
	if _, err := d.top.Lstat(dir); err == nil {
		return nil
	}
	if err := d.makeParents(filepath.Dir(dir)); err != nil {
		return err
	}
	err := d.top.Mkdir(dir, 0o755)
	if err == nil && d.owner != nil {
		err = d.top.Lchown(dir, int(d.owner.Uid), int(d.owner.Gid))
	}
	return err
}

// stampAt follows no link.
func (d *dirOpener) stampAt(path string) (stamp, error) {
	var st unix.Stat_t
	err := d.callAt(path, func(dir int, name string) error { return unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) })
	return stampOf(&st), err
}

func (d *dirOpener) closeFile() {
	if d.file != nil {
		_ = d.file.Close() // only read
		d.file = nil
	}
}

// closeSub closes the directories that dirOf and descriptorOf have opened last.
func (d *dirOpener) closeSub() {
	d.closeFile()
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
