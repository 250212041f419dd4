// SPDX-License-Identifier: Apache-2.0

package netfs

import (
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// refresh makes the kernel ask the server about a file. For a folder that has changed, it also forgets the names in it.
func refresh(path string) {
	var st unix.Statx_t
	_ = unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &st) // the caller's stat reports errors
}

// listingBytes holds the names of some 25,000 files. NFS asks for attributes only during the first read of a folder.
const listingBytes = 1 << 20

var listingBuffers = sync.Pool{New: func() any { return new([listingBytes]byte) }}

// ReadNames lists a folder that was just opened, from the server. NFS sends the attributes of a hundred files or more
// with each answer, unless it is mounted with nordirplus. So a stat of each that follows is fresh, and costs no call.
func ReadNames(dir *os.File) (names []string, _ error) {
	fd := int(dir.Fd())
	_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) // drops the cached listing
	buffer := listingBuffers.Get().(*[listingBytes]byte)
	defer listingBuffers.Put(buffer)
	for {
		n, err := unix.Getdents(fd, buffer[:])
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return nil, &os.PathError{Op: "getdents", Path: dir.Name(), Err: err}
		case n == 0:
			return names, nil
		default:
			_, _, names = unix.ParseDirent(buffer[:n], -1, names)
		}
	}
}
