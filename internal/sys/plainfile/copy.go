// SPDX-License-Identifier: Apache-2.0

package plainfile

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Version tells the states of a file apart.
type Version struct {
	Size    int64
	ModTime int64 // Unix nanoseconds
}

func (v Version) describes(stat *unix.Stat_t) bool {
	return stat.Mode&unix.S_IFMT == unix.S_IFREG && stat.Size == v.Size && stat.Mtim.Nano() == v.ModTime
}

// HasVersion reports whether a path leads to a regular file in this version.
func HasVersion(path string, want Version) bool {
	var stat unix.Stat_t
	return unix.Stat(path, &stat) == nil && want.describes(&stat)
}

// CopyVersion writes the content of a regular file to w, and reports whether that was all of it, in this version. A file
// that fits into buf costs four system calls. A named pipe in its place does not block.
//
// It gives no reason for false, which may be as slight as a signal. The caller finds out with [Open].
func CopyVersion(w io.Writer, path string, want Version, buf []byte) bool {
	return copyVersionAt(w, unix.AT_FDCWD, path, want, buf)
}

// CopyVersionIn is CopyVersion for a name in a result of OpenFolder, which spares the kernel the rest of the path.
func CopyVersionIn(w io.Writer, folder *os.File, name string, want Version, buf []byte) bool {
	return copyVersionAt(w, int(folder.Fd()), name, want, buf)
}

func copyVersionAt(w io.Writer, dir int, path string, want Version, buf []byte) bool {
	fd, err := unix.Openat(dir, path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) //nolint:errcheck // opened for reading
	for offset := int64(0); offset < want.Size; {
		n, err := unix.Pread(fd, buf[:min(int64(len(buf)), want.Size-offset)], offset)
		if err != nil || n == 0 {
			return false
		}
		if _, err := w.Write(buf[:n]); err != nil {
			return false
		}
		offset += int64(n)
	}
	var stat unix.Stat_t // last, so that it shows a change during the reads too
	return unix.Fstat(fd, &stat) == nil && want.describes(&stat)
}

// OpenFolder opens one for reading. A named pipe in its place does not block.
func OpenFolder(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
}

// ReadVersionIn is CopyVersion for a name in a folder, into memory that has the size of the file. It follows no link.
func ReadVersionIn(folder *os.File, name string, want Version, content []byte) bool {
	fd, err := unix.Openat(int(folder.Fd()), name, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) //nolint:errcheck // opened for reading
	if n, err := unix.Pread(fd, content, 0); err != nil || n < len(content) {
		return false
	}
	var stat unix.Stat_t
	return unix.Fstat(fd, &stat) == nil && want.describes(&stat)
}
