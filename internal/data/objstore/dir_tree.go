// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path"
	"syscall"

	"github.com/volley-batch/volley/internal/sys/filerights"
)

// tree is the directory of a store, opened for one operation: a descriptor that lasts would prevent an unmount.
//
// It makes each entry under a temporary name, gives it the permissions of the root, and only then its real name. So
// neither a race nor a kill leaves an entry that locks out the server of another user.
type tree struct {
	files
	rights *filerights.Rights // those of files, for calls on what is open
	root   permissions
	inode  uint64 // of the root
}

func openTree(root string) (*tree, error) {
	info, err := os.Stat(root)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, errNotDirectory
	}
	t := &tree{root: permissionsOf(info), inode: inodeOf(info)}
	t.files, t.rights, err = openFiles(root, t.root)
	return t, err
}

func (t *tree) close() { _ = t.Close() } // a directory holds no data

func (t *tree) openFolder(name string) (*os.File, error) {
	return t.OpenFile(path.Clean(name), os.O_RDONLY|syscall.O_DIRECTORY, 0)
}

// readFolder returns the entries in no order.
func (t *tree) readFolder(name string) ([]fs.DirEntry, error) {
	f, err := t.openFolder(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return filerights.Get(t.rights, func() ([]fs.DirEntry, error) { return f.ReadDir(-1) })
}

// syncFolder syncs the entries of a folder.
func (t *tree) syncFolder(name string) error {
	f, err := t.openFolder(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // whoever deleted the object has removed the folder
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// retryInFolder calls f, and whenever that misses the folder, makes it and calls f again. An empty folder may vanish
// between any two steps: Delete removes it, and another writer's makeFolder replaces it.
func (t *tree) retryInFolder(folder string, f func() error) error {
	err := f()
	for range 100 {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ESTALE) {
			break
		}
		if err := t.makeFolder(folder); err != nil {
			return err
		}
		err = f()
	}
	return err
}

// makeFolder durably creates a folder and its parents, but never the root: see OpenDir.
func (t *tree) makeFolder(name string) error {
	if _, err := t.Lstat(name); name == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	staged := newTempName()
	if name == tempFolder {
		staged = tempFolder + "-" + rand.Text()
	}
	if err := t.retryInFolder(path.Dir(staged), func() error { return t.createFolder(staged) }); err != nil {
		return err
	}
	err := t.retryInFolder(path.Dir(name), func() error { return t.Rename(staged, name) })
	if err != nil {
		_ = t.Remove(staged) // or removeStaleTemps will
	}
	if err != nil && !errors.Is(err, fs.ErrExist) { // a mounted bucket may rename no folders
		err = t.retryInFolder(path.Dir(name), func() error { return t.createFolder(name) })
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return t.syncFolder(path.Dir(name))
}

func newTempName() string { return path.Join(tempFolder, rand.Text()) }

func (t *tree) createFolder(name string) (err error) {
	want := t.root.forFolder()
	mkdir := func() error { return t.Mkdir(name, want.mode.Perm()) }
	if want.mode&fs.ModeSetgid != 0 && os.Getuid() != 0 {
		err = callWithoutUmask(mkdir) // a chmod would cost the inherited bit, unless this process may set it
	} else {
		err = mkdir()
	}
	if err != nil {
		return err
	}
	f, err := t.openFolder(name)
	if err != nil {
		return err
	}
	t.rights.Try(func() { want.applyTo(f) })
	return f.Close()
}

// createFile makes a new file, and its folder if need be.
func (t *tree) createFile(name string, want permissions) (f *os.File, err error) {
	err = t.retryInFolder(path.Dir(name), func() (err error) {
		f, err = t.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, want.mode)
		return err
	})
	if err == nil {
		t.rights.Try(func() { want.applyTo(f) })
	}
	return f, err
}

// openLock opens a lock file for writing, as NFS wants it, and makes it if need be.
func (t *tree) openLock(name string) (*os.File, error) {
	f, err := t.OpenFile(name, os.O_RDWR, 0)
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	staged := newTempName()
	defer t.Remove(staged) //nolint:errcheck // or removeStaleTemps will
	if err = t.createLock(staged); err == nil {
		err = t.retryInFolder(lockFolder, func() error { return t.Link(staged, name) })
	}
	if lacksHardLinks(err) { // a rename could replace a lock that is held
		err = t.createLock(name)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return t.OpenFile(name, os.O_RDWR, 0)
}

func (t *tree) createLock(name string) error {
	f, err := t.createFile(name, t.root.forLock())
	if err != nil {
		return err
	}
	return f.Close()
}

func lacksHardLinks(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM)
}
