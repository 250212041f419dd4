// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// tree is a descriptor of a directory, in which paths are resolved as if it were the root: no symbolic
// link and no ".." leads out of it (Linux 5.6, openat2(2), RESOLVE_IN_ROOT).
type tree int

// maxImageFile bounds, in bytes, the files of an image that the worker reads.
const maxImageFile = 16 << 20

func openTree(dir string) (tree, error) {
	fd, err := openPath(dir)
	return tree(fd), err
}

func (t tree) close() { closeFD(int(t)) }

// open returns a path descriptor.
func (t tree) open(path string) (int, error) {
	return openResolving(int(t), path, 0, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_MAGICLINKS)
}

// lstat describes a file without following any link, and returns the target if it is one. ok is false if
// there is no such file.
func (t tree) lstat(path string) (st unix.Stat_t, link string, ok bool) {
	fd, err := openResolving(int(t), path, unix.O_NOFOLLOW, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_SYMLINKS)
	if err != nil {
		return st, "", false
	}
	defer closeFD(fd)
	if unix.Fstat(fd, &st) != nil {
		return st, "", false
	}
	if st.Mode&unix.S_IFMT != unix.S_IFLNK {
		return st, "", true
	}
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", buf)
	return st, string(buf[:max(n, 0)]), err == nil
}

func (t tree) isDir(path string) bool {
	fd, err := t.open(path)
	if err != nil {
		return false
	}
	defer closeFD(fd)
	return fileType(fd) == unix.S_IFDIR
}

// names lists at most limit entries of a directory; 0: all.
func (t tree) names(path string, limit int) ([]string, error) {
	fd, err := openResolving(int(t), path, unix.O_DIRECTORY, unix.RESOLVE_IN_ROOT|unix.RESOLVE_NO_SYMLINKS)
	if err != nil {
		return nil, err
	}
	defer closeFD(fd)
	readable, err := unix.Openat(fd, ".", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	dir := os.NewFile(uintptr(readable), path)
	defer dir.Close()
	return dir.Readdirnames(limit)
}

// readFile returns nothing for what is missing or no regular file.
func (t tree) readFile(path string) ([]byte, error) {
	fd, err := t.open(path)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer closeFD(fd)
	if fileType(fd) != unix.S_IFREG {
		return nil, nil
	}
	f, err := os.Open("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil {
		return nil, fmt.Errorf("%s in the image: %w", path, errors.Unwrap(err))
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxImageFile+1))
	if len(b) > maxImageFile {
		return nil, fmt.Errorf("%s in the image is larger than %d MiB", path, maxImageFile>>20)
	}
	return b, err
}

// openResolving returns a path descriptor. resolve has the RESOLVE flags of openat2.
func openResolving(dir int, path string, flags, resolve uint64) (int, error) {
	for {
		fd, err := unix.Openat2(dir, path, &unix.OpenHow{Flags: flags | unix.O_PATH | unix.O_CLOEXEC, Resolve: resolve})
		switch {
		case err == nil:
			return fd, nil
		// EAGAIN: something on the machine was renamed or mounted while ".." was resolved.
		case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			return -1, &os.PathError{Op: "open", Path: path, Err: err}
		}
	}
}

// fileType returns the S_IFMT bits; 0: unknown.
func fileType(fd int) uint32 {
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil {
		return 0
	}
	return st.Mode & unix.S_IFMT
}

// closeFD closes a descriptor through which nothing was written.
func closeFD(fd int) { _ = unix.Close(fd) }
