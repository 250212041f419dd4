// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package netfs

import (
	"os"
	"syscall"
)

// refresh makes the kernel ask the server about a folder, by opening it. To open a file could block, or count as a read.
func refresh(path string) {
	if f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0); err == nil {
		_ = f.Close() // only opened
	}
}

// ReadNames lists a folder that was just opened.
func ReadNames(dir *os.File) ([]string, error) { return dir.Readdirnames(-1) }
