// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Record is one record of a data set.
type Record struct {
	Index uint64
	// File is the absolute path of the record's file; for FILES, the record
	// itself.
	File string
	// Raw is the record as it is in the file, without its line end; for FILES
	// the absolute path. Valid until the Reader's next call.
	Raw []byte
	// LINES: line. CSV: the columns, as strings. JSONL: the top-level members;
	// null is absent, objects and arrays are compact JSON text. FILES: path
	// (absolute), file (as in the manifest: relative when below the job file's
	// directory), stem (the name without its last extension).
	Point Point
}

// Reader reads the records of a data set, one file open at a time. Consecutive
// records are read sequentially; any other costs reading at most k records from
// a mark of the offset index. A Reader belongs to one goroutine.
type Reader struct {
	m   *Manifest
	dir string
	// copies, if set, is read in place of the files; see MatchesCopies.
	copies map[string]io.ReaderAt
	// open, if set, replaces os.Open.
	open func(name string) (*os.File, error)

	file int // the open file; -1: none
	f    *os.File
	scan *recordScanner
	next uint64    // number in the file of the record that scan reads next
	last rawRecord // record next-1 when held is true
	held bool

	path   []byte // FILES: the raw record
	fields [][]byte
}

// OpenFilesWith makes the reader call open in place of os.Open, so that a worker can refuse a file.
func (r *Reader) OpenFilesWith(open func(name string) (*os.File, error)) { r.open = open }

// Close closes the open file.
func (r *Reader) Close() error {
	f := r.f
	r.f, r.file, r.held = nil, -1, false
	if f == nil {
		return nil
	}
	return f.Close()
}

// File returns the absolute path of record i for FILES, and "" for the other
// formats.
func (r *Reader) File(i uint64) string {
	if r.m.hasData() || i >= r.m.records {
		return ""
	}
	return r.m.resolve(r.dir, int(i))
}

// Manifest is what the Reader was opened from.
func (r *Reader) Manifest() *Manifest { return r.m }

// Record reads record i. It blocks on the file system. A file that has changed
// since the manifest was built is an *Error that says what differs.
func (r *Reader) Record(i uint64) (Record, error) {
	raw, f, err := r.readRaw(i)
	if err != nil {
		return Record{}, err
	}
	rec := Record{Index: i, File: r.m.resolve(r.dir, f), Raw: raw}
	if rec.Point, err = r.parsePoint(raw, f); err != nil {
		return Record{}, r.recordError(f, i, err)
	}
	return rec, nil
}

func (r *Reader) recordError(f int, i uint64, err error) error {
	var user *Error
	var line *lineError
	switch {
	case errors.As(err, &user):
		return err
	case errors.As(err, &line):
		err = errors.New(line.msg) // lines were counted from a mark
	}
	return &Error{Path: "map.over", Value: r.m.files[f].path, Msg: fmt.Sprintf("record %d", i), Err: err, Offset: -1}
}

// readRaw returns record i and the number of its file.
func (r *Reader) readRaw(i uint64) ([]byte, int, error) {
	if i >= r.m.records {
		return nil, 0, fmt.Errorf("record %d: the data set has %d", i, r.m.records)
	}
	if !r.m.hasData() {
		f := int(i)
		name := r.m.resolve(r.dir, f)
		info, err := os.Stat(name)
		if err != nil {
			if elsewhere := NotOnThisNode(filepath.Dir(name)); elsewhere != nil {
				return nil, 0, elsewhere
			}
			return nil, 0, &Error{Path: "map.over", Value: r.m.files[f].path, Msg: "cannot be read any more", Err: err, Offset: -1}
		}
		if err := checkInfo(info, r.m.files[f]); err != nil {
			return nil, 0, err
		}
		r.path = append(r.path[:0], name...)
		return r.path, f, nil
	}
	f := r.m.fileOf(i)
	n := i - r.m.data[f].first // number in the file
	if r.file == f && r.held && n+1 == r.next {
		return r.last.raw, f, nil
	}
	if err := r.seek(f, n); err != nil {
		return nil, f, r.recordError(f, i, err)
	}
	for {
		r.held = false
		rec, err := r.scan.next()
		if err != nil {
			// The file is unchanged, so the error is not about its content.
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("the file ends after %d records, the manifest has %d", r.next, r.m.data[f].n)
			}
			return nil, f, r.recordError(f, i, errors.Join(err, r.Close()))
		}
		r.next++
		if r.next == n+1 {
			r.last, r.held = rec, true
			return rec.raw, f, nil
		}
	}
}

