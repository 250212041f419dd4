// SPDX-License-Identifier: Apache-2.0

package filewriters

import (
	"os"
	"syscall"
)

// ExistAt is Exist for a file that the caller has not opened. It is false for one that cannot be opened.
func ExistAt(path string) bool {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe may be in its place
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	return Exist(f)
}
