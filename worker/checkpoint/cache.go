// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	lru "container/list"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Cache keeps restored blocks on local disk, for other tasks that start from the same files. It is safe
// for concurrent use within one process.
//
// Its files may be lost or damaged at any time, so nothing is synced: each read verifies the block's
// SHA-256, and a bad block is downloaded again.
type Cache struct {
	dir string
	max int64

	mu   sync.Mutex
	size int64
	// byLastUse has the blocks, the most recently used first.
	byLastUse *lru.List
	byName    map[string]*lru.Element
	// fetching has the blocks that a restore is downloading.
	fetching map[string]*pendingFetch
	// serveSlots has one token for each block that may be sent to a peer at a time. serveRequests counts
	// the calls of ServeBlock, running and waiting.
	serveSlots    chan struct{}
	serveRequests atomic.Int64
	// announced are the checkpoints that are advertised to peers, newest first.
	announced []*announcement
	// expected counts, for each block, the running restores that need it.
	expected map[sum]int
}

// pendingFetch is a block that is being downloaded.
type pendingFetch struct {
	done chan struct{} // closed when the download has succeeded or failed
	// fromStore is set once the download has fallen back to the store. Peers may wait only for such a
	// download: two machines that fetch from each other would deadlock.
	fromStore bool
}

type cachedBlock struct {
	name string
	size int64
	// job is the id of the last job that was restored with it; empty: of an earlier process.
	job string
}

// OpenCache opens the cache in dir, which it creates if needed and owns with all its files. The cache
// never keeps more than maxBytes.
func OpenCache(dir string, maxBytes int64) (*Cache, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var infos []fs.FileInfo
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return nil, err
		}
		if !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s: not a regular file; the block cache needs a directory of its own", filepath.Join(dir, e.Name()))
		}
		infos = append(infos, info)
	}
	slices.SortFunc(infos, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	c := &Cache{dir: dir, max: maxBytes, byLastUse: lru.New(), byName: map[string]*lru.Element{}, fetching: map[string]*pendingFetch{}, expected: map[sum]int{}, serveSlots: make(chan struct{}, maxServing)}
	for range maxServing {
		c.serveSlots <- struct{}{}
	}
	for _, info := range infos {
		if atomicfile.IsTemporary(info.Name()) { // left by a crash
			_ = os.Remove(c.path(info.Name()))
			continue
		}
		if cachedNameRE.MatchString(info.Name()) {
			c.add(info.Name(), info.Size())
		}
	}
	return c, nil
}

// cachedNameRE matches what block.name returns.
var cachedNameRE = lazyregexp.New(`^[0-9a-f]{64}$`)

// RemoveCache removes the blocks of a cache that is not open, and then its directory if that is empty. The same directory
// has the blocks of a store, in folders, if a worker's --store is its --data.
func RemoveCache(dir string) {
	entries, _ := os.ReadDir(dir) // what stays only costs space
	for _, e := range entries {
		if cachedNameRE.MatchString(e.Name()) || atomicfile.IsTemporary(e.Name()) {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	_ = syscall.Rmdir(dir) // os.Remove would take a link
}

func (c *Cache) path(name string) string { return filepath.Join(c.dir, name) }

// add registers a file of the cache, and evicts the least recently used ones beyond the size limit.
func (c *Cache) add(name string, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] != nil {
		return
	}
	c.byName[name] = c.byLastUse.PushFront(cachedBlock{name: name, size: size})
	c.size += size
	for c.size > c.max {
		c.removeLocked(c.byLastUse.Back())
	}
}

// removeLocked deletes a block. mu is held.
func (c *Cache) removeLocked(e *lru.Element) {
	k := c.byLastUse.Remove(e).(cachedBlock)
	delete(c.byName, k.name)
	c.size -= k.size
	_ = os.Remove(c.path(k.name)) // on failure the next OpenCache finds it
}

// noteJob records which job has used the blocks of the files last. c may be nil.
func (c *Cache) noteJob(job string, files []*file) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range files {
		for _, b := range f.blocks {
			if e := c.byName[b.name()]; e != nil {
				cached := e.Value.(cachedBlock)
				cached.job = job
				e.Value = cached
			}
		}
	}
}

