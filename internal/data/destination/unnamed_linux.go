// SPDX-License-Identifier: Apache-2.0

package destination

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// writeUnnamed writes a file that gets a name only when it is whole, so that even a kill leaves no part of it. If the
// system does not support that, write is not called.
func writeUnnamed(path string, o Options, write func(io.Writer) error) (supported bool, _ error) {
	dir := filepath.Dir(path)
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, uint32(o.Mode.Perm()))
	if err != nil {
		return false, nil
	}
	f, unnamed := os.NewFile(uintptr(fd), path), "/proc/self/fd/"+strconv.Itoa(fd)
	defer f.Close() // file systems with such files report errors when they are written
	if _, err := os.Stat(unnamed); err != nil {
		return false, nil
	}
	if err := write(f); err != nil {
		return true, err
	}
	if !o.NoSync {
		if err := f.Sync(); err != nil {
			return true, err
		}
	}
	link := func(name string) error {
		return unix.Linkat(unix.AT_FDCWD, unnamed, unix.AT_FDCWD, name, unix.AT_SYMLINK_FOLLOW)
	}
	if err = link(path); errors.Is(err, fs.ErrExist) { // only a rename replaces
		temporary := filepath.Join(dir, atomicfile.Prefix+rand.Text())
		defer os.Remove(temporary)
		if err = link(temporary); err == nil {
			err = unix.Rename(temporary, path)
		}
	}
	if err != nil {
		return true, &fs.PathError{Op: "write", Path: path, Err: err}
	}
	if o.NoSync {
		return true, nil
	}
	return true, atomicfile.SyncPath(dir)
}
