// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// Peers are the other machines whose caches may have a block. Its answers are only hints.
type Peers interface {
	// Self returns the ID by which peers know this machine; empty: it serves no blocks.
	Self() string
	// Announce is called when [Cache.Marks] has changed and should be gossiped soon.
	Announce()
	// WithMarks returns the machines that announce one of the marks.
	WithMarks(marks []string) []Peer
}

// Peer is another machine with a cache.
type Peer interface {
	ID() string
	// String names the peer in log messages.
	String() string
	// Block streams what [Cache.ServeBlock] writes on the peer, whose error is returned here or at the
	// end of the stream. The caller verifies the bytes.
	Block(ctx context.Context, name [sha256.Size]byte) (io.ReadCloser, error)
}

// Reasons for which a healthy peer does not serve a block.
var (
	// ErrNotCached means that it does not have the block.
	ErrNotCached = errors.New("the block is not in the cache")
	// ErrNotCachedYet means that a running restore will get the block.
	ErrNotCachedYet = errors.New("the block is not in the cache yet")
	// ErrBusy means that it is at its limit of requests.
	ErrBusy = errors.New("too many block requests")
)

const (
	// defaultStoreLatency is the assumed time for one block until the store was measured.
	defaultStoreLatency = 500 * time.Millisecond
	// findPeersEvery is how often a restore looks for machines with the same files.
	findPeersEvery = 200 * time.Millisecond
	// gossipDelay is how long an announcement takes to reach most machines.
	gossipDelay = 200 * time.Millisecond
)

// peerPool tracks which peers have failed, and the store's latency with which they compete.
type peerPool struct {
	Peers
	log *slog.Logger

	mu        sync.Mutex
	skipUntil map[string]time.Time // by Peer.ID
	// storeAverage is the moving average of the time to download a block from the store.
	storeAverage time.Duration
}

func (p *peerPool) isSkipped(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.skipUntil[id])
}

// skip excludes a machine from being asked for a while, and says whether it was not excluded
// before.
func (p *peerPool) skip(id string, d time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.skipUntil, func(_ string, until time.Time) bool { return !now.Before(until) })
	was, ok := p.skipUntil[id]
	if until := now.Add(d); until.After(was) {
		p.skipUntil[id] = until
	}
	return !ok
}

func (p *peerPool) noteStoreLatency(took time.Duration) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.storeAverage == 0 {
		p.storeAverage = took
	}
	p.storeAverage += (took - p.storeAverage) / 8
}

// storeLatency is how long the store takes for a block, on average.
func (p *peerPool) storeLatency() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.storeAverage, defaultStoreLatency)
}

// rendezvousWeight orders the machines for a block (rendezvous hashing): all compute the same order,
// and each block has another one.
func rendezvousWeight(b sum, id uint64) uint64 {
	x := binary.BigEndian.Uint64(b[8:]) ^ id // mixed by the finalizer of splitmix64
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func seedOf(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id))
	return h.Sum64()
}

// anchorsOf returns the two blocks with the smallest hashes, which identify a checkpoint among peers
// (MinHash): two checkpoints that share most blocks usually have the same anchors.
func anchorsOf(all map[sum]bool) (least []sum) {
	for s := range all {
		i, _ := slices.BinarySearchFunc(least, s, func(a, b sum) int { return bytes.Compare(a[:], b[:]) })
		if i < anchorCount {
			least = slices.Insert(least, i, s)
			least = least[:min(len(least), anchorCount)]
		}
	}
	return least
}

const (
	anchorCount = 2
	// MaxMarks is the maximum length in bytes of what Cache.Marks returns.
	MaxMarks = 20 * anchorCount * markSize
	markSize = 4
)

// markOf shortens an anchor so that it fits into gossip. It takes the end, since the smallest names
// begin alike.
func markOf(s sum) string { return string(s[len(s)-markSize:]) }
