// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/blobsum"
	"github.com/volley-batch/volley/internal/sys/plainfile"
)

// looseSet is the blobs of a directory that have a file of their own, which is named by the digest. Its modification
// time is when the blob was last stored or kept.
type looseSet struct {
	dir      string
	onDamage func(path string)

	// mu makes checking a file and acting on it atomic: remove must not remove what keep has just promised.
	mu   sync.Mutex
	sums map[string]checksum
}

func (s *looseSet) path(digest []byte) string {
	return filepath.Join(s.dir, hex.EncodeToString(digest))
}

func asNotFound(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNotFound
	}
	return err
}

// add renames a complete file into its place.
func (s *looseSet) add(digest []byte, from string, sum checksum) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.Rename(from, s.path(digest)); err != nil {
		return err
	}
	s.sums[string(digest)] = sum
	return nil
}

// size returns ErrNotFound if there is no file.
func (s *looseSet) size(digest []byte) (int64, error) {
	info, err := os.Stat(s.path(digest))
	if err != nil {
		return 0, asNotFound(err)
	}
	return info.Size(), nil
}

func (s *looseSet) all() ([][]byte, error) {
	names, err := listNames(s.dir)
	var digests [][]byte
	for _, name := range names {
		if digest, err := hex.DecodeString(name); err == nil && len(digest) == sha256.Size {
			digests = append(digests, digest)
		}
	}
	return digests, err
}

func listNames(dir string) ([]string, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdirnames(0)
}

// keep resets the ages of blobs, and returns the digests that have no file.
func (s *looseSet) keep(digests [][]byte) (missing [][]byte, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, digest := range digests {
		if err := os.Chtimes(s.path(digest), now, now); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, digest)
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// open returns the file of a blob, or ErrNotFound.
func (s *looseSet) open(digest []byte) (storedCopy, error) {
	f, err := plainfile.Open(s.path(digest))
	if err != nil {
		return storedCopy{}, asNotFound(err)
	}
	info, err := f.Stat()
	if err != nil {
		return storedCopy{}, errors.Join(err, f.Close())
	}
	s.mu.Lock()
	known := s.sums[string(digest)]
	s.mu.Unlock()
	if !known.isKnown {
		known.crc, known.isKnown = blobsum.Noted(f, info, digest)
	}
	return storedCopy{
		Section: &Section{File: f, Size: info.Size()}, sum: known, isWholeFile: true,
		noteSound: func(sum checksum) {
			if !known.isKnown || sum.crc != known.crc {
				blobsum.Note(f, digest, sum.crc)
			}
			s.noteSound(digest, sum)
		},
		removeDamaged: func() error { return s.removeDamaged(digest, info) },
	}, nil
}

func (s *looseSet) noteSound(digest []byte, sum checksum) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sums[string(digest)] = sum
}

func (s *looseSet) isChecked(digest []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums[string(digest)].isChecked
}

// removeDamaged removes a file, unless a new copy has replaced it.
func (s *looseSet) removeDamaged(digest []byte, damaged fs.FileInfo) error {
	removed, err := s.remove(digest, func(now fs.FileInfo) bool { return os.SameFile(damaged, now) })
	if err != nil {
		return fmt.Errorf("remove a damaged blob: %w", err)
	}
	if removed {
		s.onDamage(s.path(digest))
	}
	return nil
}

// remove removes the file of a blob if shouldGo accepts it, and reports whether it did.
func (s *looseSet) remove(digest []byte, shouldGo func(fs.FileInfo) bool) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := os.Stat(s.path(digest))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil || !shouldGo(info) {
		return false, err
	}
	delete(s.sums, string(digest))
	err = os.Remove(s.path(digest))
	return err == nil, err
}
