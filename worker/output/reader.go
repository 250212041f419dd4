// SPDX-License-Identifier: Apache-2.0

package output

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
)

// readerFiles is how many segment files a Reader keeps open.
const readerFiles = 64

// Reader reads the output of many attempts, and keeps their segment files open between reads.
type Reader struct {
	mu    sync.Mutex
	store *Store
	index os.FileInfo // of the index file when it was loaded; nil: the reader belongs to an open Store
	files map[segmentFile]*os.File
	buf   []byte
}

type segmentFile struct {
	segment uint32
	stream  Stream
}

// OpenReader reads the output of ended attempts in a directory that another process may be writing.
// Unlike Open it changes nothing there. It returns fs.ErrNotExist if there is no index.
func OpenReader(dir string) (*Reader, error) {
	r := (&Store{dir: dir}).NewReader()
	if err := r.loadIndex(); err != nil {
		return nil, fmt.Errorf("output: read %s: %w", dir, err)
	}
	return r, nil
}

// BytesByJob returns the size of the output of ended attempts in a directory, which it reads as OpenReader does.
func BytesByJob(dir string) (map[uint64]int64, error) {
	r, err := OpenReader(dir)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	sizes := map[uint64]int64{}
	for id, j := range r.store.jobs {
		for e := range j.entries.valuesFrom(0) {
			sizes[id] += int64(e.length[Stdout]) + int64(e.length[Stderr])
		}
	}
	return sizes, nil
}

// loadIndex reads the index. What a writer has not finished is left out.
func (r *Reader) loadIndex() error {
	s := &Store{dir: r.store.dir, catalog: newCatalog()}
	path := filepath.Join(s.dir, indexName)
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(b) >= len(indexMagic) {
		if string(b[:len(indexMagic)]) != indexMagic {
			return fmt.Errorf("%w: %s is not an index of this version", ErrIndex, path)
		}
		decodeFrames(b[len(indexMagic):], s.apply)
	}
	r.store, r.index = s, info
	return nil
}

// find looks an attempt up, and reads the index again if it is not found and the file has changed.
func (r *Reader) find(ref Ref, stream Stream) (span, error) {
	sp, _, err := r.store.lookup(ref, stream)
	if r.index == nil || !errors.Is(err, ErrNotFound) {
		return sp, err
	}
	now, serr := os.Stat(filepath.Join(r.store.dir, indexName))
	if serr != nil || os.SameFile(now, r.index) && now.Size() == r.index.Size() {
		return sp, err
	}
	if err := r.loadIndex(); err != nil {
		return sp, err
	}
	sp, _, err = r.store.lookup(ref, stream)
	return sp, err
}

// Read calls fn with an attempt's output from byte `from` on; below 0 only with the last
// -from bytes. position is where the slice ends in the stream. The slice is only valid
// during the call, which may not use the reader. ErrNotFound: there is no such attempt
// here, or it was removed.
func (r *Reader) Read(ref Ref, stream Stream, from int64, fn func(b []byte, position int64) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	sp, err := r.find(ref, stream)
	if err != nil {
		return err
	}
	start := sp.off
	sp.skip(from)
	if sp.off == sp.end {
		return nil
	}
	f, err := r.openSegmentFile(ref, segmentFile{sp.segment, stream})
	if err != nil {
		return err
	}
	for sp.off < sp.end {
		n, err := f.ReadAt(r.buf[:min(int64(len(r.buf)), sp.end-sp.off)], sp.off)
		if n > 0 {
			sp.off += int64(n)
			if err := fn(r.buf[:n], sp.off-start); err != nil {
				return err
			}
			continue
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("%s: the last %d bytes are missing: %w", ref, sp.end-sp.off, err)
	}
	return nil
}

// Notes is Timekeeper.Notes for an attempt that Read has found.
func (r *Reader) Notes(ref Ref, stream Stream, from, to int64) ([]Note, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return (&Timekeeper{store: r.store}).Notes(ref, stream, from, to)
}

// openSegmentFile returns a file that stays open, since the next attempt's output is usually in it too.
func (r *Reader) openSegmentFile(ref Ref, k segmentFile) (*os.File, error) {
	if f := r.files[k]; f != nil {
		return f, nil
	}
	f, err := openSegment(r.store.dir, ref, k.segment, k.stream)
	if err != nil {
		return nil, err
	}
	if len(r.files) >= readerFiles {
		r.closeFiles()
	}
	r.files[k] = f
	return f, nil
}

func (r *Reader) closeFiles() {
	for k, f := range r.files {
		_ = f.Close() // only read
		delete(r.files, k)
	}
}

// Close closes the files.
func (r *Reader) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeFiles()
}
