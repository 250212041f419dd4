// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Changing one of these makes every user upload all pieces once more.
const (
	pieceEntry = 12 // bytes for each record
	// A piece ends after a record whose identity is a multiple of pieceDivisor, so that versions of a
	// data set are cut at the same records. With the bounds it has about 65,000 records.
	pieceDivisor    = 48 << 10
	minPieceRecords = 16 << 10
	maxPieceRecords = 256 << 10
)

// A size in a piece is in bytes below 2 GiB. Above, largeSize is set and the rest counts largeSizeUnit.
const (
	largeSize     = 1 << 31
	largeSizeUnit = 64 << 10
)

func packSize(bytes int64) uint32 {
	if bytes < largeSize {
		return uint32(bytes)
	}
	return largeSize | uint32(min((bytes-1)/largeSizeUnit+1, largeSize-1))
}

func unpackSize(size uint32) uint64 {
	if size < largeSize {
		return uint64(size)
	}
	return uint64(size-largeSize) * largeSizeUnit
}

// identityOf returns the first 8 bytes of the SHA-256 of b.
func identityOf(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.LittleEndian.Uint64(sum[:])
}

// ReadPiece returns the identities of the records of a piece, and their sizes as ShardCutter.Add takes
// them: in bytes, if below 2 GiB.
func ReadPiece(ctx context.Context, blobs Blobs, p *volleyv1.IdentityPiece) (ids []uint64, sizes []uint32, err error) {
	return new(PieceReader).Read(ctx, blobs, p)
}

// PieceBytes returns the size of a piece's blob.
func PieceBytes(p *volleyv1.IdentityPiece) int64 { return int64(p.GetRecords()) * pieceEntry }

// IdentitiesInPiece is ReadPiece for a blob in memory, without the sizes. ok is false if it has another length.
func IdentitiesInPiece(p *volleyv1.IdentityPiece, content []byte) (ids []uint64, ok bool) {
	if int64(len(content)) != PieceBytes(p) {
		return nil, false
	}
	ids = make([]uint64, p.GetRecords())
	for i := range ids {
		ids[i] = binary.LittleEndian.Uint64(content[i*pieceEntry:])
	}
	return ids, true
}

// PieceReader reads many pieces into the same memory. The zero value is ready to use.
type PieceReader struct {
	content []byte
	ids     []uint64
	sizes   []uint32
}

// Read is ReadPiece. Its results are valid until the next call.
func (r *PieceReader) Read(ctx context.Context, blobs Blobs, p *volleyv1.IdentityPiece) (ids []uint64, sizes []uint32, err error) {
	content, closeBlob, err := openBlob(ctx, blobs, p.GetDigest())
	if err != nil {
		return nil, nil, fmt.Errorf("open the identities of the data set: %w", err)
	}
	defer func() { _ = closeBlob() }() // opened for reading
	n := int(p.GetRecords())
	if content.Size() != int64(n)*pieceEntry || n > maxPieceRecords {
		return nil, nil, fmt.Errorf("the identities of %d records have %d bytes in blob %x", n, content.Size(), p.GetDigest())
	}
	r.content = slices.Grow(r.content[:0], n*pieceEntry)[:n*pieceEntry]
	if _, err := io.ReadFull(content, r.content); err != nil {
		return nil, nil, fmt.Errorf("read the identities of the data set: %w", err)
	}
	r.ids, r.sizes = slices.Grow(r.ids[:0], n)[:n], slices.Grow(r.sizes[:0], n)[:n]
	for i := range r.ids {
		entry := r.content[i*pieceEntry:]
		r.ids[i], r.sizes[i] = binary.LittleEndian.Uint64(entry), binary.LittleEndian.Uint32(entry[8:])
	}
	return r.ids, r.sizes, nil
}

// pieceWriter cuts a sequence of identities into pieces.
type pieceWriter struct {
	blobs  *blobFile
	open   []byte
	pieces []*volleyv1.IdentityPiece
}

func (w *pieceWriter) add(id uint64, size uint32) error {
	w.open = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(w.open, id), size)
	if n := len(w.open); n < minPieceRecords*pieceEntry || id%pieceDivisor != 0 && n < maxPieceRecords*pieceEntry {
		return nil
	}
	return w.endPiece()
}

func (w *pieceWriter) endPiece() error {
	if len(w.open) == 0 {
		return nil
	}
	digest, err := w.blobs.put(w.open)
	w.pieces = append(w.pieces, &volleyv1.IdentityPiece{Digest: digest, Records: uint32(len(w.open) / pieceEntry)})
	w.open = w.open[:0]
	return err
}
