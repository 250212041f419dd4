// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// Users may keep other things in the directory of a store, so these name what is Volley's. A new prefix of keys belongs here.
var (
	// ownFolders stay when they are empty, since a sandbox may have mounts on them.
	ownFolders = []string{tempFolder, lockFolder, "files", "answers", "output", "lines", "blocks"}
	// ownFiles hold nothing of any user. Releases up to 0.5.0 wrote "clock".
	ownFiles = []string{"volley-clock", "clock", "condemned"}
)

// isForeign reports whether somebody else than Volley or the file system has made an entry of the root.
func isForeign(e fs.DirEntry) bool {
	name := e.Name()
	isTemporary := strings.HasPrefix(name, tempFolder) || strings.HasPrefix(name, probePrefix)
	isOwn := isTemporary || slices.Contains(ownFolders, name) || slices.Contains(ownFiles, name)
	return !isOwn && name != "lost+found"
}

// ListOwnFolders returns the paths below which Volley stores objects in a directory; none if root is empty. It reads nothing.
func ListOwnFolders(root string) (paths []string) {
	if root == "" {
		return nil
	}
	for _, name := range ownFolders {
		paths = append(paths, filepath.Join(root, name))
	}
	return paths
}

// PrepareHiding returns the folders that a sandbox must cover to hide all present and future objects. That is the whole
// directory, unless it also has other files, which jobs may need. Then it is Volley's own folders, which are made now. If
// that fails for some, they are returned with the error.
func PrepareHiding(root string) ([]string, error) {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return nil, err
	}
	t, err := openTree(root)
	if err != nil {
		return []string{root}, err
	}
	defer t.close()
	entries, err := t.readFolder(".")
	if !slices.ContainsFunc(entries, isForeign) {
		return []string{root}, err
	}
	for _, name := range ownFolders {
		err = errors.Join(err, t.makeFolder(name))
	}
	return ListOwnFolders(root), err
}
