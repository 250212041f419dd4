// SPDX-License-Identifier: Apache-2.0

package output

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	indexName = "index"
	// The last byte is the version of the format.
	indexMagic = "VLYOUT\x00\x01"
	// batchBytes is how many bytes of records are buffered before a write, and so roughly the size of a
	// frame.
	batchBytes = 32 << 10
	// maxOpenRuns is how many runs of silent attempts stay buffered so that they can still grow.
	maxOpenRuns = 16
	// The index is rewritten when at least minDeadRecords, and more than half of all, belong to removed
	// jobs.
	minDeadRecords = 1024
)

// indexFile is the index file and its write buffer. Guarded by Store.mu.
type indexFile struct {
	path string
	file *os.File
	// size is the length of the valid part of the file. Frames are written at this offset, so the next
	// write overwrites a partial one.
	size int64
	w    frameWriter
	// silent are the buffered runs of attempts without output.
	silent []record
	// records counts the written and buffered records, and deadRecords those of removed jobs.
	records, deadRecords int
	// rewrites counts how often the file was replaced.
	rewrites int
}

// frameWriter lays records out in frames.
type frameWriter struct {
	buf []byte
	// frame is where the frame under construction begins; len(buf): none is.
	frame int
}

func (w *frameWriter) put(r *record) {
	if w.frame == len(w.buf) {
		w.buf = append(w.buf, make([]byte, frameHeader)...)
	}
	w.buf = r.encode(w.buf)
	if len(w.buf)-w.frame >= batchBytes {
		w.seal()
	}
}

func (w *frameWriter) seal() {
	if w.frame == len(w.buf) {
		return
	}
	header, payload := w.buf[w.frame:], w.buf[w.frame+frameHeader:]
	binary.LittleEndian.PutUint32(header, uint32(len(payload)))
	binary.LittleEndian.PutUint32(header[4:], crc32.Checksum(payload, castagnoli))
	w.frame = len(w.buf)
}

// open reads or creates the file, calls apply for each record, and truncates a torn tail.
func (x *indexFile) open(path string, apply func(*record)) error {
	x.path = path
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	x.file = f
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(b) < len(indexMagic) && string(b) == indexMagic[:len(b)] {
		// The file is new, or its creation was interrupted.
		if _, err := f.WriteAt([]byte(indexMagic), 0); err != nil {
			return err
		}
		x.size = int64(len(indexMagic))
		return nil
	}
	if len(b) < len(indexMagic) || string(b[:len(indexMagic)]) != indexMagic {
		return errors.New("index has an unsupported version; move the directory away to start empty")
	}
	jobs := make(map[uint64]int)
	good := decodeFrames(b[len(indexMagic):], func(r *record) {
		x.records++
		if r.kind == kindRemoved {
			x.deadRecords += jobs[r.job] + 1
			delete(jobs, r.job)
		} else {
			jobs[r.job]++
		}
		apply(r)
	})
	x.size = int64(len(indexMagic) + good)
	if x.size < int64(len(b)) {
		return f.Truncate(x.size)
	}
	return nil
}

// append buffers a record, and writes when the buffer is full.
func (x *indexFile) append(r *record) error {
	if r.kind == kindRemoved {
		// Buffered runs may belong to the job, and must precede its removal.
		x.closeRuns()
	}
	x.put(r)
	return x.flushIfFull()
}

// appendSilent is append for one silent attempt; successive ones become one
// record.
func (x *indexFile) appendSilent(job uint64, attempt uint32, index uint64) error {
	for i := range x.silent {
		r := &x.silent[i]
		switch {
		case r.job != job || r.attempt != attempt:
			continue
		case index == r.first+r.count && r.count < math.MaxUint64-r.first:
			r.count++
			return nil
		case r.first > 0 && index == r.first-1:
			r.first--
			r.count++
			return nil
		}
	}
	if len(x.silent) == maxOpenRuns {
		x.closeRuns()
	}
	x.silent = append(x.silent, record{kind: kindSilent, job: job, attempt: attempt, first: index, count: 1})
	return x.flushIfFull()
}

func (x *indexFile) put(r *record) {
	x.w.put(r)
	x.records++
}

func (x *indexFile) closeRuns() {
	for i := range x.silent {
		x.put(&x.silent[i])
	}
	x.silent = x.silent[:0]
}

func (x *indexFile) flushIfFull() error {
	if len(x.w.buf) < batchBytes {
		return nil
	}
	return x.flush()
}

// flush writes the buffered records. After an error they stay buffered for the next flush.
func (x *indexFile) flush() error {
	x.closeRuns()
	x.w.seal()
	if len(x.w.buf) == 0 {
		return nil
	}
	if _, err := x.file.WriteAt(x.w.buf, x.size); err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	x.size += int64(len(x.w.buf))
	x.w.buf, x.w.frame = x.w.buf[:0], 0
	return nil
}

// isWorthRewriting says whether most of the file is about removed jobs.
func (x *indexFile) isWorthRewriting() bool {
	return x.deadRecords >= minDeadRecords && x.deadRecords > x.records/2
}

// rewrite atomically and durably replaces the file with the records that each yields, which must include
// the buffered ones.
func (x *indexFile) rewrite(each func(put func(*record))) error {
	f, err := atomicfile.Create(x.path, 0o600)
	if err != nil {
		return fmt.Errorf("rewrite index: %w", err)
	}
	defer f.Discard()
	size := int64(0)
	records := 0
	var w frameWriter
	write := func(b []byte) {
		if err != nil {
			return
		}
		var n int
		n, err = f.Write(b)
		size += int64(n)
	}
	write([]byte(indexMagic))
	each(func(r *record) {
		w.put(r)
		records++
		if w.frame == len(w.buf) {
			write(w.buf)
			w.buf, w.frame = w.buf[:0], 0
		}
	})
	w.seal()
	write(w.buf)
	if err == nil {
		err = f.Sync()
	}
	// Open the new file before it replaces the old one, since opening may fail.
	var file *os.File
	if err == nil {
		file, err = os.OpenFile(f.Name(), os.O_RDWR, 0)
	}
	if err == nil {
		if err = f.CommitNoSync(); err != nil {
			_ = file.Close()
		}
	}
	if err != nil {
		return fmt.Errorf("rewrite index: %w", err)
	}
	_ = x.file.Close() // the replaced file
	x.file, x.size, x.records, x.deadRecords = file, size, records, 0
	x.rewrites++
	x.w, x.silent = frameWriter{}, nil
	if err := atomicfile.SyncPath(filepath.Dir(x.path)); err != nil {
		return fmt.Errorf("rewrite index: %w", err)
	}
	return nil
}

func (x *indexFile) close() error {
	if x.file == nil {
		return nil
	}
	err := x.file.Close()
	x.file = nil
	return err
}

// IndexPaths returns the files of the store in dir that a process writes at positions of its own choice.
func IndexPaths(dir string) []string {
	return []string{filepath.Join(dir, indexName), filepath.Join(dir, unfinishedName)}
}
