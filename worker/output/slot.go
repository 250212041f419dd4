// SPDX-License-Identifier: Apache-2.0

package output

import (
	"fmt"
	"math"
	"os"
	"syscall"
)

// Slot writes the output of one attempt at a time. Its methods belong to one
// goroutine.
type Slot struct {
	store *Store
	// seg is the current segment; 0: none yet, the first Begin makes it.
	seg   uint32
	paths [2]string
	// files are descriptors of it for appending, open as long as it is current.
	files [2]int
	// size is the size of the files at the last End. Unless rotate is set, only the next attempt appends
	// to them.
	size [2]int64
	// rotate is set if a leftover process may still write to the segment, or the segment was deleted.
	rotate bool
	// running is the running attempt. Written under Store.mu: Close leaves the
	// files of a busy slot to its End.
	running *liveAttempt
	// spare is an ended attempt without followers, which the next Begin reuses.
	spare *liveAttempt
	// keepOpen: see KeepOpen.
	keepOpen bool
	// last is the attempt that ended last, and lastStart where its output begins. Only if hasLast.
	last      Ref
	lastStart [2]int64
	hasLast   bool
}

// liveAttempt is a running execution. Fields but done and ended are written before
// it is published in Store.live.
type liveAttempt struct {
	ref   Ref
	seg   uint32
	start [2]int64
	// done is made by the first follower and closed when the attempt ends.
	done  chan struct{}
	ended bool
	// listed is set if the attempt is in Store.unfinished, at this row.
	listed bool
	row    int
}

// end wakes followers. With Store.mu held.
func (a *liveAttempt) end() {
	a.ended = true
	if a.done != nil {
		close(a.done)
	}
}

// Path is the file that the attempt in the slot appends one of its streams to.
func (s *Slot) Path(stream Stream) string { return s.paths[stream] }

// Begin starts an attempt and returns the descriptors to which its output is appended until End. They
// belong to the slot: a task must not get them, since it could truncate the output of others. It returns
// ErrRunning while the same attempt runs in another slot.
func (s *Slot) Begin(ref Ref) (stdout, stderr int, err error) {
	if _, _, err := s.BeginFiles(ref); err != nil {
		return 0, 0, err
	}
	return s.files[0], s.files[1], nil
}

// KeepOpen lets several processes share the output of one attempt: until StopKeepingOpen, End does not end it,
// and Begin continues it.
func (s *Slot) KeepOpen() { s.keepOpen = true }

// StopKeepingOpen undoes KeepOpen. End must follow if IsOpen.
func (s *Slot) StopKeepingOpen() { s.keepOpen = false }

// IsOpen reports whether an attempt has begun and not ended.
func (s *Slot) IsOpen() bool { return s.running != nil }

// Continue begins an attempt for a process that has written the output of the last one, and goes on. It gets
// all that was written since that ended.
func (s *Slot) Continue(ref Ref) error {
	if s.running != nil || !s.hasLast {
		return fmt.Errorf("output: continue with %s: no attempt has just ended in this slot", ref)
	}
	return s.markRunning(ref)
}

// ExtendLast adds what was written since the last attempt ended to that. It does nothing while one runs.
func (s *Slot) ExtendLast() error {
	if s.running != nil || !s.hasLast || !s.hasGrown() {
		return nil
	}
	s.size = s.lastStart
	if err := s.markRunning(s.last); err != nil {
		s.rotate = true
		return err
	}
	_, err := s.End(false)
	return err
}

func (s *Slot) hasGrown() bool {
	for i, fd := range s.files {
		var stat syscall.Stat_t
		if syscall.Fstat(fd, &stat) == nil && stat.Size > s.size[i] {
			return true
		}
	}
	return false
}

// markRunning registers the attempt as the one that runs in this slot.
func (s *Slot) markRunning(ref Ref) error {
	a := s.spare
	if a == nil {
		a = &liveAttempt{}
	}
	s.spare = nil
	*a = liveAttempt{ref: ref, seg: s.seg, start: s.size}
	st := s.store
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.closed {
		return ErrClosed
	}
	if _, running := st.live[ref]; running {
		return fmt.Errorf("output: begin %s: %w", ref, ErrRunning)
	}
	st.live[ref] = a
	st.endAnnouncement(ref)
	s.running = a
	return nil
}

// rotateIfNeeded moves on to a new segment if need be.
func (s *Slot) rotateIfNeeded() error {
	st := s.store
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.closed {
		return ErrClosed
	}
	if s.seg != 0 && !s.rotate && s.size[0] < st.opts.SegmentBytes && s.size[1] < st.opts.SegmentBytes &&
		// If all its jobs were removed, rotate to free the space.
		(st.segments[s.seg].entries > 0 || s.size == [2]int64{}) {
		return nil
	}
	if err := s.leaveSegment(); err != nil {
		return err
	}
	if err := st.restoreDir(); err != nil {
		return err
	}
	id := st.nextSeg
	st.nextSeg++
	var files [2]int
	for i := range files {
		path := segmentPath(st.dir, id, Stream(i))
		s.paths[i] = path
		fd, err := openAppend(path, syscall.O_CREAT|syscall.O_EXCL)
		if err != nil {
			for _, fd := range files[:i] {
				_ = syscall.Close(fd) // nothing was written
			}
			return err
		}
		files[i] = fd
	}
	st.ensureSegment(id).current = true
	s.seg, s.files, s.size, s.rotate = id, files, [2]int64{}, false
	return nil
}

