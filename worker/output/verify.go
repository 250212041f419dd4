// SPDX-License-Identifier: Apache-2.0

package output

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// ErrIndex: the index is damaged, or names output that is not there.
var ErrIndex = errors.New("damaged output")

// VerifyResult is what Verify has read.
type VerifyResult struct {
	// Attempts whose output is kept, those that wrote nothing included.
	Attempts uint64
	// Torn bytes at the end of the index: the next Open cuts them off, and what
	// they were about is not found.
	Torn int64
	// Bytes of all segments.
	Bytes int64
}

// Verify reads the index of a store, every checksum of it, and looks whether
// the segments have what it says. It writes nothing. While a worker has the
// store open, the newest records may not be in it yet. A store that does not
// exist is empty.
func Verify(dir string) (v VerifyResult, err error) {
	b, err := os.ReadFile(filepath.Join(dir, indexName))
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	}
	if err != nil {
		return v, fmt.Errorf("read index: %w", err)
	}
	if len(b) < len(indexMagic) && string(b) == indexMagic[:len(b)] {
		return v, nil // torn at birth
	}
	if len(b) < len(indexMagic) || string(b[:len(indexMagic)]) != indexMagic {
		return v, fmt.Errorf("%w: %s is not an index of this version", ErrIndex, filepath.Join(dir, indexName))
	}
	// How far each segment must reach, for each job: those of removed jobs do
	// not count.
	type extent struct{ end [2]int64 }
	jobs := map[uint64]map[uint32]extent{}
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
				jobs[r.job] = map[uint32]extent{}
			}
			x := jobs[r.job][r.entry.segment]
			for i := range x.end {
				x.end[i] = max(x.end[i], int64(r.entry.off[i])+int64(r.entry.length[i]))
			}
			jobs[r.job][r.entry.segment] = x
		}
	})
	v.Torn = int64(len(b) - len(indexMagic) - good)
	for _, n := range attempts {
		v.Attempts += n
	}
	need := map[uint32][2]int64{}
	for _, segments := range jobs {
		for id, x := range segments {
			end := need[id]
			for i := range end {
				end[i] = max(end[i], x.end[i])
			}
			need[id] = end
		}
	}
	var ids []uint32
	for id := range need {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		for stream, end := range need[id] {
			path := (&Store{dir: dir}).segmentPath(id, Stream(stream))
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
