// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/dirsize"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// MaxAge is how long an entry stays without being used.
	MaxAge = 30 * 24 * time.Hour
	// maxDefaultBytes is for shared disks, a tenth of which is far more than one user's part.
	maxDefaultBytes = 100 << 30
	// recentUse is how long the default bound spares an entry. Else data above the bound would travel for each run.
	recentUse = 24 * time.Hour
)

// digestKeyRE matches the keys that are a digest, alone or with a mode, a try, or the ending of an unfinished entry.
var digestKeyRE = lazyregexp.New(`^([0-9a-f]{32}){1,2}(-\d+|\.part|\.[A-Z2-7]{26})?$`)

// evictor removes entries that no process holds. What it fails to remove, a later call tries again.
type evictor struct {
	dir       string
	freeBytes func(dir string) int64
}

type listedEntry struct {
	kind, name string // name is KIND/KEY
	bytes      int64
	usedAt     time.Time
	isHeld     bool
}

// list returns all entries in the order in which they are evicted.
func (v evictor) list(ctx context.Context) []listedEntry {
	var all, ofTasks []listedEntry
	held, _ := readHolds(filepath.Join(v.dir, holdersDir)) // evict reads them again
	kinds, _ := os.ReadDir(v.dir)
	for _, kind := range kinds {
		if kind.Name()[0] == '.' || !kind.IsDir() {
			continue
		}
		keys, _ := os.ReadDir(filepath.Join(v.dir, kind.Name()))
		for _, key := range keys {
			e := listedEntry{kind: kind.Name(), name: kind.Name() + "/" + key.Name()}
			if !v.isEntry(e.name) {
				continue
			}
			e.bytes, e.usedAt = v.measure(ctx, e.name)
			// A hidden file is being written, and gets its key by a rename.
			e.isHeld = held[e.name] || key.Name()[0] == '.' && time.Since(e.usedAt) < deadAfter
			switch {
			case ctx.Err() != nil:
				return nil
			case e.usedAt.IsZero(): // it is gone
			case e.kind == KindTasks:
				ofTasks = append(ofTasks, e)
			default:
				all = append(all, e)
			}
		}
	}
	byUse := func(a, b listedEntry) int { return a.usedAt.Compare(b.usedAt) }
	slices.SortFunc(all, byUse)
	slices.SortFunc(ofTasks, byUse)
	return append(all, ofTasks...)
}

// isEntry tells a KIND/KEY from a user's file. A builder first makes the folder of the marker. What is only held has none.
func (v evictor) isEntry(name string) bool {
	key := filepath.Base(name)
	return digestKeyRE.MatchString(key) || atomicfile.IsTemporary(key) || modeOf(filepath.Dir(markerPath(v.dir, name))) != 0
}

func (v evictor) measure(ctx context.Context, name string) (bytes int64, usedAt time.Time) {
	path := filepath.Join(v.dir, name)
	m, usedAt, err := readMarker(markerPath(v.dir, name))
	if m.Files == 0 { // also a directory that was built empty, and is filled while it is held
		m.Bytes = dirsize.Bytes(ctx, path)
	}
	var stat unix.Stat_t
	if err != nil && unix.Lstat(path, &stat) == nil {
		usedAt = time.Unix(stat.Ctim.Unix())
	}
	return m.Bytes, usedAt
}

func (v evictor) trim(ctx context.Context, maxBytes int64, now time.Time) (isOver bool) {
	isDefault := maxBytes == 0
	if isDefault {
		size, _ := measureDisk(v.dir)
		maxBytes = min(size/10, maxDefaultBytes)
	}
	entries := v.list(ctx)
	var total, ofTasks int64
	for _, e := range entries {
		total += e.bytes
		if e.kind == KindTasks {
			ofTasks += e.bytes
		}
	}
	var names []string
	for _, e := range entries {
		// Data in use is no reason to lose the files of tasks.
		isTooMuch := total > maxBytes && (e.kind != KindTasks || ofTasks > maxBytes)
		if age := now.Sub(e.usedAt); !e.isHeld && (age > MaxAge || isTooMuch && (!isDefault || age > recentUse)) {
			names, total = append(names, e.name), total-e.bytes
			if e.kind == KindTasks {
				ofTasks -= e.bytes
			}
		}
	}
	v.evict(ctx, names)
	return total > maxBytes
}

// chooseForRoom returns the entries to evict so that the disk has so many bytes free, or as many as it can.
func (v evictor) chooseForRoom(ctx context.Context, free int64) (names []string, isEnough bool) {
	missing := free - v.freeBytes(v.dir)
	if missing <= 0 {
		return nil, true
	}
	for _, e := range v.list(ctx) {
		if missing > 0 && !e.isHeld && e.kind != KindTasks {
			names, missing = append(names, e.name), missing-e.bytes
		}
	}
	return names, missing <= 0
}

// evict returns how many of the entries it has removed. It also deletes what a killed process has left in the trash.
func (v evictor) evict(ctx context.Context, names []string) (evicted int) {
	if len(names) > 0 {
		evicted = v.moveToTrash(ctx, names)
	}
	trash, _ := os.ReadDir(filepath.Join(v.dir, trashDir))
	for _, e := range trash {
		_ = removeTree(filepath.Join(v.dir, trashDir, e.Name()))
	}
	return evicted
}

func (v evictor) moveToTrash(ctx context.Context, names []string) (moved int) {
	lock, err := awaitLock(ctx, filepath.Join(v.dir, evictionLock))
	if err != nil {
		return 0
	}
	defer lock.Release() //nolint:errcheck // nothing was written to it
	held, err := readHolds(filepath.Join(v.dir, holdersDir))
	if err != nil {
		return 0
	}
	for _, name := range names {
		if held[name] || lock.Check() != nil {
			continue
		}
		path := filepath.Join(v.dir, name)
		os.RemoveAll(filepath.Dir(markerPath(v.dir, name)))
		// The rename fails for a read-only directory, and may on a full disk.
		if os.Rename(path, filepath.Join(v.dir, trashDir, rand.Text())) == nil || removeTree(path) == nil {
			moved++
		}
	}
	return moved
}

// awaitIdle waits for an eviction that is under way in any process.
func (v evictor) awaitIdle(ctx context.Context) error {
	path := filepath.Join(v.dir, evictionLock)
	look, cancel := context.WithTimeout(ctx, lockRetryEvery) // only awaitLock frees the lock of a dead machine
	defer cancel()
	if _, isHeld, err := dirlock.FindHolder(look, path); err == nil && !isHeld && modeOf(path) != 0 {
		return nil
	}
	lock, err := awaitLock(ctx, path) // a new lock is made now, while the disk has room for it
	if err != nil {
		return err
	}
	return lock.Release()
}
