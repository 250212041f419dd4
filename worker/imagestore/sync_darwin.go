// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncTree writes all files to the disk.
func syncTree(*os.File) error { return unix.Sync() }
