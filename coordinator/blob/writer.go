// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash"
	"path/filepath"

	"github.com/volley-batch/volley/internal/data/blobsum"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// Writer writes one blob into a file of its own.
type Writer struct {
	loose *looseSet
	// digest is the announced one, or nil.
	digest []byte
	file   *atomicfile.File
	// hash is nil if the sender's wantCRC is verified in place of the digest.
	hash    hash.Hash
	wantCRC uint32
	crc     hash.Hash32
	size    int64
}

func newWriter(loose *looseSet, digest []byte) (*Writer, error) {
	f, err := atomicfile.Create(filepath.Join(loose.dir, "blob"), 0o600) // publish chooses the name
	if err != nil {
		return nil, fmt.Errorf("store a blob: %w", err)
	}
	return &Writer{loose: loose, digest: digest, file: f, hash: sha256.New(), crc: blobsum.New()}, nil
}

// Write appends to the blob.
func (w *Writer) Write(b []byte) (int, error) {
	w.size += int64(len(b))
	if w.size > MaxSize {
		return 0, ErrTooLarge
	}
	if w.hash != nil {
		w.hash.Write(b)
	}
	w.crc.Write(b)
	return w.file.Write(b)
}

// Commit checks the digest and makes the blob durable.
func (w *Writer) Commit() error {
	defer w.Abort()
	if err := w.checkContent(); err != nil {
		return err
	}
	err := w.syncAndClose()
	if err == nil {
		err = w.publish()
	}
	if err == nil {
		// A job is acknowledged once its files are stored, so they must be as durable as the job.
		err = atomicfile.SyncPath(w.loose.dir)
	}
	if err != nil {
		return fmt.Errorf("store a blob: %w", err)
	}
	return nil
}

// Abort discards the blob. After Commit it does nothing.
func (w *Writer) Abort() { w.file.Discard() }

// checkContent ends the writing, and sets the digest if none was announced.
func (w *Writer) checkContent() error {
	if w.hash == nil {
		if w.crc.Sum32() != w.wantCRC {
			return fmt.Errorf("%w: announced the checksum %08x, received %08x", ErrDigest, w.wantCRC, w.crc.Sum32())
		}
		return nil
	}
	announced := w.digest
	w.digest = w.hash.Sum(nil)
	return checkAnnounced(announced, w.digest)
}

func (w *Writer) syncAndClose() error {
	blobsum.Note(w.file.File, w.digest, w.crc.Sum32())
	if err := w.file.Sync(); err != nil {
		return err
	}
	return w.file.Close()
}

// publish gives the closed file its name. The caller syncs the directory.
func (w *Writer) publish() error {
	return w.loose.add(w.digest, w.file.Name(), soundChecksum(w.crc.Sum32()))
}

// checkAnnounced accepts any content if no digest was announced.
func checkAnnounced(announced, received []byte) error {
	if announced != nil && !bytes.Equal(announced, received) {
		return fmt.Errorf("%w: announced %x, received %x", ErrDigest, announced, received)
	}
	return nil
}
