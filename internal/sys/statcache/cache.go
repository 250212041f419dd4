// SPDX-License-Identifier: Apache-2.0

package statcache

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// fineTick is above the ticks of Linux (10 ms at most), Windows (16 ms) and exFAT, and coarseTick is that of FAT.
	fineTick   = 50 * time.Millisecond
	coarseTick = 2 * time.Second

	keepDays = 30

	// A project below both of these bounds is read faster than a cache is written.
	minFiles = 16
	minBytes = 1 << 20

	filePrefix = "files-"
)

// Stamp is what stat says of a file. Times are in Unix nanoseconds.
type Stamp struct {
	Size, Modified, Changed int64
	Inode                   uint64
}

// StampOf returns the stamp in a result of stat.
func StampOf(info fs.FileInfo) Stamp {
	inode, changed := inodeAndChangeTime(info)
	return Stamp{Size: info.Size(), Modified: info.ModTime().UnixNano(), Changed: changed, Inode: inode}
}

// IsSettled reports whether any write after that time would give the file another stamp.
func (s Stamp) IsSettled(at time.Time) bool {
	tick := fineTick
	if s.Changed%int64(time.Second) == 0 {
		tick = coarseTick
	}
	return at.Sub(time.Unix(0, s.Changed)) > tick
}

// PartDigestSize is in bytes.
const PartDigestSize = 16

// Facts are what is known of a file's content.
type Facts struct {
	Digest [sha256.Size]byte
	// The caller says what these mean.
	PartDigest  [PartDigestSize]byte
	Flags, Mark uint32
}

type entry struct {
	stamp Stamp
	facts Facts
	// usedDay counts days since 1970.
	usedDay uint32
}

// Cache has the facts about the files of one project, by path.
type Cache struct {
	// file is empty if nothing is stored.
	file    string
	entries map[string]entry
	today   uint32
	// isNew: there was no file. isChanged: the file lacks something.
	isNew, isChanged bool
}

// Open reads the cache of a project from dir. With an empty dir, facts last as long as the Cache.
func Open(dir, project string) *Cache {
	c := &Cache{today: dayOf(time.Now()), entries: map[string]entry{}}
	if dir == "" {
		return c
	}
	name := sha256.Sum256([]byte(project))
	c.file = filepath.Join(dir, filePrefix+hex.EncodeToString(name[:8]))
	stored, err := os.ReadFile(c.file)
	c.isNew = err != nil
	c.entries = decode(stored)
	return c
}

func dayOf(t time.Time) uint32 { return uint32(t.Unix() / (24 * 60 * 60)) }

// Get returns the facts about a file, unless it is unknown or had another stamp.
func (c *Cache) Get(path string, stamp Stamp) (Facts, bool) {
	e, ok := c.entries[path]
	if !ok || e.stamp != stamp {
		return Facts{}, false
	}
	if e.usedDay != c.today {
		e.usedDay = c.today
		c.entries[path] = e
		c.isChanged = true
	}
	return e.facts, true
}

// Put remembers facts, unless the file was too young. Both stamp and readAt must be from before the reading began.
func (c *Cache) Put(path string, stamp Stamp, readAt time.Time, facts Facts) {
	if stamp.IsSettled(readAt) {
		c.entries[path] = entry{stamp: stamp, facts: facts, usedDay: c.today}
		c.isChanged = true
	}
}

// Clear forgets all facts, also for later commands.
func (c *Cache) Clear() {
	clear(c.entries)
	if c.file != "" {
		_ = os.Remove(c.file) // Save may find too little to replace it
	}
}

// Save stores the cache if it has changed. An error only makes the next command read the files again.
func (c *Cache) Save() {
	if c.file == "" || !c.isChanged {
		return
	}
	var bytes int64
	for path, e := range c.entries {
		if e.usedDay+keepDays < c.today {
			delete(c.entries, path)
		}
		bytes += e.stamp.Size
	}
	if len(c.entries) < minFiles && bytes < minBytes {
		return
	}
	dir := filepath.Dir(c.file)
	if os.MkdirAll(dir, 0o700) != nil {
		return
	}
	if c.isNew {
		removeUnused(dir, c.today)
	}
	_ = atomicfile.WriteNoSync(c.file, encode(c.entries), 0o600)
	c.isNew = false
	c.isChanged = false
}

// fileNameRE matches the names that Open gives.
var fileNameRE = lazyregexp.New(`^` + filePrefix + `[0-9a-f]{16}$`)

// removeUnused removes the caches of other projects that were not used for keepDays. One that is used is saved daily.
func removeUnused(dir string, today uint32) {
	files, _ := os.ReadDir(dir)
	for _, file := range files {
		if !fileNameRE.MatchString(file.Name()) {
			continue
		}
		if info, err := file.Info(); err == nil && dayOf(info.ModTime())+keepDays < today {
			_ = os.Remove(filepath.Join(dir, file.Name()))
		}
	}
}
