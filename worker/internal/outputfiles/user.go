// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// User is the one that a task runs as. The zero value is the worker's own.
type User struct {
	UID, GID uint32
	Groups   []uint32
	// OfSlot says that other tasks of the job have other users.
	OfSlot bool
}

// sharedFolderMu keeps slots from using a folder before it has its mode.
var sharedFolderMu sync.Mutex

// makeSharedFolder makes missing folders as open as their parents, so that the tasks of other slots can write
// there too, and the job's owner can delete.
func makeSharedFolder(dir string) error {
	sharedFolderMu.Lock()
	defer sharedFolderMu.Unlock()
	_, err := makeLikeParent(dir)
	return err
}

func makeLikeParent(dir string) (fs.FileMode, error) {
	info, err := os.Stat(dir)
	if err == nil {
		return info.Mode() & (fs.ModePerm | fs.ModeSetgid), nil
	}
	if !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return 0, err
	}
	mode, err := makeLikeParent(filepath.Dir(dir))
	if err != nil {
		return 0, err
	}
	if err = os.Mkdir(dir, mode); errors.Is(err, fs.ErrExist) { // by another node
		return mode, nil
	} else if err != nil {
		return 0, err
	}
	return mode, os.Chmod(dir, mode)
}
