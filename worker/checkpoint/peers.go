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

// Peers are the other machines whose caches may have a block. What it says are hints.
type Peers interface {
	// Self is the ID that the others know this machine by; empty: it gives them nothing.
	Self() string
	// Announce is called when [Cache.Marks] has something new, which others should hear soon.
	Announce()
	// WithMarks returns the machines that announce one of the marks.
	WithMarks(marks []string) []Peer
}

// Peer is one of them.
type Peer interface {
	ID() string
	// String is for people.
	String() string
	// Block is what [Cache.ServeBlock] writes there. The error of that comes when it is opened or at
	// its end. Bytes that are read are compared with the name.
	Block(ctx context.Context, name [sha256.Size]byte) (io.ReadCloser, error)
}

// What a machine answers that does not give a block, and is well.
var (
	// ErrNotCached: it does not have it.
	ErrNotCached = errors.New("the block is not in the cache")
	// ErrNotCachedYet: it will have it.
	ErrNotCachedYet = errors.New("the block is not in the cache yet")
	// ErrBusy: it gives as many as it may.
	ErrBusy = errors.New("enough blocks are being given to others")
)

const (
	// defaultStoreLatency is the assumed time for one block until the store was measured.
	defaultStoreLatency = 500 * time.Millisecond
	// findPeersEvery is how often a restore looks for machines with the same files.
	findPeersEvery = 200 * time.Millisecond
	// gossipDelay is how long an announcement takes to reach most machines.
	gossipDelay = 200 * time.Millisecond
)

// peerPool is what this machine knows about the others.
type peerPool struct {
	Peers
	log *slog.Logger

	mu        sync.Mutex
	skipUntil map[string]time.Time // by Peer.ID
	// storeAverage is how long a block takes from there, on average.
	storeAverage time.Duration
}

func (n *peerPool) isSkipped(id string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().Before(n.skipUntil[id])
}

// skip excludes a machine from being asked for a while, and says whether it was not excluded
// before.
func (n *peerPool) skip(id string, d time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(n.skipUntil, func(_ string, until time.Time) bool { return !now.Before(until) })
	was, ok := n.skipUntil[id]
	if until := now.Add(d); until.After(was) {
		n.skipUntil[id] = until
	}
	return !ok
}

func (n *peerPool) noteStoreLatency(took time.Duration) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.storeAverage == 0 {
		n.storeAverage = took
	}
	n.storeAverage += (took - n.storeAverage) / 8
}

// storeLatency is how long the store takes for a block, on average.
func (n *peerPool) storeLatency() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return cmp.Or(n.storeAverage, defaultStoreLatency)
}

// rendezvousWeight orders the machines for a block (rendezvous hashing): all compute the same order,
// and each block has another one.
func rendezvousWeight(b sum, id uint64) uint64 {
	x := binary.BigEndian.Uint64(b[8:]) ^ id // those of splitmix64
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func seedOf(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id))
	return h.Sum64()
}

// anchorsOf are the two blocks of a restore by which others find who has the same: those with
// the smallest names. Of two checkpoints that share most blocks they are mostly the same.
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
	// MaxMarks is the most that Marks returns.
	MaxMarks = 20 * anchorCount * markSize
	markSize = 4
)

// markOf shortens an anchor so that it fits into gossip. It takes the end, since the smallest names
// begin alike.
func markOf(s sum) string { return string(s[len(s)-markSize:]) }