// seek positions the scanner at record n of file f, or shortly before it.
func (r *Reader) seek(f int, n uint64) error {
	if r.file != f && r.copies == nil {
		if err := r.Close(); err != nil {
			return err
		}
		name := r.m.resolve(r.dir, f)
		info, err := os.Stat(name)
		if err != nil {
			if elsewhere := NotOnThisNode(name); elsewhere != nil {
				return elsewhere
			}
			return err
		}
		// Check before opening: a named pipe in its place would block Open.
		if err := checkInfo(info, r.m.files[f]); err != nil {
			return err
		}
		open := os.Open
		if r.open != nil {
			open = r.open
		}
		file, err := open(name)
		if err != nil {
			return err
		}
		if err := checkFile(file, r.m.files[f]); err != nil {
			return errors.Join(err, file.Close())
		}
		r.f, r.file = file, f
	} else if r.file == f && r.next <= n && n-r.next <= n%r.m.index.every {
		return nil // reading on is no slower than seeking
	}
	off, first := r.m.data[f].start, uint64(0)
	if k := n / r.m.index.every; k > 0 {
		off, first = r.m.index.ofFile(f)[k-1], k*r.m.index.every
	}
	r.next, r.held = first, false
	if file := r.m.files[f]; r.copies != nil {
		r.file = f
		r.scan.reset(io.NewSectionReader(r.copies[file.path], int64(off), file.size-int64(off)), int64(off))
		return nil
	}
	if _, err := r.f.Seek(int64(off), io.SeekStart); err != nil {
		return errors.Join(err, r.Close())
	}
	r.scan.reset(&unchangedReader{r.f, r.m.files[f]}, int64(off))
	return nil
}

// NotOnThisNode returns an error if this machine lacks the data set. The error
// is the same for all records.
func NotOnThisNode(path string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errAt("map.over", "", "this node does not have the data, which has to be on a shared file system: no such file: %s", path)
}

// unchangedReader checks after each read that the file is still the manifest's:
// a Reader may live for hours.
type unchangedReader struct {
	f    *os.File
	want manifestFile
}

func (u *unchangedReader) Read(p []byte) (int, error) {
	n, err := u.f.Read(p)
	if changed := checkFile(u.f, u.want); changed != nil {
		return 0, changed
	}
	return n, err
}

func checkFile(f *os.File, want manifestFile) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return checkInfo(info, want)
}

// CheckUnchanged returns an *Error that says what differs if a file of a data set is
// not as it was listed. modTime is in Unix nanoseconds.
func CheckUnchanged(info os.FileInfo, name string, size, modTime int64) error {
	return checkInfo(info, manifestFile{name, size, modTime})
}

func checkInfo(info os.FileInfo, want manifestFile) error {
	if !info.Mode().IsRegular() {
		return errAt("map.over", want.path, "is no regular file any more (%s)", info.Mode().Type())
	}
	if info.Size() != want.size {
		return errAt("map.over", want.path, "the file has changed since it was listed for this job: size %d, was %d", info.Size(), want.size)
	}
	if mtime := info.ModTime().UnixNano(); mtime != want.mtime {
		return errAt("map.over", want.path, "the file has changed since it was listed for this job: modified %s, was %s",
			formatModTime(mtime), formatModTime(want.mtime))
	}
	return nil
}

func formatModTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

