// SPDX-License-Identifier: Apache-2.0

package output

import (
	"fmt"
	"math"
	"os"
	"syscall"
)

// Position is where the output of a running attempt lies: what another process
// needs to go on with it.
type Position struct {
	Segment uint32
	// Start are the sizes of the two files when it began.
	Start [2]int64
}

// BeginFiles is Begin for a process that opens the files itself, for appending. It returns their
// paths.
func (s *Slot) BeginFiles(ref Ref) (paths [2]string, at Position, err error) {
	if s.cur != nil {
		return paths, at, fmt.Errorf("output: begin %s: %s has not ended in this slot", ref, s.cur.ref)
	}
	if ref.Index == math.MaxUint64 {
		return paths, at, fmt.Errorf("output: begin %s: the index is out of range", ref)
	}
	if err = s.rotateIfNeeded(); err == nil && s.isSegmentDeleted() {
		s.rotate = true
		err = s.rotateIfNeeded()
	}
	if err != nil {
		return paths, at, fmt.Errorf("output: begin %s: %w", ref, err)
	}
	if err := s.markRunning(ref); err != nil {
		return paths, at, err
	}
	return s.paths, Position{s.seg, s.size}, nil
}

// isSegmentDeleted says whether someone has deleted the segment.
func (s *Slot) isSegmentDeleted() bool {
	for _, fd := range s.files {
		var stat syscall.Stat_t
		if syscall.Fstat(fd, &stat) != nil || stat.Nlink == 0 {
			return true
		}
	}
	return false
}

// Resume makes the slot, which is new, that of an attempt which began with an
// earlier process and runs: it is as after Begin. The segment was
// among Options.Keep.
func (s *Slot) Resume(ref Ref, at Position) error {
	if s.cur != nil || s.seg != 0 {
		return fmt.Errorf("output: resume %s: the slot is in use", ref)
	}
	st := s.store
	var files [2]int
	for i := range files {
		s.paths[i] = st.segmentPath(at.Segment, Stream(i))
		fd, err := openAppend(s.paths[i], 0)
		if err != nil {
			for _, fd := range files[:i] {
				_ = syscall.Close(fd) // nothing was written
			}
			return fmt.Errorf("output: resume %s: %w", ref, err)
		}
		files[i] = fd
	}
	st.mu.Lock()
	st.ensureSegment(at.Segment).current = true
	st.mu.Unlock()
	s.seg, s.files, s.size, s.rotate = at.Segment, files, at.Start, false
	return s.markRunning(ref)
}

// Recover records the output of an attempt that began with an earlier process
// and has ended. next is where the one after it in the segment began; nil: there
// is none, and all that follows is this one's. The segment was among
// Options.Keep.
func (s *Store) Recover(ref Ref, at Position, next *[2]int64) (Info, error) {
	var info Info
	e := entry{index: ref.Index, attempt: ref.Attempt, segment: at.Segment}
	for i := range e.off {
		var end int64
		if next != nil {
			end = next[i]
		} else {
			fi, err := os.Stat(s.segmentPath(at.Segment, Stream(i)))
			if err != nil {
				return info, fmt.Errorf("output: recover %s: %w", ref, err)
			}
			end = fi.Size()
		}
		if at.Start[i] < 0 || end < at.Start[i] || at.Start[i] > math.MaxUint32 {
			return info, fmt.Errorf("output: recover %s: it lies from %d to %d", ref, at.Start[i], end)
		}
		info.Bytes[i] = min(end-at.Start[i], s.opts.MaxBytes)
		e.off[i], e.length[i] = uint32(at.Start[i]), uint32(info.Bytes[i])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return info, ErrClosed
	}
	return info, s.recordAttempt(ref, e)
}
