// SPDX-License-Identifier: Apache-2.0

package points

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"sort"

	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// IdentityKind says what the identities of records are made from.
type IdentityKind bool

// The kinds of identities.
const (
	ByContent IdentityKind = false
	ByStat    IdentityKind = true // path, size and modification time
)

// CommonIdentities returns the kind by which two data sets are compared: by
// content if both have it.
func CommonIdentities(a, b *volleyv1.DataSet) IdentityKind {
	return len(a.GetIdentities()) == 0 || len(b.GetIdentities()) == 0
}

// Of returns the pieces of this kind, which a data set may lack.
func (k IdentityKind) Of(d *volleyv1.DataSet) []*volleyv1.IdentityPiece {
	if k == ByContent {
		return d.GetIdentities()
	}
	return d.GetStatIdentities()
}

// IdentityReader reads the identities and sizes of records. It keeps one piece,
// so it is fast in ascending order. It is not safe for concurrent use.
type IdentityReader struct {
	ctx    context.Context // of the plan that it is made for
	blobs  dataset.Blobs
	pieces []*volleyv1.IdentityPiece
	// ends has for each piece the number of the record after it.
	ends []uint64
	// Of the piece that was read last.
	reader dataset.PieceReader
	first  uint64
	ids    []uint64
	sizes  []uint32
	// RecordsRead counts the records of all pieces that were read.
	RecordsRead uint64
}

// NewIdentityReader returns a reader of the pieces that may be used until ctx ends.
func NewIdentityReader(ctx context.Context, blobs dataset.Blobs, pieces []*volleyv1.IdentityPiece) *IdentityReader {
	r := &IdentityReader{ctx: ctx, blobs: blobs, pieces: pieces, ends: make([]uint64, len(pieces))}
	end := uint64(0)
	for n, p := range pieces {
		end += uint64(p.GetRecords())
		r.ends[n] = end
	}
	return r
}

func (r *IdentityReader) readPiece(n int) (_ []uint64, err error) {
	if err := r.ctx.Err(); err != nil {
		return nil, err
	}
	r.ids, r.sizes, err = r.reader.Read(r.ctx, r.blobs, r.pieces[n])
	r.first = r.ends[n] - uint64(r.pieces[n].GetRecords())
	r.RecordsRead += uint64(len(r.ids))
	return r.ids, err
}

// At returns the identity and the size of a record, which must exist.
func (r *IdentityReader) At(record uint64) (id uint64, size uint32, err error) {
	if record < r.first || record-r.first >= uint64(len(r.ids)) {
		if _, err := r.readPiece(sort.Search(len(r.ends), func(n int) bool { return r.ends[n] > record })); err != nil {
			return 0, 0, err
		}
	}
	return r.ids[record-r.first], r.sizes[record-r.first], nil
}

// ofShard returns the identity of successive records as a whole.
func (r *IdentityReader) ofShard(records sharding.Run) (id sharding.ID, err error) {
	var buf [sha256.Size + 64*8]byte
	b := buf[:0]
	for record := records.First; record < records.End(); record++ {
		if len(b) == len(buf) {
			sum := sha256.Sum256(b)
			b = append(b[:0], sum[:]...)
		}
		one, _, err := r.At(record)
		if err != nil {
			return id, err
		}
		b = binary.LittleEndian.AppendUint64(b, one)
	}
	sum := sha256.Sum256(b)
	copy(id[:], sum[:])
	return id, nil
}

// Candidates offers some of the records for a match, which removes those that
// it pairs from free.
func (r *IdentityReader) Candidates(free *sharding.Bitmap) sharding.Candidates {
	c := sharding.Candidates{Pieces: make([]sharding.Piece, len(r.pieces)), Read: r.readPiece, Free: free}
	for n, p := range r.pieces {
		c.Pieces[n] = sharding.Piece{Key: string(p.GetDigest()), Records: p.GetRecords()}
	}
	return c
}
