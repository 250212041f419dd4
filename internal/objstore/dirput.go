// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/atomicfile"
)

var errBoth = errors.New("one key is the folder of another, as a is of a/b, and a directory cannot hold both")

// Put implements Store. The object is written to a temporary file, synced, and moved into place
// atomically.
func (d *Dir) Put(ctx context.Context, key string, body io.ReadSeeker, cond Condition) (Object, error) {
	if err := errors.Join(CheckKey(key), cond.Check()); err != nil {
		return Object{}, err
	}
	temp := filepath.Join(d.root, tempFolder, rand.Text())
	defer os.Remove(temp)
	obj, err := d.stage(ctx, temp, body)
	if err != nil {
		return Object{}, d.fail("put", key, err)
	}
	obj.Key = key
	path := d.path(key)
	// A Delete removes folders that it has emptied, perhaps this one between two steps.
	for range 100 {
		if err = d.makeFolder(filepath.Dir(path)); err == nil {
			err = d.place(ctx, temp, key, cond)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	switch {
	case err == nil:
		err = syncFolder(filepath.Dir(path))
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, fs.ErrExist):
		err = errBoth
	}
	if err != nil {
		return Object{}, d.fail("put", key, err)
	}
	return obj, nil
}

// stage writes a temporary file, and makes it durable.
func (d *Dir) stage(ctx context.Context, temp string, body io.ReadSeeker) (obj Object, err error) {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return Object{}, err
	}
	if err := mkdir(filepath.Dir(temp)); err != nil {
		return Object{}, err
	}
	// Permissions follow the directory and the umask, as for any other file.
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return Object{}, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sum := xxhash.New()
	size, err := io.Copy(io.MultiWriter(f, sum), reader{ctx, body})
	if err != nil {
		return Object{}, err
	}
	return Object{Size: size, Tag: tag(sum, size)}, f.Sync()
}

// place moves a staged file to its key, if the condition holds.
func (d *Dir) place(ctx context.Context, temp, key string, cond Condition) error {
	path := d.path(key)
	if cond.Absent {
		// link fails atomically if the target exists, also over NFS, so write-once objects never wait
		// for a lock.
		err := d.link(temp, path)
		if errors.Is(err, fs.ErrExist) {
			return occupied(temp, path)
		}
		if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EPERM) {
			return err
		}
	}
	unlock, err := d.lock(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	switch {
	case cond.Absent: // the file system has no hard links
		if _, err := os.Lstat(path); err == nil {
			return occupied(temp, path)
		}
	case cond.Tag != "":
		if err := holds(ctx, path, cond.Tag); err != nil {
			return err
		}
	}
	return os.Rename(temp, path)
}

// occupied returns the result of a create-only Put whose path exists.
func occupied(temp, path string) error {
	there, err := os.Stat(path)
	if err != nil {
		return ErrCondition // it existed a moment ago
	}
	if there.IsDir() {
		return errBoth
	}
	// The link succeeded, but the NFS reply was lost and the client retried.
	if ours, err := os.Stat(temp); err == nil && os.SameFile(ours, there) {
		return nil
	}
	return ErrCondition
}

// holds returns ErrCondition unless the file has the tag.
func holds(ctx context.Context, path, want string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrCondition
	}
	if err != nil {
		return err
	}
	defer f.Close()
	got, err := readTag(ctx, f)
	if err == nil && got != want {
		err = ErrCondition
	}
	return err
}

// makeFolder durably creates a folder and its parents, but never the root: see OpenDir.
func (d *Dir) makeFolder(path string) error {
	if path == d.root {
		return nil
	}
	err := os.Mkdir(path, 0o777)
	if errors.Is(err, fs.ErrNotExist) {
		if err := d.makeFolder(filepath.Dir(path)); err != nil {
			return err
		}
		err = os.Mkdir(path, 0o777)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return syncFolder(filepath.Dir(path))
}

// mkdir creates a folder unless it exists.
func mkdir(path string) error {
	if err := os.Mkdir(path, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// syncFolder syncs the entries of a folder.
func syncFolder(path string) error {
	err := atomicfile.SyncPath(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // whoever deleted the object has removed the folder
	}
	return err
}
