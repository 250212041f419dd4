// SPDX-License-Identifier: Apache-2.0

package output

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// ErrIndex: the index is damaged, or names output that is not there.
var ErrIndex = errors.New("damaged output")

// VerifyResult is what Verify has found.
type VerifyResult struct {
	// Attempts whose output is kept, those that wrote nothing included.
	Attempts uint64
	// Torn counts the invalid bytes at the end of the index. The next Open truncates them, and the output
	// that they described is lost.
	Torn int64
	// Bytes of all segments.
	Bytes int64
}

// Verify checks all checksums of a store's index, and that the segments contain what the index refers to.
// It writes nothing. While a worker has the store open, the newest records may be missing. A store that
// does not exist is empty.
func Verify(dir string) (v VerifyResult, err error) {
	b, err := os.ReadFile(filepath.Join(dir, indexName))
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	}
	if err != nil {
		return v, fmt.Errorf("read index: %w", err)
	}
	if len(b) < len(indexMagic) && string(b) == indexMagic[:len(b)] {
		return v, nil // its creation was interrupted
	}
	if len(b) < len(indexMagic) || string(b[:len(indexMagic)]) != indexMagic {
		return v, fmt.Errorf("%w: %s is not an index of this version", ErrIndex, filepath.Join(dir, indexName))
	}
	// The minimum size of each segment, by job, so that removed jobs can be dropped.
	jobs := map[uint64]map[uint32][2]int64{}
	attempts := map[uint64]uint64{}
	good := decodeFrames(b[len(indexMagic):], func(r *record) {
		switch r.kind {
		case kindRemoved:
			delete(jobs, r.job)
			delete(attempts, r.job)
		case kindSilent:
			attempts[r.job] += r.count
		case kindOutput:
			attempts[r.job]++
			if jobs[r.job] == nil {
				jobs[r.job] = map[uint32][2]int64{}
			}
			jobs[r.job][r.entry.segment] = maxEnds(jobs[r.job][r.entry.segment], r.entry.ends())
		}
	})
	v.Torn = int64(len(b) - len(indexMagic) - good)
	for _, n := range attempts {
		v.Attempts += n
	}
	need := map[uint32][2]int64{}
	for _, segments := range jobs {
		for id, ends := range segments {
			need[id] = maxEnds(need[id], ends)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(need)) {
		for stream, end := range need[id] {
			path := segmentPath(dir, id, Stream(stream))
			info, err := os.Stat(path)
			switch {
			case errors.Is(err, fs.ErrNotExist) && end == 0:
			case err != nil:
				return v, fmt.Errorf("%w: the index names %s: %w", ErrIndex, path, err)
			case info.Size() < end:
				return v, fmt.Errorf("%w: %s has %d bytes, the index names %d", ErrIndex, path, info.Size(), end)
			default:
				v.Bytes += info.Size()
			}
		}
	}
	return v, nil
}
