// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"os"

	"golang.org/x/sys/unix"
)

// renameNoReplace renames, but fails if the new path exists. APFS supports that; for others see orClaim.
func renameNoReplace(from, to string) error { return unix.RenamexNp(from, to, unix.RENAME_EXCL) }

// dirStamp knows nothing here, so a directory is listed after every task.
type dirStamp struct{}

func newDirStamp(*os.File) dirStamp { return dirStamp{} }

func (s *dirStamp) renew(*os.File) error { return nil }

func (s *dirStamp) unchanged(*os.File) bool { return false }
