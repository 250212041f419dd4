// SPDX-License-Identifier: Apache-2.0

package dataset

import "sync"

const (
	// chunkBytes is the text that is worth a goroutine. All chunks together stay in a processor's cache.
	chunkBytes = 128 << 10
	// queuedChunks is how many chunks are filled or hashed at a time.
	queuedChunks = 4
)

// identityQueue hashes records on other goroutines while its owner reads the next ones, and adds their
// identities to pieces in order. The zero value with pieces set is ready to use, and can be dropped at any time.
type identityQueue struct {
	pieces  pieceWriter
	chunks  [queuedChunks]recordChunk
	filling int // the others are empty or being hashed; the next is the oldest
}

// recordChunk has records as recordHasher writes them.
type recordChunk struct {
	text    []byte
	records []chunkRecord
	hashed  sync.WaitGroup
	// The processors that fill and hash two chunks must not share a cache line.
	_ [128]byte
}

type chunkRecord struct {
	id   uint64
	end  int    // in the chunk's text
	size uint32 // as in a piece
}

// add queues a record. text is what its identity is the hash of, and is copied.
func (q *identityQueue) add(text []byte, size uint32) error {
	c := &q.chunks[q.filling]
	c.text = append(c.text, text...)
	if c.records = append(c.records, chunkRecord{end: len(c.text), size: size}); len(c.text) < chunkBytes {
		return nil
	}
	return q.nextChunk()
}

// finish waits for all records, and ends the last piece.
func (q *identityQueue) finish() error {
	for range queuedChunks {
		if err := q.nextChunk(); err != nil {
			return err
		}
	}
	return q.pieces.endPiece()
}

// nextChunk begins to hash the chunk that was filled, and empties the oldest.
func (q *identityQueue) nextChunk() error {
	if full := &q.chunks[q.filling]; len(full.records) > 0 {
		full.hashed.Go(full.hash)
	}
	q.filling = (q.filling + 1) % queuedChunks
	c := &q.chunks[q.filling]
	c.hashed.Wait()
	for _, r := range c.records {
		if err := q.pieces.add(r.id, r.size); err != nil {
			return err
		}
	}
	if c.text, c.records = c.text[:0], c.records[:0]; cap(c.text) > 8*chunkBytes {
		c.text = nil // of a long record
	}
	return nil
}

func (c *recordChunk) hash() {
	start := 0
	for i := range c.records {
		r := &c.records[i]
		r.id, start = identityOf(c.text[start:r.end]), r.end
	}
}
