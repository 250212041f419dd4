// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// List implements Store.
func (d *Dir) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		if err := CheckPrefix(prefix); err != nil {
			yield(Object{}, err)
			return
		}
		if _, err := os.Stat(d.root); err != nil {
			yield(Object{}, d.fail("list", prefix, err))
			return
		}
		folder, _ := path.Split(prefix)
		d.walk(ctx, folder, prefix, yield)
	}
}

// walk lists one folder, "" or with a slash at its end, and those below it. It returns
// false when the caller wants no more.
func (d *Dir) walk(ctx context.Context, folder, prefix string, yield func(Object, error) bool) bool {
	entries, err := os.ReadDir(d.path(folder))
	if err == nil {
		err = ctx.Err()
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return true // removed meanwhile, or never there
	}
	if err != nil {
		yield(Object{}, d.fail("list", folder, err))
		return false
	}
	names := make([]string, 0, len(entries))
	byName := make(map[string]fs.DirEntry, len(entries))
	for _, e := range entries {
		name := folder + e.Name()
		if CheckKey(name) != nil {
			continue
		}
		if e.IsDir() {
			name += "/" // sorts as it does in keys: a-b comes before a/b
		}
		names = append(names, name)
		byName[name] = e
	}
	slices.Sort(names)
	for _, name := range names {
		e := byName[name]
		switch {
		case e.IsDir():
			if strings.HasPrefix(name, prefix) || strings.HasPrefix(prefix, name) {
				if !d.walk(ctx, name, prefix, yield) {
					return false
				}
			}
		case e.Type().IsRegular() && strings.HasPrefix(name, prefix):
			info, err := e.Info()
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				yield(Object{}, d.fail("list", name, err))
				return false
			}
			if !yield(Object{Key: name, Size: info.Size(), Changed: info.ModTime()}, nil) {
				return false
			}
		}
	}
	return true
}

// Delete implements Store. It is not synced: an object that reappears after a power cut is
// unreferenced, and is deleted again.
func (d *Dir) Delete(ctx context.Context, keys ...string) error {
	for _, key := range keys {
		if err := CheckKey(key); err != nil {
			return err
		}
	}
	for _, key := range keys {
		if err := d.remove(ctx, key); err != nil {
			return d.fail("delete", key, err)
		}
	}
	return nil
}

func (d *Dir) remove(ctx context.Context, key string) error {
	file := d.path(key)
	if _, err := os.Lstat(file); err != nil {
		if _, err := os.Stat(d.root); err != nil {
			return err
		}
		if errors.Is(notFound(err), ErrNotFound) {
			return nil
		}
		return err
	}
	// The lock keeps this from falling between another writer's check and its rename.
	unlock, err := d.lock(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	// Not os.Remove, which takes an empty folder for a file.
	if err := syscall.Unlink(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		if info, statErr := os.Lstat(file); statErr == nil && info.IsDir() {
			return nil
		}
		return err
	}
	// Remove the parent folders that became empty.
	for folder := filepath.Dir(file); folder != d.root; folder = filepath.Dir(folder) {
		if os.Remove(folder) != nil {
			break
		}
	}
	return nil
}
