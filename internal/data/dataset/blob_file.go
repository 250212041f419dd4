// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
)

// blobFile keeps new blobs in one temporary file until they are uploaded. It belongs to one goroutine.
type blobFile struct {
	f    *os.File
	sum  hash.Hash // of the blob that is being written
	from int64     // where that one begins
	size int64
	// byDigest has the blobs that are complete.
	byDigest map[string]*io.SectionReader
}

func newBlobFile() (*blobFile, error) {
	f, err := createUnlinked()
	if err != nil {
		return nil, err
	}
	return &blobFile{f: f, sum: sha256.New(), byDigest: map[string]*io.SectionReader{}}, nil
}

// createUnlinked makes a temporary file without a name, so that nothing is left of it if the process is killed.
func createUnlinked() (*os.File, error) {
	f, err := os.CreateTemp("", "volley-data-")
	if err != nil {
		return nil, fmt.Errorf("make a temporary file (TMPDIR says where): %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Write appends to the current blob.
func (b *blobFile) Write(p []byte) (int, error) {
	n, err := b.f.Write(p)
	b.sum.Write(p[:n])
	b.size += int64(n)
	if err != nil {
		return n, fmt.Errorf("write a temporary file (TMPDIR says where): %w", err)
	}
	return n, nil
}

// endBlob completes the current blob and returns its digest.
func (b *blobFile) endBlob() []byte {
	digest := b.sum.Sum(nil)
	b.byDigest[string(digest)] = io.NewSectionReader(b.f, b.from, b.size-b.from)
	b.sum.Reset()
	b.from = b.size
	return digest
}

// put adds a blob and returns its digest.
func (b *blobFile) put(parts ...[]byte) ([]byte, error) {
	for _, p := range parts {
		if _, err := b.Write(p); err != nil {
			return nil, err
		}
	}
	return b.endBlob(), nil
}
