// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
)

var errOtherRoot = fmt.Errorf("%w: this is not the directory that was opened; mount the store again, or restart this process if the store is a new one", ErrNoBucket)

// rootGuard notices that the path of a store leads to another directory, such as the mount point that an unmount leaves.
//
// It knows the directory by its inode number, since a remount may change the device. Writers leave a mark with that
// number, by which a copy is known too, and a file system whose numbers do not last.
type rootGuard struct {
	path  string
	inode atomic.Uint64
	// isUnused says that the directory had no content and got none from this process. It may be the mount point
	// itself, so a directory with content may take its place.
	isUnused atomic.Bool
	isMarked atomic.Bool
}

func inodeOf(info fs.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ino
	}
	return 0
}

func (g *rootGuard) adoptRoot(t *tree) {
	g.inode.Store(t.inode)
	g.isUnused.Store(!hasContent(t))
	g.isMarked.Store(false)
}

// hasContent counts only folders: a probe makes none, and a mount point may hold a note.
func hasContent(t *tree) bool {
	entries, _ := t.readFolder(".") // what cannot be read has none
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() && CheckKey(e.Name()) == nil })
}

func (g *rootGuard) markName() string { return fmt.Sprint(lockFolder, "/root-", g.inode.Load()) }

// checkRoot returns an error if the directory is missing or is another one.
func (g *rootGuard) checkRoot() error {
	isUnused := g.isUnused.Load() // before the inode, which a concurrent call may replace
	info, err := os.Stat(g.path)
	if err != nil || inodeOf(info) == g.inode.Load() {
		return err
	}
	t, err := openTree(g.path)
	if err != nil {
		return err
	}
	defer t.close()
	if _, err := t.Lstat(g.markName()); err == nil {
		return nil
	}
	if !isUnused || !hasContent(t) {
		return errOtherRoot
	}
	g.adoptRoot(t)
	return nil
}

// openCheckedTree is openTree after checkRoot.
func (g *rootGuard) openCheckedTree() (*tree, error) {
	if err := g.checkRoot(); err != nil {
		return nil, err
	}
	return openTree(g.path)
}

// noteWritten follows a Put that has succeeded.
func (g *rootGuard) noteWritten(t *tree, key string) {
	if strings.Contains(key, "/") {
		g.isUnused.Store(false)
	}
	if !g.isMarked.Load() {
		err := t.makeFolder(g.markName())
		g.isMarked.Store(err == nil)
	}
}
