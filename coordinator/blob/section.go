// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/data/blobsum"
)

// Section is the content of a blob: Size bytes of File, from Offset on. The file is opened for this section alone, so
// its user may seek. It stays readable when the blob is removed.
type Section struct {
	File         *os.File
	Offset, Size int64
}

// Close closes the file.
func (s *Section) Close() error { return s.File.Close() }

// Reader returns a new reader of the content.
func (s *Section) Reader() *io.SectionReader { return io.NewSectionReader(s.File, s.Offset, s.Size) }

// verify reads the content, and returns its checksum if it matches the digest. It hashes only if the content does not
// match the known checksum.
func (s *Section) verify(digest []byte, known checksum) (checksum, error) {
	if known.isKnown {
		crc := blobsum.New()
		if _, err := copyContent(crc, s.Reader()); err != nil || crc.Sum32() == known.crc {
			return soundChecksum(known.crc), err
		}
	}
	hash := sha256.New()
	crc := blobsum.New()
	if _, err := copyContent(io.MultiWriter(hash, crc), s.Reader()); err != nil {
		return checksum{}, fmt.Errorf("verify a blob: %w", err)
	}
	if !bytes.Equal(hash.Sum(nil), digest) {
		return checksum{}, nil
	}
	return soundChecksum(crc.Sum32()), nil
}

// checksum is the CRC-32 of content that has matched its digest, see package blobsum. Comparing with it finds later
// damage for a small part of the cost of SHA-256.
type checksum struct {
	crc     uint32
	isKnown bool
	// isChecked means that this process has written the content, or has compared it.
	isChecked bool
}

func soundChecksum(crc uint32) checksum { return checksum{crc: crc, isKnown: true, isChecked: true} }

func checksumOf(content []byte) checksum { return soundChecksum(blobsum.Of(content)) }

func hasDigest(content, digest []byte) bool {
	sum := sha256.Sum256(content)
	return bytes.Equal(sum[:], digest)
}

// buffer holds any blob of a pack.
type buffer [blobstream.MaxPackedBytes]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// copyContent is io.Copy without an allocation for each blob.
func copyContent(w io.Writer, r io.Reader) (int64, error) {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	return io.CopyBuffer(w, r, b[:])
}
