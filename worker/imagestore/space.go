// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/volley-batch/volley/worker/diskspace"
)

// checkEveryBytes is how much is written before the disk is measured again.
const checkEveryBytes = 8 << 20

// space keeps transfers from filling the disk, whatever their archives expand to.
type space struct {
	dir          string
	minFreeBytes int64
	stat         func(dir string) (diskspace.Free, error)
	// evict deletes an image that nobody holds, and reports whether there was one.
	evict func() bool
	// evictable returns the bytes of those images, when no deletion is under way.
	evictable func() int64

	mu sync.Mutex
	// credit is how many bytes may be written without measuring.
	credit int64
}

// fullError is a syscall.ENOSPC that was seen coming.
type fullError struct{ reason string }

func (e *fullError) Error() string { return e.reason }

func (e *fullError) Unwrap() error { return syscall.ENOSPC }

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// reserve makes room for a file that is about to be written, or fails.
func (s *space) reserve(size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	evictable := int64(-1) // not asked yet
	for s.credit < size {
		free, err := s.stat(s.dir)
		if err != nil {
			return err
		}
		room, hasInodes := free.Bytes-s.minFreeBytes, free.Inodes < 0 || free.Inodes > diskspace.MinInodes
		if room >= size && hasInodes {
			s.credit = min(room, size+checkEveryBytes)
			if free.Inodes > 0 {
				// Every name reserves a block or more.
				s.credit = min(s.credit, size+(min(free.Inodes, 1<<32)-diskspace.MinInodes-1)*blockBytes)
			}
			break
		}
		if evictable < 0 {
			evictable = s.evictable()
			continue // a deletion may have ended meanwhile
		}
		// No image is given up for a file that will not fit anyway.
		if size <= room+evictable && s.evict() {
			evictable = -1
			continue
		}
		if room >= size {
			return &fullError{fmt.Sprintf("only %d inodes are free", free.Inodes)}
		}
		return &fullError{fmt.Sprintf("%s more are needed, %s are free, and %s must stay free", mebibytes(size), mebibytes(free.Bytes), mebibytes(s.minFreeBytes))}
	}
	s.credit -= size
	return nil
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
