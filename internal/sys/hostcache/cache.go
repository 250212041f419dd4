// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/dirlock"
)

const (
	// DirVariable names the user's cache folder on a host.
	DirVariable = "VOLLEY_CACHE_DIR"
	// KindTasks is the kind for what tasks have left. That cannot be made again, so it is evicted last, and never for
	// a full disk. Other users cannot enter it.
	KindTasks = "tasks"
	// KindFiles has input files with the keys DIGEST-MODE, and KindData the extracted bundles of large data.
	KindFiles, KindData = "files", "data"

	// Names in the directory of a cache.
	markersDir   = ".markers"
	holdersDir   = ".holders"
	trashDir     = ".trash"
	evictionLock = ".lock"

	lockRetryEvery = 50 * time.Millisecond
)

// Options configure a Cache.
type Options struct {
	// Fallback takes the entries for which there is no room. It may be nil.
	Fallback *Cache
	// OtherUsers lets other users open the entries whose keys they know.
	OtherUsers bool
	// MinFreeBytes is the space that an entry of a known size must leave on the disk.
	MinFreeBytes int64
	// Remedy ends the error for a full disk.
	Remedy string
}

// Cache is one process's access to a directory of entries.
type Cache struct {
	dir     string
	opts    Options
	holder  holder
	evictor evictor
	builds  atomic.Int64
	holding sync.Mutex // held during Hold, so that a second one cannot overtake the first
}

// New returns the cache in an absolute directory, which is made with the first entry.
func New(dir string, o Options) *Cache {
	return &Cache{dir: dir, opts: o, holder: holder{parent: filepath.Join(dir, holdersDir)}, evictor: evictor{dir, freeBytes}}
}

// UserDir returns the directory of the user's cache on this host; empty: the user has no home.
func UserDir(getenv func(string) string) string {
	home := getenv("HOME")
	dir := cmp.Or(getenv(DirVariable), filepath.Join(cmp.Or(getenv("XDG_CACHE_HOME"), ".cache"), "volley"))
	if !filepath.IsAbs(dir) {
		if !filepath.IsAbs(home) {
			return ""
		}
		dir = filepath.Join(home, strings.TrimPrefix(dir, "~/"))
	}
	// All that is in it may be deleted, so it is never the folder that the user has named.
	return filepath.Join(dir, "host-cache")
}

// Open is New, but fails unless the directory is this user's, can be written, has locks, and lets programs run.
func Open(ctx context.Context, dir string, o Options) (*Cache, error) {
	if dir == "" {
		return nil, errors.New("no folder for the cache: set HOME or " + DirVariable)
	}
	c := New(dir, o)
	if err := c.checkUsable(ctx); err != nil {
		return nil, fmt.Errorf("cache %s: %w", dir, err)
	}
	return c, nil
}

func (c *Cache) checkUsable(ctx context.Context) error {
	if err := c.makeDirs(trashDir); err != nil {
		return err
	}
	if err := os.Chmod(c.dir, c.dirMode()|modeOf(c.dir)&0o011); err != nil { // only its owner can
		return err
	}
	lock, err := awaitLock(ctx, filepath.Join(c.dir, evictionLock))
	if err != nil {
		return err
	}
	if probe := filepath.Join(c.dir, evictionLock); os.Chmod(probe, 0o700) != nil || unix.Access(probe, unix.X_OK) != nil {
		err = errors.New("its file system runs no programs")
	}
	return errors.Join(err, lock.Release())
}

func modeOf(path string) fs.FileMode {
	if info, err := os.Stat(path); err == nil {
		return info.Mode()
	}
	return 0
}

func (c *Cache) dirMode() fs.FileMode {
	if c.opts.OtherUsers {
		return 0o711
	}
	return 0o700
}

// makeDirs makes the directories that the entries of a kind need. The user may delete them at any time.
func (c *Cache) makeDirs(kind string) error {
	mode := fs.FileMode(0o711)
	if kind == KindTasks {
		mode = 0o700
	}
	return cmp.Or(os.MkdirAll(c.dir, c.dirMode()), os.MkdirAll(filepath.Join(c.dir, trashDir), 0o700), os.MkdirAll(filepath.Join(c.dir, kind), mode))
}

// Dir returns the directory of the cache.
func (c *Cache) Dir() string { return c.dir }

// Path returns the place of an entry, whether it exists or not.
func (c *Cache) Path(kind, key string) string { return filepath.Join(c.dir, kind, key) }

// Close ends all holds of this process. It leaves the fallback open.
func (c *Cache) Close() { c.holder.close() }

// Hold keeps entries from eviction until as many calls of Release. It is for callers that put something at Path
// themselves, with a rename. The last use of such an entry is the last change of its inode.
func (c *Cache) Hold(ctx context.Context, kind string, keys ...string) error {
	for _, name := range append([]string{kind}, keys...) {
		if name == "" || name[0] == '.' || strings.ContainsAny(name, "/\n") {
			return fmt.Errorf("%q cannot name an entry of the cache", name)
		}
	}
	c.holding.Lock()
	defer c.holding.Unlock()
	if !c.holder.count(kind, keys, +1) {
		return nil
	}
	err := cmp.Or(c.makeDirs(kind), c.holder.flush(), c.evictor.awaitIdle(ctx))
	if err != nil {
		c.Release(kind, keys...)
	}
	return err
}

// Release ends one Hold.
func (c *Cache) Release(kind string, keys ...string) {
	if c.holder.count(kind, keys, -1) {
		_ = c.holder.flush() // else it ends with the next change
	}
}

// Builds returns how many entries this process has built.
func (c *Cache) Builds() int { return int(c.builds.Load()) }

