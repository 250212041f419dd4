// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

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
	b, err := readBlob(ctx, blobs, p.GetDigest(), "identities")
	if err != nil {
		return nil, nil, err
	}
	if uint64(len(b)) != uint64(p.GetRecords())*pieceEntry {
		return nil, nil, fmt.Errorf("the identities of %d records have %d bytes in blob %x", p.GetRecords(), len(b), p.GetDigest())
	}
	ids, sizes = make([]uint64, p.GetRecords()), make([]uint32, p.GetRecords())
	for i := range ids {
		entry := b[i*pieceEntry:]
		ids[i], sizes[i] = binary.LittleEndian.Uint64(entry), binary.LittleEndian.Uint32(entry[8:])
	}
	return ids, sizes, nil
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
