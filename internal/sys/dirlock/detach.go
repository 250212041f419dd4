// SPDX-License-Identifier: Apache-2.0

package dirlock

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// DetachFiles puts a private copy in the place of each file, for the holder of a lock that WasAbandoned. If the
// former holder wakes up, it writes to the old files, which it has open. Missing files are skipped, and so are
// those for which the disk has no room: the former holder is most likely dead.
func DetachFiles(paths ...string) error {
	for _, path := range paths {
		err := replaceByCopy(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			return err
		}
	}
	return nil
}

func replaceByCopy(path string) error {
	old, err := os.Open(path)
	if err != nil {
		return err
	}
	defer old.Close()
	replacement, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer replacement.Discard()
	if _, err := io.Copy(replacement, old); err != nil {
		return err
	}
	return replacement.Commit()
}
