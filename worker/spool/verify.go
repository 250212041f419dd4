// SPDX-License-Identifier: Apache-2.0

package spool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// VerifyResult is what Verify has read.
type VerifyResult struct {
	// Pending records are not acknowledged.
	Pending uint64
	// Torn bytes at the end of the last file: the next Open cuts them off.
	Torn int64
	// Bytes of all files.
	Bytes int64
}

// Verify reads a spool, every checksum of it, and writes nothing. While another
// process appends to it, what is on its way counts as torn. A spool that does
// not exist is empty.
func Verify(dir string) (v VerifyResult, err error) {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return v, nil
	}
	ids, err := listSegments(dir)
	if err != nil {
		return v, err
	}
	s := &Spool{}
	var numbers []uint64
	for i, id := range ids {
		path := filepath.Join(dir, fmt.Sprintf("%016x%s", id, suffix))
		found, torn, size, err := s.verifySegment(path)
		if err != nil {
			return v, err
		}
		if torn > 0 && i < len(ids)-1 {
			return v, fmt.Errorf("%s at byte %d: %w; move the file away to go on without its records", path, size-torn, ErrCorrupt)
		}
		numbers = append(numbers, found...)
		v.Torn, v.Bytes = torn, v.Bytes+size
	}
	for _, n := range numbers {
		if n > s.acked {
			v.Pending++
		}
	}
	return v, nil
}

func (s *Spool) verifySegment(path string) (numbers []uint64, torn, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, 0, fmt.Errorf("read spool: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, 0, 0, fmt.Errorf("read spool: %w", err)
	}
	seg := &segment{path: path, file: f}
	for seg.size < info.Size() {
		kind, number, head, body, err := s.readFrame(seg, seg.size, info.Size())
		if errors.Is(err, ErrCorrupt) {
			break
		}
		if err != nil {
			return nil, 0, 0, err
		}
		if kind == kindAck {
			s.acked = max(s.acked, number)
		} else {
			numbers = append(numbers, number)
		}
		seg.size += int64(head + len(body))
	}
	return numbers, info.Size() - seg.size, info.Size(), nil
}