// EvictIf deletes the blocks that shouldGo chooses, the least recently used first. It gets the id of the job that has
// used the block last, which is empty if that is not known.
func (c *Cache) EvictIf(shouldGo func(job string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.byLastUse.Back(); e != nil; {
		newer := e.Prev()
		if shouldGo(e.Value.(cachedBlock).job) {
			c.removeLocked(e)
		}
		e = newer
	}
}

func (c *Cache) has(want block) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byName[want.name()] != nil
}

// read copies a block from the cache, and says whether it was there and intact.
func (c *Cache) read(want block, to io.WriterAt) bool {
	name := want.name()
	c.mu.Lock()
	e := c.byName[name]
	if e != nil {
		c.byLastUse.MoveToFront(e)
	}
	c.mu.Unlock()
	if e == nil {
		return false
	}
	f, err := os.Open(c.path(name))
	if err == nil {
		err = errors.Join(want.copyAndVerify(to, f, writeChunkBytes), f.Close())
	}
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.byName[name] == e {
			c.removeLocked(e)
		}
		return false
	}
	now := time.Now()
	_ = os.Chtimes(c.path(name), now, now) // keeps the LRU order across restarts
	return true
}

// beginFetch claims the download of a block. If mine is true, the caller downloads it and calls endFetch.
// Otherwise it waits for the returned fetch.
func (c *Cache) beginFetch(want block) (a *pendingFetch, mine bool) {
	name := want.name()
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.fetching[name]; other != nil {
		return other, false
	}
	a = &pendingFetch{done: make(chan struct{})}
	if c.byName[name] != nil { // it has arrived since the caller checked
		close(a.done)
		return a, false
	}
	c.fetching[name] = a
	return a, true
}

func (c *Cache) endFetch(want block, a *pendingFetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.fetching, want.name())
	close(a.done)
}

// markFromStore records that the fetch has fallen back to the store.
func (c *Cache) markFromStore(a *pendingFetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.fromStore = true
}

// fetchAndCache calls fetch with a writer that copies the block to its destination and into the cache.
// Errors of the cache are ignored.
func (c *Cache) fetchAndCache(want block, to io.WriterAt, fetch func(io.WriterAt) error) error {
	f, err := atomicfile.Create(c.path(want.name()), 0o600)
	if err != nil {
		return fetch(to)
	}
	defer f.Discard()
	both := &teeWriterAt{to: to, also: f}
	err = fetch(both)
	if err != nil || both.failed != nil || f.CommitNoSync() != nil {
		return err
	}
	c.add(want.name(), int64(want.size))
	return nil
}

// teeWriterAt writes to two places, and ignores failures of the second.
type teeWriterAt struct {
	to, also io.WriterAt
	failed   error
}

func (t *teeWriterAt) WriteAt(p []byte, at int64) (int, error) {
	if t.failed == nil {
		_, t.failed = t.also.WriteAt(p, at)
	}
	return t.to.WriteAt(p, at)
}

const (
	// maxServing is how many blocks are sent to peers at a time, and maxServeQueue how many more requests
	// may wait.
	maxServing    = 16
	maxServeQueue = 256
	// arrivalTimeout is how long a peer's request waits for a block that is being downloaded, and
	// serveQueueTimeout how long it waits for a slot. Both are short, since the peer has other sources.
	arrivalTimeout    = 2 * time.Second
	serveQueueTimeout = time.Second
)

