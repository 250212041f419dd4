// SPDX-License-Identifier: Apache-2.0

package output

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sort"
	"sync"
	"time"
)

const (
	// noteEvery is how often the sizes of running attempts are noted, and so how exact the times of lines are.
	noteEvery = time.Second
	// timesSuffix follows the name of a segment file in the name of the file with its notes.
	timesSuffix = ".times"
	// noteBytes is the size of a note: an offset in the segment file and a time, both little endian.
	noteBytes = 16
	// fileClockLagMS is how far the time of a file may lie before its write: the kernel takes that of its last
	// tick. Uncorrected, a first line could be older than its process.
	fileClockLagMS = 10
)

// Note says that a stream had Size bytes after a write at AtMS, in Unix milliseconds.
type Note struct{ Size, AtMS int64 }

// Sizes is how much output an attempt has, in bytes by Stream.
type Sizes struct {
	// Timed is the part of All that notes cover: all of it, while the attempt runs.
	All, Timed [2]int64
	// LastMS is the time of the latest note; 0: there is none. Later notes have later times.
	LastMS int64
	// Before has, for each time that was asked for, what the notes before it cover.
	Before [][2]int64
}

// Timekeeper notes when running attempts wrote their output. It works beside the slots, which know nothing of it.
type Timekeeper struct {
	store *Store
	// mu makes one step of looking at an attempt and writing its notes.
	mu sync.Mutex
}

// NewTimekeeper returns the timekeeper of a store, which must have only one.
func NewTimekeeper(s *Store) *Timekeeper { return &Timekeeper{store: s} }

// Run notes the sizes of running attempts until ctx ends.
func (k *Timekeeper) Run(ctx context.Context) {
	tick := time.NewTicker(noteEvery)
	defer tick.Stop()
	var noted map[Ref][2]int64
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			noted = k.noteGrown(noted)
		}
	}
}

// noteGrown notes the running attempts that have grown since its last result.
func (k *Timekeeper) noteGrown(before map[Ref][2]int64) map[Ref][2]int64 {
	now := map[Ref][2]int64{}
	for _, ref := range k.store.runningRefs() {
		info, err := k.store.Lookup(ref)
		if err == nil && info.Live && info.Bytes != before[ref] {
			_, err = k.Sizes(ref, nil)
		}
		if err == nil { // otherwise, as on a full disk, the output gets the time of a later note
			now[ref] = info.Bytes
		}
	}
	return now
}

// Sizes returns the sizes of an attempt's output, now and before some times in Unix milliseconds. If the attempt
// runs, it first notes what is new.
func (k *Timekeeper) Sizes(ref Ref, beforeMS []int64) (Sizes, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := Sizes{Before: make([][2]int64, len(beforeMS))}
	var streams [2]*streamNotes
	for i := range streams {
		n, err := k.openNotes(ref, Stream(i))
		if err != nil {
			return s, err
		}
		defer n.close() //nolint:revive // two files
		last := n.lastNote()
		streams[i], s.All[i], s.Timed[i], s.LastMS = n, n.span.length(), last.Size, max(s.LastMS, last.AtMS)
	}
	// Readers may have seen all output up to LastMS: new output must sort after that.
	earliest := s.LastMS + 1
	for i, n := range streams {
		if n.live && s.All[i] > s.Timed[i] {
			at, err := n.appendNote(earliest)
			if err != nil {
				return s, fmt.Errorf("output: note the time of %s: %w", ref, err)
			}
			s.Timed[i], s.LastMS = s.All[i], max(s.LastMS, at)
		}
		for j, ms := range beforeMS {
			if at := n.searchNotes(func(note Note) bool { return note.AtMS >= ms }); at > n.first {
				s.Before[j][i] = n.readNote(at - 1).Size
			}
		}
	}
	return s, errors.Join(streams[0].err, streams[1].err)
}

// Notes returns the notes that cover the bytes of a stream from offset from up to offset to.
func (k *Timekeeper) Notes(ref Ref, stream Stream, from, to int64) ([]Note, error) {
	n, err := k.openNotes(ref, stream)
	if err != nil {
		return nil, err
	}
	defer n.close()
	var notes []Note
	for i := n.searchNotes(func(note Note) bool { return note.Size > from }); i < n.end && from < to && n.err == nil; i++ {
		note := n.readNote(i)
		notes, from = append(notes, note), note.Size
	}
	return notes, n.err
}

func (k *Timekeeper) openNotes(ref Ref, stream Stream) (*streamNotes, error) {
	sp, live, err := k.store.lookup(ref, stream)
	if err != nil {
		return nil, err
	}
	n := &streamNotes{span: sp, live: live != nil, segmentPath: segmentPath(k.store.dir, sp.segment, stream)}
	if sp.length() == 0 {
		return n, nil
	}
	if n.file, err = os.Open(n.segmentPath + timesSuffix); errors.Is(err, fs.ErrNotExist) {
		return n, nil
	} else if err != nil {
		return nil, err
	}
	info, err := n.file.Stat()
	if err != nil {
		n.close()
		return nil, err
	}
	n.count = int(info.Size() / noteBytes) // the next note overwrites a torn one
	n.end = n.count
	n.first = n.searchNotes(func(note Note) bool { return note.Size > 0 })
	n.end = n.searchNotes(func(note Note) bool { return note.Size > sp.length() })
	return n, nil
}

// streamNotes reads the notes of one stream of an attempt. They ascend in size and time, so a lookup is a
// binary search in the file.
type streamNotes struct {
	span        span
	live        bool
	segmentPath string
	file        *os.File // nil: there are no notes
	// The file has count notes; those from first up to end are the attempt's.
	count, first, end int
	// err is the first error of a read.
	err error
}

func (n *streamNotes) readNote(i int) Note {
	var b [noteBytes]byte
	if _, err := n.file.ReadAt(b[:], int64(i)*noteBytes); err != nil && n.err == nil {
		n.err = err
	}
	return Note{Size: int64(binary.LittleEndian.Uint64(b[:])) - n.span.off, AtMS: int64(binary.LittleEndian.Uint64(b[8:]))}
}

// searchNotes returns the position of the attempt's first note for which f is true, or end.
func (n *streamNotes) searchNotes(f func(Note) bool) int {
	return n.first + sort.Search(n.end-n.first, func(i int) bool { return f(n.readNote(n.first + i)) })
}

func (n *streamNotes) lastNote() Note {
	if n.first == n.end {
		return Note{}
	}
	return n.readNote(n.end - 1)
}

// appendNote notes the end of the span, with the time of the last write but not before earliest, and returns that time.
func (n *streamNotes) appendNote(earliest int64) (int64, error) {
	info, err := os.Stat(n.segmentPath)
	if err != nil {
		return 0, err
	}
	at := max(min(info.ModTime().UnixMilli()+fileClockLagMS, time.Now().UnixMilli()), earliest)
	f, err := os.OpenFile(n.segmentPath+timesSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	n.close()
	n.file = f
	b := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, uint64(n.span.end)), uint64(at))
	if _, err := f.WriteAt(b, int64(n.count)*noteBytes); err != nil {
		return 0, err
	}
	n.count++
	n.end = n.count
	return at, nil
}

func (n *streamNotes) close() {
	if n.file != nil {
		_ = n.file.Close() // WriteAt has reported what could go wrong
	}
}
