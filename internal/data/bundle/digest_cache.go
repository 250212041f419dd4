// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const (
	cacheEntryBytes = 2 * sha256.Size
	// maxOtherEntries is how many entries are kept for other bundles of the same folder, and for earlier versions.
	maxOtherEntries = 50_000
)

// digestCache remembers the digests of a folder's chunks by the names, sizes and times of their files. Its file has
// a checksum, and then pairs of key and digest. Errors are ignored: they only cost a read.
type digestCache struct {
	index *Index
	path  string // empty: nothing is remembered
	// unused has the entries of the file that get has not returned.
	unused map[string][]byte

	mu   sync.Mutex // for put
	used []byte
}

func openDigestCache(dir string, x *Index) *digestCache {
	c := &digestCache{index: x, unused: map[string][]byte{}}
	if dir == "" {
		return c
	}
	c.path = filepath.Join(dir, fmt.Sprintf("%.16x", digestOf([]byte(x.Root))))
	content, _ := os.ReadFile(c.path)
	if len(content)%cacheEntryBytes == sha256.Size && bytes.HasPrefix(content, digestOf(content[sha256.Size:])) {
		for entry := range slices.Chunk(content[sha256.Size:], cacheEntryBytes) {
			c.unused[string(entry[:sha256.Size])] = entry
		}
	}
	return c
}

func (c *digestCache) keyOf(chunkNumber int) []byte {
	sum := sha256.New()
	for s := range c.index.spansOf(chunkNumber) {
		fmt.Fprintf(sum, "%s\x00%d %d %d %d %d\x00", s.Path, s.Size, s.ModifiedNs, s.ChangedNs, s.offset, s.end)
	}
	return sum.Sum(nil)
}

// get returns the digest of a chunk, or nil.
func (c *digestCache) get(chunkNumber int) []byte {
	key := string(c.keyOf(chunkNumber))
	entry := c.unused[key]
	if entry == nil {
		return nil
	}
	delete(c.unused, key)
	c.used = append(c.used, entry...)
	return entry[sha256.Size:]
}

func (c *digestCache) forget(chunkNumber int) { delete(c.unused, string(c.keyOf(chunkNumber))) }

// put remembers the digest of a chunk, unless a file was so new that another write could leave its times as they are.
func (c *digestCache) put(chunkNumber int, readAt time.Time) {
	for s := range c.index.spansOf(chunkNumber) {
		tick := 20 * time.Millisecond
		if s.ChangedNs%int64(time.Second) == 0 {
			tick = 2 * time.Second
		}
		if readAt.Sub(time.Unix(0, s.ChangedNs)) < tick {
			return
		}
	}
	entry := append(c.keyOf(chunkNumber), c.index.chunks[chunkNumber].Digest...)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used = append(c.used, entry...)
}

func (c *digestCache) save() {
	entries := c.used
	for _, entry := range c.unused {
		if len(entries) < len(c.used)+maxOtherEntries*cacheEntryBytes {
			entries = append(entries, entry...)
		}
	}
	if c.path != "" {
		_ = writeAndTrim(c.path, append(digestOf(entries), entries...))
	}
}