// parsePoint parses a raw record of file f.
func (r *Reader) parsePoint(raw []byte, f int) (Point, error) {
	m := r.m
	switch m.format {
	case volleyv1.MapFormat_MAP_FORMAT_FILES:
		base := filepath.Base(m.files[f].path)
		stem := base[:len(base)-len(filepath.Ext(base))]
		if stem == "" {
			stem = base // ".profile"
		}
		return Point{m.params, []Value{StringValue(string(raw)), StringValue(m.files[f].path), StringValue(stem)}}, nil
	case volleyv1.MapFormat_MAP_FORMAT_CSV:
		fields, err := csvFields(r.fields[:0], raw, m.comma)
		r.fields = fields
		if err != nil {
			return Point{}, err
		}
		if len(fields) != len(m.params.list) {
			return Point{}, fmt.Errorf("%d fields, the header has %d", len(fields), len(m.params.list))
		}
		values := make([]Value, len(fields))
		for i, field := range fields {
			values[i] = StringValue(string(field))
		}
		return Point{m.params, values}, nil
	case volleyv1.MapFormat_MAP_FORMAT_JSONL:
		return m.jsonPoint(raw)
	}
	return Point{m.params, []Value{StringValue(string(raw))}}, nil
}

// WriteRecords writes the records of run as a file of the data set's format:
// lines, JSON lines, CSV with the header, and for FILES the absolute paths, one
// per line. Line ends are "\n".
func WriteRecords(w io.Writer, r *Reader, run Run) error {
	if err := r.m.checkRun(run); err != nil {
		return err
	}
	out := bufio.NewWriterSize(w, 64<<10)
	line := func(b []byte) error {
		if _, err := out.Write(b); err != nil {
			return err
		}
		return out.WriteByte('\n')
	}
	if r.m.format == volleyv1.MapFormat_MAP_FORMAT_CSV {
		if err := line(r.m.header); err != nil {
			return fmt.Errorf("write records: %w", err)
		}
	}
	for i := run.First; i < run.End(); i++ {
		raw, f, err := r.readRaw(i)
		if err != nil {
			return err
		}
		if !r.m.hasData() && bytes.IndexByte(raw, '\n') >= 0 {
			return errAt("map.over", r.m.files[f].path, "the name of this file has a line end: it cannot be one line of a list")
		}
		if err := line(raw); err != nil {
			return fmt.Errorf("write records: %w", err)
		}
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write records: %w", err)
	}
	return nil
}

// The first byte of what AppendIdentity appends: version and kind.
const (
	identityRecords = 1
	identityFiles   = 2
)

// AppendIdentity appends the identity of the records of run, 33 bytes: a kind
// and a SHA-256. Records are identified by their content (and a CSV's header)
// regardless of position, so that a growing data set keeps its earlier results.
// Files are identified by relative path, size and modification time, since
// hashing a terabyte of images at each submit is too slow.
func (r *Reader) AppendIdentity(dst []byte, run Run) ([]byte, error) {
	if err := r.m.checkRun(run); err != nil {
		return dst, err
	}
	h := sha256.New()
	var length, meta [2 * binary.MaxVarintLen64]byte
	part := func(b []byte) {
		h.Write(binary.AppendUvarint(length[:0], uint64(len(b))))
		h.Write(b)
	}
	kind := byte(identityRecords)
	h.Write([]byte{byte(r.m.format), r.m.comma})
	part(r.m.header)
	if r.m.hasData() {
		for i := run.First; i < run.End(); i++ {
			raw, _, err := r.readRaw(i)
			if err != nil {
				return dst, err
			}
			part(raw)
		}
	} else {
		kind = identityFiles
		for _, f := range r.m.files[run.First:run.End()] {
			part([]byte(f.path))
			part(binary.AppendVarint(binary.AppendUvarint(meta[:0], uint64(f.size)), f.mtime))
		}
	}
	return h.Sum(append(dst, kind)), nil
}