// leaveSegment closes the current segment and deletes it if it has no entries. With Store.mu held.
func (s *Slot) leaveSegment() error {
	if s.seg == 0 {
		return nil
	}
	for _, fd := range s.files {
		_ = syscall.Close(fd) // write errors were reported by the writes
	}
	id := s.seg
	s.seg, s.hasLast = 0, false
	seg := s.store.segments[id]
	seg.current = false
	if seg.entries > 0 {
		return nil
	}
	return s.store.deleteSegment(id)
}

// End records the output of the attempt, all of which must have been written. stragglers says that a
// leftover process may write more; the slot then moves to a new segment. After an error this attempt's
// output is lost, and the slot stays usable.
func (s *Slot) End(stragglers bool) (Info, error) {
	a := s.running
	if a == nil {
		return Info{}, fmt.Errorf("output: end: no attempt was begun in this slot")
	}
	if s.keepOpen && !stragglers {
		return Info{}, nil
	}
	st := s.store
	e := entry{index: a.ref.Index, attempt: a.ref.Attempt, segment: a.seg}
	var statErr error
	var size [2]int64
	for i := range size {
		size[i], statErr = s.sizeAndTrim(i, a.start[i], stragglers)
		if statErr != nil {
			break
		}
	}
	if statErr != nil {
		stragglers = true // the size is not known: begin afresh
		size = a.start
	}
	s.rotate = stragglers
	s.last, s.lastStart, s.hasLast = a.ref, a.start, !stragglers
	s.size = size
	e.off = [2]uint32{uint32(a.start[0]), uint32(a.start[1])}
	e.length = [2]uint32{
		uint32(min(size[0]-a.start[0], st.opts.MaxBytes)),
		uint32(min(size[1]-a.start[1], st.opts.MaxBytes)),
	}

	st.mu.Lock()
	defer st.mu.Unlock()
	s.running = nil
	if st.closed {
		_ = s.leaveSegment() // Open deletes what is left
		return Info{}, ErrClosed
	}
	delete(st.live, a.ref)
	var err error
	if statErr == nil {
		err = st.recordAttempt(a.ref, e)
	}
	if a.listed {
		// On a full disk the attempt is still recorded in memory, and the next Flush has the error.
		_, _ = st.index.flush(), st.unfinished.remove(a)
	}
	followed := a.done != nil
	a.end()
	if !followed {
		s.spare = a
	}
	if statErr != nil {
		return Info{}, fmt.Errorf("output: end %s: %w", a.ref, statErr)
	}
	if err != nil {
		return Info{}, fmt.Errorf("output: end %s: %w", a.ref, err)
	}
	return Info{Bytes: [2]int64{int64(e.length[0]), int64(e.length[1])}}, nil
}

// sizeAndTrim returns the size of a file after the attempt that began at start. It cuts off what
// exceeds MaxBytes, unless a process still holds the file.
func (s *Slot) sizeAndTrim(i int, start int64, held bool) (int64, error) {
	var stat syscall.Stat_t
	if err := syscall.Fstat(s.files[i], &stat); err != nil {
		return 0, os.NewSyscallError("fstat", err)
	}
	limit := start + s.store.opts.MaxBytes
	switch {
	case stat.Size < start:
		return 0, fmt.Errorf("segment %d shrank from %d to %d bytes", s.seg, start, stat.Size)
	case stat.Size > limit && !held:
		if err := os.Truncate(segmentPath(s.store.dir, s.seg, Stream(i)), limit); err != nil {
			return 0, err
		}
		return limit, nil
	}
	return stat.Size, nil
}

// Position is where the output of a running attempt begins: what the next worker process needs to take it
// over.
type Position struct {
	Segment uint32
	// Start are the sizes of the two files when it began.
	Start [2]int64
}

// BeginFiles is Begin for a process that opens the files itself, for appending. It returns their
// paths.
func (s *Slot) BeginFiles(ref Ref) (paths [2]string, at Position, err error) {
	if s.keepOpen && s.running != nil && s.running.ref == ref {
		return s.paths, Position{s.seg, s.size}, nil
	}
	if s.running != nil {
		return paths, at, fmt.Errorf("output: begin %s: %s has not ended in this slot", ref, s.running.ref)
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

// Resume takes over, in a new slot, an attempt that an earlier worker process began and that still runs.
// The slot is then as after Begin. The segment must be in Options.Keep.
func (s *Slot) Resume(ref Ref, at Position) error {
	if s.running != nil || s.seg != 0 {
		return fmt.Errorf("output: resume %s: the slot is in use", ref)
	}
	st := s.store
	var files [2]int
	for i := range files {
		s.paths[i] = segmentPath(st.dir, at.Segment, Stream(i))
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
