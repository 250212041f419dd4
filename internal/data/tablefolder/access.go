// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/volley-batch/volley/internal/data/destination"
)

// fileAccess says who may read a local file. The zero value is that of an object, and leaves a new file as it is made.
type fileAccess struct {
	mode        fs.FileMode
	user, group int
}

func accessOf(info fs.FileInfo) fileAccess {
	stat := info.Sys().(*syscall.Stat_t)
	return fileAccess{info.Mode().Perm(), int(stat.Uid), int(stat.Gid)}
}

// readAccess returns the zero value for a file that is gone, which whoever reads it finds out.
func readAccess(path string) fileAccess {
	if destination.IsURL(path) {
		return fileAccess{}
	}
	info, err := os.Stat(path)
	if err != nil {
		return fileAccess{}
	}
	return accessOf(info)
}

// readAccessOfMember is for a copy of a part's rows. Only what comes out of a merged file takes after that.
func readAccessOfMember(f *partFile) fileAccess {
	if f.mergedIn == nil {
		return fileAccess{}
	}
	return readAccess(f.path)
}

// dependsOnGroup is false for most parts, which may have the groups of several slots of a sandbox.
func (a fileAccess) dependsOnGroup() bool { return (a.mode&0o040 != 0) != (a.mode&0o004 != 0) }

func (a fileAccess) hasReadersOf(other fileAccess) bool {
	return a.mode == other.mode && (a.group == other.group || !a.dependsOnGroup())
}

// giveTo takes the writer of destination.Write. It changes only what differs, since some file systems refuse any change.
func (a fileAccess) giveTo(w io.Writer) error {
	file, isLocal := w.(*os.File)
	if !isLocal || a == (fileAccess{}) {
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	has := accessOf(info)
	if has.group != a.group {
		if err := file.Chown(-1, a.group); err != nil && a.dependsOnGroup() {
			return fmt.Errorf("keep the group %d of the parts, which takes a user of that group: %w", a.group, err)
		}
	}
	if has.mode != a.mode {
		err = file.Chmod(a.mode)
	}
	if has.user != a.user {
		_ = file.Chown(a.user, -1) // only root may
	}
	return err
}
