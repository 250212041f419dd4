// SPDX-License-Identifier: Apache-2.0

package spool

import (
	"errors"
	"fmt"
	"os"
)

// VerifyResult is what Verify has found.
type VerifyResult struct {
	// Pending records are not acknowledged.
	Pending uint64
	// Torn bytes at the end of the last file: the next Open cuts them off.
	Torn int64
	// Bytes of all files.
	Bytes int64
}

// Verify checks all checksums of a spool, and writes nothing. A frame that another process is appending
// counts as torn. A spool that does not exist is empty.
func Verify(dir string) (v VerifyResult, err error) {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return v, nil
	}
	ids, err := listSegments(dir)
	if err != nil {
		return v, err
	}
	var scan verifier
	for i, id := range ids {
		path := segmentPath(dir, id)
		torn, size, err := scan.readSegment(path)
		if err != nil {
			return v, err
		}
		if torn > 0 && i < len(ids)-1 {
			return v, fmt.Errorf("%s at byte %d: %w; move the file away to go on without its records", path, size-torn, ErrCorrupt)
		}
		v.Torn, v.Bytes = torn, v.Bytes+size
	}
	for _, n := range scan.numbers {
		if n > scan.acked {
			v.Pending++
		}
	}
	return v, nil
}

// verifier collects what Verify finds in the segments.
type verifier struct {
	numbers []uint64 // of all records
	acked   uint64
	buf     []byte
}

// readSegment returns the size of a segment file, and how many bytes at its end are not a valid frame.
func (v *verifier) readSegment(path string) (torn, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, fmt.Errorf("read spool: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, 0, fmt.Errorf("read spool: %w", err)
	}
	seg := &segment{path: path, file: f}
	for seg.size < info.Size() {
		kind, number, head, body, err := seg.readFrame(&v.buf, seg.size, info.Size())
		if errors.Is(err, ErrCorrupt) {
			break
		}
		if err != nil {
			return 0, 0, err
		}
		if kind == kindAck {
			v.acked = max(v.acked, number)
		} else {
			v.numbers = append(v.numbers, number)
		}
		seg.size += int64(head + len(body))
	}
	return info.Size() - seg.size, info.Size(), nil
}
