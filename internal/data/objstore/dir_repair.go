// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"syscall"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// squashedUID is whom an NFS server with root_squash takes root for, by default.
const squashedUID = 65534

// ownSubfolderRE matches the folders of blocks, and all below the id of a cluster.
var ownSubfolderRE = lazyregexp.New(`^blocks/[0-9a-f]{2}$|^[a-z]+/[a-zA-Z2-7]{26}(/|$)`)

// RepairPermissions gives the root's permissions to the folders and locks that this user has made with a version up to
// 0.5.0, which lock out the other servers. Objects stay as they are: to replace or delete one takes only its folder.
//
// It reads the whole store once, and then leaves a mark that holds until the root's permissions change. The store may
// be in use meanwhile.
func RepairPermissions(ctx context.Context, root string) error {
	t, err := openTree(root)
	if err != nil {
		return err
	}
	defer t.close()
	mark := fmt.Sprintf("%s/repaired-by-%d-for-%d-%d-%o", lockFolder, os.Geteuid(), t.root.uid, t.root.gid, t.root.mode.Perm())
	_, markErr := t.Lstat(mark)
	_, usedErr := t.Lstat(tempFolder)
	if markErr == nil || usedErr != nil || !t.root.letsOthersWrite(os.Geteuid()) {
		return nil
	}
	for _, name := range ownFolders {
		if err := repairEntry(ctx, t, name); err != nil {
			return err
		}
	}
	return t.makeFolder(mark)
}

// repairEntry repairs a lock, or a folder with those below it. It skips what has vanished, or is closed to this user.
func repairEntry(ctx context.Context, t *tree, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	isFolder, err := repairOwnEntry(t, name)
	var entries []fs.DirEntry
	if isFolder {
		entries, err = t.readFolder(name)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	for _, e := range entries {
		isOwnFolder := e.IsDir() && ownSubfolderRE.MatchString(path.Join(name, e.Name()))
		if err == nil && (isOwnFolder || name == lockFolder) {
			err = repairEntry(ctx, t, path.Join(name, e.Name()))
		}
	}
	return err
}

// repairOwnEntry leaves links of both kinds alone, since they may lead to a file outside the store.
func repairOwnEntry(t *tree, name string) (isFolder bool, _ error) {
	info, err := t.Lstat(name)
	if err != nil {
		return false, err
	}
	want := t.root.forFolder()
	if path.Dir(name) == lockFolder && isPlainLock(info) {
		want = t.root.forLock()
	} else if !info.IsDir() {
		return false, nil
	}
	has := permissionsOf(info)
	want.mode &^= 0o007 &^ has.mode // what was closed to the public stays so
	isOwn := has.uid == os.Geteuid() || (has.uid == squashedUID && os.Geteuid() == 0)
	if !isOwn || has == want {
		return info.IsDir(), nil
	}
	f, err := t.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if opened, err := f.Stat(); err == nil && os.SameFile(info, opened) {
		want.applyTo(f)
	}
	return info.IsDir(), nil
}

func isPlainLock(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	isEmptyFile := info.Mode().IsRegular() && info.Size() == 0
	return isEmptyFile && ok && stat.Nlink == 1
}
