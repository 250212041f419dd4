// SPDX-License-Identifier: Apache-2.0

package destination

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// SlotUserVariable is set for a companion whose user id is that of a slot of the sandbox.
const SlotUserVariable = "VOLLEY_SLOT_USER"

// folderMu keeps other writers of this process from using a folder before it has its mode.
var folderMu sync.Mutex

// MakeSharedFolder makes the missing folders of a path as open as their parent, but not sticky: in the sandbox the next
// writer has another user id and must be able to replace files, and the job's owner to delete them. A writer that is not
// the user of a slot keeps to its umask, except where everybody may replace its folders anyway.
func MakeSharedFolder(dir string, isSlotUser bool) error {
	folderMu.Lock()
	defer folderMu.Unlock()
	return makeLikeParent(dir, isSlotUser)
}

func makeLikeParent(dir string, isSlotUser bool) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := makeLikeParent(filepath.Dir(dir), isSlotUser); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	parent, err := os.Stat(filepath.Dir(dir))
	if err == nil && (isSlotUser || parent.Mode()&(0o002|fs.ModeSticky) == 0o002) {
		_ = os.Chmod(dir, parent.Mode()&(fs.ModePerm|fs.ModeSetgid)) // another node may have made it, and some file systems have no permissions
	}
	return err
}
