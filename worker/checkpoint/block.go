// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const (
	// blockSize is the maximum size of a block. A block is uploaded again when any byte of it changes, so
	// larger ones waste bandwidth; smaller ones cost more requests.
	blockSize = 16 << 20
	// Files below smallFileBytes share blocks.
	smallFileBytes = 1 << 20
)

// DeleteDelay is how long a block stays condemned before it is deleted. A writer must take much less than
// that from finding a block, or reading the condemned list, to writing its manifest.
const DeleteDelay = 24 * time.Hour

// lookupValidFor is how long a writer trusts that a block exists, or its copy of the condemned list.
const lookupValidFor = DeleteDelay / 4

// sum is the SHA-256 of a block's content.
type sum [sha256.Size]byte

// block identifies an object in the store. The same content gets a higher generation while its name is
// condemned.
type block struct {
	sum        sum
	size       uint32
	generation uint32
}

func (b block) name() string { return hex.EncodeToString(b.sum[:]) }

func (b block) key() string {
	name := b.name()
	key := "blocks/" + name[:2] + "/" + name
	if b.generation > 0 {
		key += "." + strconv.FormatUint(uint64(b.generation), 10)
	}
	return key
}

func (b block) toProto() *checkpointv1.Block {
	return &checkpointv1.Block{Sha256: b.sum[:], Size: b.size, Generation: b.generation}
}

func blockOf(m *checkpointv1.Block) (b block, err error) {
	if len(m.GetSha256()) != len(b.sum) || m.GetSize() == 0 || m.GetSize() > blockSize {
		return b, fmt.Errorf("%w: invalid block reference", ErrCorrupt)
	}
	copy(b.sum[:], m.GetSha256())
	b.size, b.generation = m.GetSize(), m.GetGeneration()
	return b, nil
}

// blockStore reads and writes blocks, and remembers which it has found in the store.
type blockStore struct {
	store objstore.Store
	now   func() time.Time
	cache *Cache    // nil: none
	pool  *peerPool // nil: no peers
	total originCounter
	*bufferPool

	mu    sync.Mutex
	found map[sum]foundBlock
	// nextGeneration is the first usable generation of each condemned name, as of condemnedReadAt.
	nextGeneration  map[sum]uint32
	condemnedReadAt time.Time
	// opens counts the calls of forgetLookups, and condemnedAsOf is that count when the list was read.
	opens, condemnedAsOf uint64
}

// foundBlock is a block with the time at which it was seen in the store.
type foundBlock struct {
	block
	at time.Time
}

