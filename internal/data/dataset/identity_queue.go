// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"sync"

	"github.com/volley-batch/volley/internal/data/table"
)

const (
	// chunkBytes is the text that is worth a goroutine. All chunks together stay in a processor's cache.
	chunkBytes = 128 << 10
	// chunkRecords bounds a chunk of very short records.
	chunkRecords = 4096
	// queuedChunks is how many chunks are filled or hashed at a time.
	queuedChunks = 6
)

// identityQueue parses and hashes records on other goroutines while its owner reads the next ones, and adds their
// identities to pieces in order. The zero value with pieces set is ready for beginFile, and can be dropped at any time.
type identityQueue struct {
	pieces pieceWriter
	// keys is nil unless the records have Map.key_columns.
	keys *keyWriter
	// hasWrittenNumbers: see DataSet.written_numbers.
	hasWrittenNumbers bool

	// Of the current file.
	name   string
	reader *table.Reader
	hasher recordHasher // is only copied
	// keyHasher is nil without keys, and is only copied.
	keyHasher *keyHasher

	chunks  [queuedChunks]recordChunk
	filling int // the others are empty or being hashed; the next is the oldest
}

// recordChunk has successive records of one file.
type recordChunk struct {
	text    []byte
	records []chunkRecord
	hasher  recordHasher
	// keyHasher has no columns without keys.
	keyHasher keyHasher
	err       error // of the last of records
	hashed    sync.WaitGroup
	// The processors that fill and hash two chunks must not share a cache line.
	_ [128]byte
}

type chunkRecord struct {
	id           uint64
	key          keyHash
	line         int64
	end          uint32 // in the chunk's text
	hasOtherKeys bool   // than the record before it
}

// sizeOf returns the size of a record in a piece, which includes a line end.
func sizeOf(record []byte) uint32 { return uint32(len(record) + 1) }

// beginFile takes the checks of JSON lines over from r. The queue must be empty.
func (q *identityQueue) beginFile(name string, r *table.Reader, partitions []table.Field, keys *keyHasher) {
	q.name, q.reader = name, r
	q.keyHasher = keys
	q.hasher.reset(r.Dialect(), r.Columns(), partitions)
	r.DeferChecks()
}

// add queues a copy of the record that was just read. The error may be about an earlier one.
func (q *identityQueue) add(record []byte) error {
	line := q.reader.Line()
	if len(record) > chunkBytes { // check it first: the fields of one with too many keys would fill the memory
		if err := q.drain(); err != nil {
			return err
		}
		if err := q.reader.CheckDeferred(record, line); err != nil {
			return err
		}
	}
	c := &q.chunks[q.filling]
	c.text = append(c.text, record...)
	c.records = append(c.records, chunkRecord{line: line, end: uint32(len(c.text))})
	if len(c.text) < chunkBytes && len(c.records) < chunkRecords {
		return nil
	}
	q.resetHashers(c)
	c.hashed.Go(c.hash)
	return q.emptyOldest()
}

// resetHashers prepares a chunk for the records of the current file.
func (q *identityQueue) resetHashers(c *recordChunk) {
	c.hasher.resetLike(&q.hasher)
	if q.keyHasher != nil {
		c.keyHasher.columns = q.keyHasher.columns
		c.keyHasher.partitions = q.keyHasher.partitions
	}
}

// drain waits for all records, and returns the error of the first bad one.
func (q *identityQueue) drain() error {
	if c := &q.chunks[q.filling]; len(c.records) > 0 {
		q.resetHashers(c)
		c.hash() // a small file needs no goroutine
	}
	for range queuedChunks {
		if err := q.emptyOldest(); err != nil {
			return err
		}
	}
	return nil
}

// emptyOldest adds the oldest chunk to the pieces, and makes it the one to fill.
func (q *identityQueue) emptyOldest() error {
	q.filling = (q.filling + 1) % queuedChunks
	c := &q.chunks[q.filling]
	c.hashed.Wait()
	q.hasWrittenNumbers = q.hasWrittenNumbers || c.hasher.hasWrittenNumbers
	start := uint32(0)
	for i, r := range c.records {
		record, failed := c.text[start:r.end], c.err != nil && i == len(c.records)-1
		if start = r.end; i == 0 || r.hasOtherKeys || failed {
			if err := q.reader.CheckDeferred(record, r.line); err != nil {
				return err
			}
		}
		if failed {
			return &table.Error{Name: q.name, Line: r.line, Msg: c.err.Error()}
		}
		err := q.pieces.add(r.id, sizeOf(record))
		if err == nil && q.keys != nil {
			err = q.keys.add(r.key, r.id, sizeOf(record))
		}
		if err != nil {
			return err
		}
	}
	if c.text, c.records = c.text[:0], c.records[:0]; cap(c.text) > 8*chunkBytes {
		c.text, c.hasher = nil, recordHasher{} // of a long record
	}
	return nil
}

// hash drops the records after a bad one.
func (c *recordChunk) hash() {
	start := uint32(0)
	for i := range c.records {
		r := &c.records[i]
		record := c.text[start:r.end:r.end]
		text, hasOtherKeys, err := c.hasher.hashedText(record)
		if err == nil && len(c.keyHasher.columns) > 0 {
			r.key, err = c.keyHasher.hashRecord(&c.hasher.dialect, record)
		}
		if err != nil {
			c.records, c.err = c.records[:i+1], err
			return
		}
		r.id, r.hasOtherKeys, start = identityOf(text), hasOtherKeys, r.end
	}
}
