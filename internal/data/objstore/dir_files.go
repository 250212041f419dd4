// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/filerights"
)

// files reaches the entries of a directory by their relative names. [os.Root] is one.
type files interface {
	OpenFile(name string, flag int, mode fs.FileMode) (*os.File, error)
	Lstat(name string) (fs.FileInfo, error)
	Mkdir(name string, mode fs.FileMode) error
	Link(from, to string) error
	Rename(from, to string) error
	Remove(name string) error
	Close() error
}

// openFiles chooses how this process uses a store. The rights are nil unless it acts as another user.
func openFiles(root string, of permissions) (files, *filerights.Rights, error) {
	if os.Geteuid() != 0 || !of.letsOthersWrite(0) {
		return filesByPath{root: root}, nil, nil
	}
	// A file server that distrusts root still believes the owner's id.
	isSquashed := errors.Is(unix.Access(root, unix.R_OK|unix.W_OK|unix.X_OK), unix.EACCES)
	linkOwners := listOwnersOfLinks(root)
	if !isSquashed && slices.Equal(linkOwners, []int{0}) { // the administrator has moved a folder to another disk
		return filesByPath{root: root}, nil, nil
	}
	if (isSquashed || len(linkOwners) > 0) && of.uid != 0 {
		owner := &filerights.Rights{UID: uint32(of.uid), GID: uint32(of.gid)}
		return filesByPath{root, owner}, owner, nil
	}
	confined, err := os.OpenRoot(root) // so that nobody's link leads root out of the store
	return confined, nil, err
}

// listOwnersOfLinks returns, once each, the users who have put a symbolic link in the place of one of ownFolders.
func listOwnersOfLinks(root string) (uids []int) {
	for _, folder := range ListOwnFolders(root) {
		if info, err := os.Lstat(folder); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			uids = append(uids, permissionsOf(info).uid)
		}
	}
	slices.Sort(uids)
	return slices.Compact(uids)
}

// filesByPath follows all symbolic links.
type filesByPath struct {
	root   string
	rights *filerights.Rights
}

func (f filesByPath) path(name string) string { return filepath.Join(f.root, name) }

func (f filesByPath) OpenFile(name string, flag int, mode fs.FileMode) (*os.File, error) {
	return filerights.Get(f.rights, func() (*os.File, error) { return os.OpenFile(f.path(name), flag, mode) })
}

func (f filesByPath) Lstat(name string) (fs.FileInfo, error) {
	return filerights.Get(f.rights, func() (fs.FileInfo, error) { return os.Lstat(f.path(name)) })
}

func (f filesByPath) Mkdir(name string, mode fs.FileMode) error {
	return f.rights.Do(func() error { return os.Mkdir(f.path(name), mode) })
}

func (f filesByPath) Link(from, to string) error {
	return f.rights.Do(func() error { return os.Link(f.path(from), f.path(to)) })
}

func (f filesByPath) Rename(from, to string) error {
	return f.rights.Do(func() error { return os.Rename(f.path(from), f.path(to)) })
}

func (f filesByPath) Remove(name string) error {
	return f.rights.Do(func() error { return os.Remove(f.path(name)) })
}

func (filesByPath) Close() error { return nil }
