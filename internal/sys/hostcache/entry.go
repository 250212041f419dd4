// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

var (
	errNotBuilt = errors.New("the entry is not built")
	errDamaged  = errors.New("the entry is not as it was built")
)

// Entry is a complete entry that this process holds.
type Entry struct {
	// Path is absolute. It need not be Cache.Path of the key.
	Path string

	cache     *Cache
	kind, key string
	released  sync.Once
}

// Release lets the entry be evicted. Further calls, and calls on nil, do nothing.
func (e *Entry) Release() {
	if e != nil {
		e.released.Do(func() {
			touch(e.markerPath())
			e.cache.Release(e.kind, e.key)
		})
	}
}

// Discard releases the entry, and evicts it unless somebody else holds it.
func (e *Entry) Discard(ctx context.Context) {
	e.Release()
	e.cache.evictor.evict(ctx, []string{e.kind + "/" + e.key})
}

func (e *Entry) markerPath() string { return markerPath(e.cache.dir, e.kind+"/"+e.key) }

func (e *Entry) checkOrBuild(ctx context.Context, r request) error {
	if err := e.check(ctx, r.isData); !errors.Is(err, errNotBuilt) {
		return err
	}
	dir := filepath.Dir(e.markerPath())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lock, err := awaitLock(ctx, filepath.Join(dir, "lock"))
	if err != nil {
		return err
	}
	defer lock.Release() //nolint:errcheck // nothing was written to it
	if err := e.check(ctx, r.isData); !errors.Is(err, errNotBuilt) {
		return err
	}
	built, err := e.build(ctx, r)
	if lost := lock.Check(); lost != nil {
		return lost // the path is another builder's now
	}
	if err == nil {
		e.cache.builds.Add(1)
		err = built.write(e.markerPath())
	}
	if err != nil {
		_ = removeTree(e.Path) // the next builder tries again
	}
	return err
}

// build replaces what a killed builder may have left.
func (e *Entry) build(ctx context.Context, r request) (marker, error) {
	if err := errors.Join(os.RemoveAll(e.markerPath()), removeTree(e.Path)); err != nil {
		return marker{}, err
	}
	if err := e.cache.MakeRoom(ctx, r.size); err != nil {
		return marker{}, err
	}
	if err := r.build(e.Path); err != nil {
		return marker{}, err
	}
	return describeTree(ctx, e.Path)
}

// check returns errNotBuilt or errDamaged, or notes a use.
func (e *Entry) check(ctx context.Context, isData bool) error {
	// Before the marker is read: a builder removes that first, and makes the path afterwards.
	if _, err := os.Lstat(e.Path); errors.Is(err, fs.ErrNotExist) {
		return errNotBuilt
	}
	was, usedAt, err := readMarker(e.markerPath())
	if err != nil {
		return err
	}
	if isData || IsBeforeBoot(usedAt) {
		is, err := describeTree(ctx, e.Path)
		if err != nil {
			return err
		}
		if is.Files < was.Files || is.Bytes < was.Bytes || isData && is != was {
			return errDamaged
		}
	}
	touch(e.markerPath())
	return nil
}
