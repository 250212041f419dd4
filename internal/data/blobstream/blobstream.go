// SPDX-License-Identifier: Apache-2.0

package blobstream

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"math"
)

const (
	// HeaderBytes is the size of what precedes the content of a blob.
	HeaderBytes = sha256.Size + 8
	// MaxPackedBytes is the size of the largest blob that travels and is stored in a pack. For a larger one, a call
	// and a sync of its own cost less than its hash.
	MaxPackedBytes = 256 << 10
)

// WriteHeader begins a blob. The caller then writes size bytes.
func WriteHeader(w io.Writer, digest []byte, size int64) error {
	var header [HeaderBytes]byte
	copy(header[:sha256.Size], digest)
	binary.LittleEndian.PutUint64(header[sha256.Size:], uint64(size))
	_, err := w.Write(header[:])
	return err
}

// WriteEnd ends a stream.
func WriteEnd(w io.Writer) error {
	_, err := w.Write(make([]byte, sha256.Size))
	return err
}

// Read calls each for every blob, up to the end of the stream or the first error. each must read exactly size bytes
// from r. A stream that was cut off gives io.ErrUnexpectedEOF.
func Read(r io.Reader, each func(digest []byte, size int64) error) error {
	for {
		header := make([]byte, HeaderBytes)
		digest := header[:sha256.Size:sha256.Size]
		size := header[sha256.Size:]
		if err := ReadFull(r, digest); err != nil || [sha256.Size]byte(digest) == [sha256.Size]byte{} {
			return err
		}
		if err := ReadFull(r, size); err != nil {
			return err
		}
		if err := each(digest, int64(min(binary.LittleEndian.Uint64(size), math.MaxInt64))); err != nil {
			return err
		}
	}
}

// ReadFull is io.ReadFull for bytes that must be there: it never returns io.EOF.
func ReadFull(r io.Reader, b []byte) error {
	_, err := io.ReadFull(r, b)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
