// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// packWriter writes a new pack file.
type packWriter struct {
	path  string
	file  *atomicfile.File
	out   *bufio.Writer
	size  int64
	blobs []packedBlob
	has   map[[sha256.Size]byte]bool
}

// createPack begins a pack. The caller calls discard in any case.
func createPack(dir string) (*packWriter, error) {
	// No name is ever used again, since a copy of the directory takes files of one name and size for equal.
	path := filepath.Join(dir, PackPrefix+rand.Text())
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return nil, err
	}
	return &packWriter{path: path, file: f, out: bufio.NewWriterSize(f, 64<<10), has: map[[sha256.Size]byte]bool{}}, nil
}

// add appends a blob, unless the pack has it already.
func (w *packWriter) add(digest, content []byte, usedAt time.Time, sum checksum) error {
	key := [sha256.Size]byte(digest)
	if w.has[key] {
		return nil
	}
	size := int64(len(content))
	w.has[key] = true
	w.blobs = append(w.blobs, packedBlob{key, w.size + blobstream.HeaderBytes, size, usedAt, sum})
	w.size += blobstream.HeaderBytes + size
	headerErr := blobstream.WriteHeader(w.out, digest, size)
	_, err := w.out.Write(content)
	return cmp.Or(headerErr, err)
}

// finish writes the index and syncs the file, which does not have its name yet.
func (w *packWriter) finish() (*pack, error) {
	p := newPack(w.path, w.blobs)
	tail := p.tail()
	p.size = w.size + sha256.Size + int64(len(tail))
	_ = blobstream.WriteEnd(w.out) // Flush returns the first error of all writes
	_, _ = w.out.Write(tail)
	if err := w.out.Flush(); err != nil {
		return nil, err
	}
	return p, w.file.Sync()
}

// publish gives the file its name. The caller syncs the directory.
func (w *packWriter) publish() error { return w.file.CommitNoSync() }

// discard removes the file unless it was published.
func (w *packWriter) discard() { w.file.Discard() }