// put uploads a block unless the store has it, and returns the number of bytes sent.
func (b *blockStore) put(ctx context.Context, data []byte) (block, int, error) {
	id := sum(sha256.Sum256(data))
	if err := b.refreshCondemned(ctx); err != nil {
		return block{}, 0, err
	}
	b.mu.Lock()
	f, ok := b.found[id]
	want := block{sum: id, size: uint32(len(data)), generation: b.nextGeneration[id]}
	b.mu.Unlock()
	if ok && f.generation == want.generation && b.now().Sub(f.at) < lookupValidFor {
		return f.block, 0, nil
	}
	at, sent := b.now(), 0
	there, err := b.exists(ctx, want)
	if err == nil && !there {
		sent = len(data)
		body := objstore.Digested{Reader: bytes.NewReader(data), SHA256: id}
		_, err = b.store.Put(ctx, want.key(), body, objstore.Condition{Absent: true})
		if errors.Is(err, objstore.ErrCondition) {
			err = nil // another writer has stored the same block, or our response was lost
		}
	}
	if err != nil {
		return block{}, sent, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.found[id] = foundBlock{want, at}
	return want, sent, nil
}

func (b *blockStore) exists(ctx context.Context, want block) (bool, error) {
	r, _, err := b.store.Get(ctx, want.key(), 0, 0)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, r.Close()
}

// isUsable reports whether a new manifest may refer to a block: it was seen in the store recently and is
// not condemned. Otherwise it has to be uploaded again.
func (b *blockStore) isUsable(ctx context.Context, want block) (bool, error) {
	if err := b.refreshCondemned(ctx); err != nil {
		return false, err
	}
	b.mu.Lock()
	f, ok := b.found[want.sum]
	condemned := b.nextGeneration[want.sum] > want.generation
	b.mu.Unlock()
	if condemned {
		return false, nil
	}
	if ok && f.block == want && b.now().Sub(f.at) < lookupValidFor {
		return true, nil
	}
	at := b.now()
	there, err := b.exists(ctx, want)
	if there {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.found[want.sum] = foundBlock{want, at}
	}
	return there, err
}

// refreshCondemned reads the condemned names again if they are older than lookupValidFor, or than forgetLookups.
func (b *blockStore) refreshCondemned(ctx context.Context) error {
	b.mu.Lock()
	opens := b.opens
	fresh := b.condemnedAsOf == opens && !b.condemnedReadAt.IsZero() && b.now().Sub(b.condemnedReadAt) < lookupValidFor
	b.mu.Unlock()
	if fresh {
		return nil
	}
	at := b.now()
	m, _, err := readCondemned(ctx, b.store)
	if err != nil {
		return err
	}
	next := map[sum]uint32{}
	for _, s := range m.GetSentences() {
		for _, p := range s.GetBlocks() {
			if c, err := blockOf(p); err == nil {
				next[c.sum] = max(next[c.sum], c.generation+1)
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if opens >= b.condemnedAsOf {
		b.nextGeneration, b.condemnedReadAt, b.condemnedAsOf = next, at, opens
	}
	return nil
}

// forgetLookups has blocks looked up and the condemned names read again: after a loss, and for a history that was just
// opened, which cannot tell what the store has lost before. See also DeleteUnusedBlocks.
func (b *blockStore) forgetLookups() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.opens++
	clear(b.found)
}

const (
	// hashChunkBytes is how much of a block is read before it is hashed, which is still in the CPU
	// cache then.
	hashChunkBytes = 256 << 10
	// writeChunkBytes is how much is written at once. Smaller writes take twice the CPU time, because
	// the kernel gives the file smaller pages.
	writeChunkBytes = 4 << 20
)

// fetch downloads a block from the store and verifies it.
func (b *blockStore) fetch(ctx context.Context, want block, to io.WriterAt) error {
	r, _, err := b.store.Get(ctx, want.key(), 0, int64(want.size))
	if err != nil {
		return err
	}
	err = want.copyAndVerify(to, r, writeChunkBytes)
	if cerr := r.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", want.key(), err)
	}
	return nil
}

// copyAndVerify copies a block in pieces and checks its SHA-256. On ErrCorrupt the wrong bytes have
// already been written.
func (b block) copyAndVerify(to io.WriterAt, from io.Reader, piece uint32) error {
	hash, buffer := sha256.New(), make([]byte, min(piece, b.size))
	for at := 0; at < int(b.size); at += len(buffer) {
		buffer = buffer[:min(int(b.size)-at, len(buffer))]
		for p := range slices.Chunk(buffer, hashChunkBytes) {
			if _, err := io.ReadFull(from, p); err != nil {
				return err
			}
			hash.Write(p)
		}
		if _, err := to.WriteAt(buffer, int64(at)); err != nil {
			return err
		}
	}
	if sum(hash.Sum(nil)) != b.sum {
		return fmt.Errorf("%w: checksum mismatch", ErrCorrupt)
	}
	return nil
}

// fetchFrom gets the block from another machine.
func (b block) fetchFrom(ctx context.Context, p Peer, to io.WriterAt) error {
	ctx, cancel := context.WithTimeout(ctx, peerBlockTimeout)
	defer cancel()
	r, err := p.Block(ctx, b.sum)
	if err != nil {
		return err
	}
	err = b.copyAndVerify(to, r, writeChunkBytes)
	if errors.Is(err, ErrCorrupt) {
		// A peer that finds its own copy damaged reports that after the last byte.
		_, end := io.ReadFull(r, make([]byte, 1))
		if err = errWrongBytes; end != nil && !errors.Is(end, io.EOF) {
			err = end
		}
	}
	return errors.Join(err, r.Close())
}

// renewIfCondemned returns a block with the content of old that a new manifest may refer to. A condemned
// block is uploaded again under a new generation, because only the source's manifest protects it, and
// that may be deleted at any moment.
func (b *blockStore) renewIfCondemned(ctx context.Context, old block) (again block, err error) {
	if err := b.refreshCondemned(ctx); err != nil {
		return old, err
	}
	b.mu.Lock()
	condemned := b.nextGeneration[old.sum] > old.generation
	b.mu.Unlock()
	if !condemned {
		return old, nil
	}
	err = b.withBuffer(ctx, int64(old.size), func(data []byte) error {
		if err := (&download{blockStore: b}).getBlock(ctx, old, inMemory(data)); err != nil {
			return err
		}
		again, _, err = b.put(ctx, data)
		return err
	})
	return again, err
}
