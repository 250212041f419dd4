// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncTree makes all files below dir durable. One syncfs costs far less than an
// fsync for each of 10,000 files, and reports failed writes since Linux 5.8 (syncfs(2)).
func syncTree(dir *os.File) error { return unix.Syncfs(int(dir.Fd())) }
