// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"os"
	"syscall"
)

// renameFunc renames a directory. If the new path exists, it fails with fs.ErrExist and changes nothing.
type renameFunc func(from, to string) error

// orClaim renames also where the file system refuses f, as NFS, Lustre and GlusterFS do. There it claims the name with mkdir,
// which only one caller can do, and renames onto that. A rename replaces no directory that has entries.
func (f renameFunc) orClaim(from, to string) error {
	err := f(from, to)
	isRefused := errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)
	if !isRefused {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	if err := syscall.Rename(from, to); err != nil { // os.Rename refuses to replace a directory
		_ = syscall.Rmdir(to) // it stays if somebody has put a file there
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}
