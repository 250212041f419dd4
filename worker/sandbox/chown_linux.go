// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// chownTree gives a directory to the user, with all that is in it. Nothing runs in it yet.
func chownTree(dir string, id identity) error {
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // only read
	give := func(name string) error {
		info, err := root.Lstat(name)
		if err != nil {
			return err
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		if !ok || st.Uid == id.uid && st.Gid == id.gid || !info.IsDir() && st.Nlink > 1 { // a hard link: the file is also somewhere else
			return nil
		}
		if err := root.Lchown(name, int(id.uid), int(id.gid)); err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}
		return root.Chmod(name, info.Mode()) // chown clears the setuid and setgid bits
	}
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		return give(name)
	})
	if err != nil {
		return err
	}
	return give(".") // last: its owner shows that the whole tree is done
}

// chownTreeIn is chownTree for a directory that a task names in its own, top. It leaves alone where a link leads out of that.
func chownTreeIn(top, dir string, id identity) error {
	resolved, _ := filepath.EvalSymlinks(dir) // empty: there is nothing to give
	if _, isInside := resolvedWithin(resolved, []string{top}); !isInside {
		return nil
	}
	return chownTree(resolved, id)
}

// chownFile gives the user a file in a directory that only the worker can change, and closes it to others. For
// sockets, which pass from task to task, see Slot.chownSocket.
func chownFile(path string, id identity) error {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil || st.Uid == id.uid || st.Mode&unix.S_IFMT == unix.S_IFSOCK {
		return nil //nolint:nilerr // the task does without a missing one, or fails by itself
	}
	return errors.Join(os.Chmod(path, 0o600), os.Lchown(path, int(id.uid), int(id.gid)))
}

// makePrivate chowns a working directory with its content to the user, and closes it to others. One
// that the user already owns is skipped: the worker gives files that it adds later the directory's
// owner.
func makePrivate(dir string, id identity) error {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: dir, Err: err}
	}
	f := os.NewFile(uintptr(fd), dir)
	defer f.Close() // only read
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return os.NewSyscallError("fstat", err)
	}
	if st.Uid == id.uid && st.Gid == id.gid {
		return nil
	}
	if _, err := f.Readdirnames(1); !errors.Is(err, io.EOF) {
		if err := chownTree(dir, id); err != nil {
			return err
		}
	}
	return chownDir(f, id)
}

// chownDir gives a directory, without its content, to the user and closes it to others.
func chownDir(f *os.File, id identity) error {
	if err := unix.Fchown(int(f.Fd()), int(id.uid), int(id.gid)); err != nil {
		return &os.PathError{Op: "chown", Path: f.Name(), Err: err}
	}
	if err := unix.Fchmod(int(f.Fd()), 0o700); err != nil {
		return &os.PathError{Op: "chmod", Path: f.Name(), Err: err}
	}
	return nil
}

// chownParents chowns the directories between a working directory and a subdirectory, which the worker
// created.
func chownParents(dir, in string, id identity) error {
	name, err := filepath.Rel(dir, in)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // only read
	for name = filepath.Dir(name); name != "."; name = filepath.Dir(name) {
		if info, err := root.Lstat(name); err != nil || !info.IsDir() {
			continue // there is nothing in it, or a task has put it there
		}
		if err := root.Lchown(name, int(id.uid), int(id.gid)); err != nil {
			return err
		}
	}
	return nil
}
