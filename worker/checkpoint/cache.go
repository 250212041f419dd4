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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/atomicfile"
)

// Cache keeps blocks on this machine that were restored here, for other tasks that begin
// with the same files. It may be used from several goroutines, and by one process.
//
// What it has may be lost or damaged at any time: a block is compared with its name whenever
// it is read, and got from the store if it is not the one. So nothing is made durable.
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
	// giveSlots has a token for each block that may be sent to another machine now. giveRequests counts
	// the calls of ServeBlock, running and waiting.
	giveSlots    chan struct{}
	giveRequests atomic.Int64
	// announced are the checkpoints that other machines are told about, the newest first.
	announced []*announcement
	// expected counts, for each block, the running restores that need it.
	expected map[sum]int
}

// pendingFetch is a block that is being downloaded.
type pendingFetch struct {
	done chan struct{} // closed when it is here, or will not be
	// Only such a fetch may be waited for by other machines: two that fetch from each other would
	// deadlock.
	fromStore bool
}

type cachedBlock struct {
	name string
	size int64
}

// OpenCache takes over a directory, which it makes if there is none, and everything in it.
// Blocks with more than max bytes together never stay there.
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
			return nil, fmt.Errorf("%s: want a directory with nothing but blocks of checkpoints", filepath.Join(dir, e.Name()))
		}
		infos = append(infos, info)
	}
	slices.SortFunc(infos, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	c := &Cache{dir: dir, max: maxBytes, byLastUse: lru.New(), byName: map[string]*lru.Element{}, fetching: map[string]*pendingFetch{}, expected: map[sum]int{}, giveSlots: make(chan struct{}, maxGiving)}
	for range maxGiving {
		c.giveSlots <- struct{}{}
	}
	for _, info := range infos {
		if strings.HasPrefix(info.Name(), atomicfile.Prefix) { // left by a crash
			_ = os.Remove(c.path(info.Name()))
			continue
		}
		c.add(info.Name(), info.Size())
	}
	return c, nil
}

func (c *Cache) path(name string) string { return filepath.Join(c.dir, name) }

// add registers a file of the cache, and evicts the least recently used ones beyond the size limit.
func (c *Cache) add(name string, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] != nil {
		return
	}
	c.byName[name] = c.byLastUse.PushFront(cachedBlock{name, size})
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
	_ = os.Remove(c.path(k.name)) // else it is found at the next start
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
	_ = os.Chtimes(c.path(name), now, now) // its place after the next start
	return true
}

// beginFetch makes the caller the one who downloads a block (mine), and calls endFetch then. Otherwise
// it returns the fetch to wait for.
func (c *Cache) beginFetch(want block) (a *pendingFetch, mine bool) {
	name := want.name()
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.fetching[name]; other != nil {
		return other, false
	}
	a = &pendingFetch{done: make(chan struct{})}
	if c.byName[name] != nil { // it has come since the caller has looked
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

// markFromStore notes that the fetch has turned to the store.
func (c *Cache) markFromStore(a *pendingFetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.fromStore = true
}

// fetchAndCache has fetch write a block to its destination and into the cache. A failure of the cache
// is no error.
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

// teeWriterAt writes to two places, and goes on when the second fails.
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
	// maxGiving is how many blocks are sent to others at a time, and maxGiveQueue how many requests may
	// wait.
	maxGiving    = 16
	maxGiveQueue = 256
	// arrivalTimeout is how long a request waits for a block that is being downloaded, and
	// giveQueueTimeout how long for its turn: the block can be had elsewhere.
	arrivalTimeout   = 2 * time.Second
	giveQueueTimeout = time.Second
)

// ServeBlock writes a block for another machine, in pieces of 256 KiB at most. It is one that is
// here, or that is just coming from the store; else ErrNotCached, or ErrNotCachedYet. ErrBusy: others get
// as many as they may. ErrCorrupt comes after the last piece.
func (c *Cache) ServeBlock(ctx context.Context, name [sha256.Size]byte, to io.Writer) error {
	if c.giveRequests.Add(1) > maxGiving+maxGiveQueue {
		c.giveRequests.Add(-1)
		return ErrBusy
	}
	defer c.giveRequests.Add(-1)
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
	if err := receiveWithin(ctx, c.giveSlots, giveQueueTimeout); err != nil {
		return err
	}
	defer func() { c.giveSlots <- struct{}{} }()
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
		return ErrNotCached // it was removed this moment, or by somebody else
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

// announcement is a checkpoint that other machines are told about.
type announcement struct {
	anchors  []sum
	restores int // restores that get it
}

// announce tells others of a checkpoint whose restore begins: by the time they ask, its blocks are
// here or about to be. done is called when the restore has ended.
func (c *Cache) announce(least []sum, all map[sum]bool) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.announced, func(d *announcement) bool { return slices.Equal(d.anchors, least) })
	d := &announcement{anchors: least}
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

// Marks are what others should hear, see [Peers.WithMarks]: 4 bytes for each mark, of the
// checkpoints that were restored last.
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