// request is what Acquire and AcquireData ask for.
type request struct {
	kind, key string
	size      int64 // bytes; 0: not known
	isData    bool
	build     func(path string) error
}

// Acquire returns a held entry. If there is none, one process calls build while the others wait. build makes a file or
// directory at path, and what it leaves after an error is removed. If that error wraps ENOSPC or EDQUOT, build may be
// called again: after an eviction, and then for the fallback.
func (c *Cache) Acquire(ctx context.Context, kind, key string, build func(path string) error) (*Entry, error) {
	return c.acquireWithRoom(ctx, request{kind: kind, key: key, build: build})
}

// AcquireData is Acquire for about size bytes that must stay as they were built. It looks at each file, and builds
// the entry again if one was changed, added or removed.
func (c *Cache) AcquireData(ctx context.Context, kind, key string, size int64, build func(path string) error) (*Entry, error) {
	return c.acquireWithRoom(ctx, request{kind, key, size, true, build})
}

func (c *Cache) acquireWithRoom(ctx context.Context, r request) (e *Entry, err error) {
	fallback := c.opts.Fallback
	if fallback != nil && modeOf(fallback.Path(r.kind, r.key)) != 0 {
		return fallback.acquireWithRoom(ctx, r)
	}
	err = c.RetryAfterEviction(ctx, func() (err error) {
		e, err = c.acquireIntact(ctx, r)
		return err
	})
	if !IsNoSpace(err) {
		return e, err
	}
	if fallback != nil {
		if e, err := fallback.acquireWithRoom(ctx, r); !IsNoSpace(err) {
			return e, err
		}
	}
	return nil, c.ExplainNoSpace(err, r.size)
}

// acquireIntact replaces a damaged entry. While somebody still holds that, the new one gets another key.
func (c *Cache) acquireIntact(ctx context.Context, r request) (*Entry, error) {
	for {
		if err := c.Hold(ctx, r.kind, r.key); err != nil {
			return nil, err
		}
		e := &Entry{Path: c.Path(r.kind, r.key), cache: c, kind: r.kind, key: r.key}
		err := e.checkOrBuild(ctx, r)
		if err == nil {
			return e, nil
		}
		c.Release(r.kind, r.key)
		if !errors.Is(err, errDamaged) {
			return nil, err
		}
		if c.evictor.evict(ctx, []string{r.kind + "/" + r.key}) == 0 {
			r.key += "+"
		}
	}
}

// errWouldNotFit is ENOSPC that no eviction can mend.
var errWouldNotFit = fmt.Errorf("%w", syscall.ENOSPC)

// MakeRoom evicts the oldest entries until size more bytes fit. If they cannot, it evicts none and returns ENOSPC.
func (c *Cache) MakeRoom(ctx context.Context, size int64) error {
	wanted := size + c.opts.MinFreeBytes
	if size <= 0 || c.evictor.freeBytes(c.dir) >= wanted {
		return nil
	}
	// First with some more, or each small file would cost a listing.
	for _, free := range []int64{wanted + c.opts.MinFreeBytes/2, wanted} {
		if names, isEnough := c.evictor.chooseForRoom(ctx, free); isEnough {
			c.evictor.evict(ctx, names)
			return nil
		}
	}
	return errWouldNotFit
}

// RetryAfterEviction calls write, and once more if the disk or quota was full and something could be evicted.
func (c *Cache) RetryAfterEviction(ctx context.Context, write func() error) error {
	err := write()
	if IsNoSpace(err) && !errors.Is(err, errWouldNotFit) && c.EvictOldest(ctx, math.MaxInt) > 0 {
		return write()
	}
	return err
}

// EvictOldest evicts at most n entries that nobody holds, none of KindTasks, and returns their number.
func (c *Cache) EvictOldest(ctx context.Context, n int) int {
	var names []string
	for _, e := range c.evictor.list(ctx) {
		if len(names) < n && !e.isHeld && e.kind != KindTasks {
			names = append(names, e.name)
		}
	}
	return c.evictor.evict(ctx, names)
}

// Trim evicts what has not been used for MaxAge, and then the oldest entries while there are more than maxBytes.
// Without maxBytes the bound is a tenth of the disk but at most 100 GiB, and spares what was used within a day.
// It reports whether the cache is still above the bound.
func (c *Cache) Trim(ctx context.Context, maxBytes int64) bool {
	return c.evictor.trim(ctx, maxBytes, time.Now())
}

// YieldSpace evicts the oldest entries while the disk has less than so many bytes free.
func (c *Cache) YieldSpace(ctx context.Context, free int64) {
	if names, _ := c.evictor.chooseForRoom(ctx, free); len(names) > 0 {
		c.evictor.evict(ctx, names)
	}
}

// ExplainNoSpace adds host, place and remedy to an error for which IsNoSpace holds. size is what was to be written,
// in bytes, if that is known.
func (c *Cache) ExplainNoSpace(err error, size int64) error {
	if inner, ok := errors.AsType[*noSpaceError](err); ok {
		size = max(size, inner.size)
	}
	e := &noSpaceError{dir: c.dir, size: size, reserve: c.opts.MinFreeBytes, free: c.evictor.freeBytes(c.dir), remedy: c.opts.Remedy, cause: syscall.ENOSPC}
	if errors.Is(err, syscall.EDQUOT) {
		e.cause = syscall.EDQUOT
	}
	return e
}

// awaitLock waits until it has the lock at path.
func awaitLock(ctx context.Context, path string) (*dirlock.Lock, error) {
	for {
		lock, err := dirlock.Acquire(ctx, path, dirlock.Options{})
		if _, isHeld := errors.AsType[*dirlock.HeldError](err); !isHeld {
			return lock, err
		}
		if err := clock.Sleep(ctx, lockRetryEvery); err != nil {
			return nil, err
		}
	}
}