// ServeBlock writes a block for a peer, in pieces of at most 256 KiB. It serves blocks that are cached or
// are being downloaded from the store. It returns ErrNotCachedYet if a running restore will get the
// block, ErrNotCached if none will, and ErrBusy if too many are being served. ErrCorrupt is returned
// after the last piece.
func (c *Cache) ServeBlock(ctx context.Context, name [sha256.Size]byte, to io.Writer) error {
	if c.serveRequests.Add(1) > maxServing+maxServeQueue {
		c.serveRequests.Add(-1)
		return ErrBusy
	}
	defer c.serveRequests.Add(-1)
	want := block{sum: name}
	c.mu.Lock()
	a := c.fetching[want.name()]
	stored := a != nil && a.fromStore
	there, expected := c.byName[want.name()] != nil, c.expected[name] > 0
	c.mu.Unlock()
	switch {
	case there:
	case !stored && expected:
		return ErrNotCachedYet
	case !stored:
		return ErrNotCached
	default:
		if err := receiveWithin(ctx, a.done, arrivalTimeout); err != nil {
			return err
		}
	}
	if err := receiveWithin(ctx, c.serveSlots, serveQueueTimeout); err != nil {
		return err
	}
	defer func() { c.serveSlots <- struct{}{} }()
	c.mu.Lock()
	e := c.byName[want.name()]
	if e != nil {
		c.byLastUse.MoveToFront(e)
		want.size = uint32(e.Value.(cachedBlock).size)
	}
	c.mu.Unlock()
	if e == nil {
		return ErrNotCached
	}
	f, err := os.Open(c.path(want.name()))
	if err != nil {
		return ErrNotCached // evicted just now, or deleted from outside
	}
	out := &sequentialWriter{to: to}
	err = errors.Join(want.copyAndVerify(out, f, hashChunkBytes), f.Close())
	if err != nil && out.failed == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.byName[want.name()] == e {
			c.removeLocked(e)
		}
	}
	return err
}

// receiveWithin receives from a channel, and returns ErrBusy if that takes too long.
func receiveWithin(ctx context.Context, what <-chan struct{}, most time.Duration) error {
	late := time.NewTimer(most)
	defer late.Stop()
	select {
	case <-what:
		return nil
	case <-late.C:
		return ErrBusy
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sequentialWriter makes a Writer a WriterAt for copyAndVerify, which writes in order.
type sequentialWriter struct {
	to     io.Writer
	failed error
}

func (o *sequentialWriter) WriteAt(p []byte, _ int64) (n int, err error) {
	n, err = o.to.Write(p)
	if err != nil {
		o.failed = err
	}
	return n, err
}

// announcement is a checkpoint that is advertised to peers.
type announcement struct {
	anchors  []sum
	restores int // running restores of it
}

// announce advertises a checkpoint at the start of its restore: by the time peers ask, its blocks are
// here or about to be. The caller calls done when the restore has ended.
func (c *Cache) announce(anchors []sum, all map[sum]bool) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.announced, func(d *announcement) bool { return slices.Equal(d.anchors, anchors) })
	d := &announcement{anchors: anchors}
	if i >= 0 {
		d = c.announced[i]
		c.announced = slices.Delete(c.announced, i, i+1)
	}
	d.restores++
	c.announced = slices.Insert(c.announced, 0, d)
	c.announced = c.announced[:min(len(c.announced), MaxMarks/markSize/anchorCount)]
	for s := range all {
		c.expected[s]++
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		d.restores--
		for s := range all {
			if c.expected[s]--; c.expected[s] == 0 {
				delete(c.expected, s)
			}
		}
	}
}

// Marks returns what gossip should advertise for this cache: the marks, 4 bytes each, of the checkpoints
// that were restored last. See [Peers.WithMarks].
func (c *Cache) Marks() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.announced = slices.DeleteFunc(c.announced, func(d *announcement) bool {
		return d.restores == 0 && !slices.ContainsFunc(d.anchors, func(s sum) bool { return c.byName[block{sum: s}.name()] != nil })
	})
	var all []byte
	for _, d := range c.announced {
		for _, s := range d.anchors {
			all = append(all, markOf(s)...)
		}
	}
	return string(all)
}
