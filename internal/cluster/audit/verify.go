// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Anchor is a line of the chain: its number and hash.
type Anchor struct {
	Seq  uint64
	Hash string
}

// String is NUMBER:HASH, as ParseAnchor reads it.
func (a Anchor) String() string { return fmt.Sprintf("%d:%s", a.Seq, a.Hash) }

var anchorRE = lazyregexp.New(`^([0-9]{1,19}):([0-9a-f]{64})$`)

// ParseAnchor reads an anchor.
func ParseAnchor(text string) (Anchor, error) {
	m := anchorRE.FindStringSubmatch(text)
	if m == nil {
		return Anchor{}, fmt.Errorf("anchor %q: want NUMBER:HASH, as verify prints it", clip(text))
	}
	n, err := strconv.ParseUint(m[1], 10, 64)
	return Anchor{n, m[2]}, err
}

// Report is what Verify has found.
type Report struct {
	Files, Lines uint64
	// First line of the chain; 1 unless older files were removed.
	First uint64
	// Head is the last line.
	Head Anchor
	// Torn: the last line is not whole. The log is being written, or its
	// coordinator was killed; the next start notes it.
	Torn bool
}

// ChainError identifies the first line that breaks the chain.
type ChainError struct {
	File string
	// Line in the file, from 1.
	Line uint64
	Why  string
}

func (e *ChainError) Error() string { return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Why) }

// ErrAnchor: a line that was there is not there any more, or is another.
var ErrAnchor = errors.New("the anchor is not in the chain: lines were removed or rewritten")

// ErrAnchorTrimmed takes the place of ErrAnchor for a line that the log says it has deleted, to keep Options.KeepBytes.
var ErrAnchorTrimmed = errors.New("the anchor is older than what the log keeps")

// logFile of a log.
type logFile struct {
	name  string
	first uint64
}

func fileName(first uint64) string { return fmt.Sprintf("audit-%020d.jsonl", first) }

var fileRE = lazyregexp.New(`^audit-([0-9]{20})\.jsonl$`)

// listFiles finds the files of a log, oldest first.
func listFiles(dir string) ([]logFile, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []logFile
	for _, e := range entries {
		if m := fileRE.FindStringSubmatch(e.Name()); m != nil {
			n, err := strconv.ParseUint(m[1], 10, 64)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", e.Name(), err)
			}
			files = append(files, logFile{e.Name(), n})
		}
	}
	slices.SortFunc(files, func(a, b logFile) int { return strings.Compare(a.name, b.name) })
	return files, nil
}

// readLines yields the lines of a file. A final partial line is yielded with torn set. A line longer than
// maxLine is an error.
func readLines(path string, yield func(line []byte, torn bool) bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r := bufio.NewReaderSize(f, maxLine)
	for {
		line, err := r.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return fmt.Errorf("%s: a line is longer than %d bytes", path, maxLine)
		case errors.Is(err, io.EOF):
			if len(line) > 0 {
				yield(line, true)
			}
			return nil
		case err != nil:
			return err
		}
		if !yield(bytes.TrimSuffix(line, []byte("\n")), false) {
			return nil
		}
	}
}

// fileEnd describes the end of a log file.
type fileEnd struct {
	lines, seq uint64
	hash       string
	size       int64
	torn       []byte
}

// scanEnd finds the end of a file without verifying it.
func scanEnd(path string) (fileEnd, error) {
	var e fileEnd
	err := readLines(path, func(line []byte, torn bool) bool {
		if torn {
			e.torn = bytes.Clone(line)
			return true
		}
		e.lines++
		e.hash = hashLine(line)
		e.size += int64(len(line)) + 1
		var entry Entry
		if json.Unmarshal(line, &entry) == nil {
			e.seq = entry.Seq
		}
		return true
	})
	return e, err
}

// Verify reads the log of a directory, which may be in use, and returns the first line that breaks the
// chain as a *ChainError. Anchors are lines that must be in the chain.
func Verify(dir string, anchors ...Anchor) (Report, error) {
	for {
		r, err := verifyOnce(dir, slices.Clone(anchors))
		if !errors.Is(err, errVanished) {
			return r, err
		}
	}
}

// errVanished: a listed file is gone, as when the log was trimmed meanwhile.
var errVanished = errors.New("a file of the audit log has vanished")

func hasVanished(path string, err error) bool {
	if !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err = os.Lstat(path) // a dangling link is still there
	return errors.Is(err, fs.ErrNotExist)
}

func verifyOnce(dir string, anchors []Anchor) (Report, error) {
	var r Report
	var trimmedUpTo uint64
	files, err := listFiles(dir)
	if err == nil && len(files) == 0 {
		err = fmt.Errorf("%s: %w: there is no audit log", dir, fs.ErrNotExist)
	}
	if err != nil {
		return r, fmt.Errorf("verify the audit log: %w", err)
	}
	for n, f := range files {
		var line uint64
		var bad error
		fail := func(format string, args ...any) bool {
			bad = &ChainError{File: filepath.Join(dir, f.name), Line: line, Why: fmt.Sprintf(format, args...)}
			return false
		}
		if n > 0 && f.first != r.Head.Seq+1 {
			line = 1
			fail("it begins with line %d of the chain, the file before ends with %d: lines are missing", f.first, r.Head.Seq)
			return r, bad
		}
		err := readLines(filepath.Join(dir, f.name), func(text []byte, torn bool) bool {
			line++
			if torn {
				if r.Torn = n == len(files)-1; !r.Torn {
					return fail("the line is cut off")
				}
				return true
			}
			var e Entry
			if err := json.Unmarshal(text, &e); err != nil {
				return fail("not a line of an audit log: %v", err)
			}
			switch first := r.Lines == 0; {
			case first && e.Seq != f.first:
				return fail("it is numbered %d, the file's name says %d", e.Seq, f.first)
			case first && e.Seq == 1 && e.Prev != genesis:
				return fail("the first line has something before it")
			case !first && e.Seq != r.Head.Seq+1:
				return fail("it is numbered %d, the line before %d: a line is missing or was inserted", e.Seq, r.Head.Seq)
			case !first && e.Prev != r.Head.Hash:
				return fail("the hash of the line before does not match: this line or the one before was changed")
			case first:
				r.First = e.Seq
			}
			if e.Method == trimMethod {
				trimmedUpTo, _ = strconv.ParseUint(e.Object, 10, 64) // 0 excuses nothing
			}
			r.Lines++
			r.Head = Anchor{e.Seq, hashLine(text)}
			anchors = slices.DeleteFunc(anchors, func(a Anchor) bool { return a == r.Head })
			return true
		})
		if hasVanished(filepath.Join(dir, f.name), err) {
			return r, errVanished
		}
		if err = errors.Join(bad, err); err != nil {
			if b, ok := errors.AsType[*ChainError](err); ok {
				return r, b
			}
			return r, fmt.Errorf("verify the audit log: %w", err)
		}
		r.Files++
	}
	for _, a := range anchors {
		if a.Seq >= r.First || a.Seq > trimmedUpTo {
			return r, fmt.Errorf("%w: line %d", ErrAnchor, a.Seq)
		}
	}
	if len(anchors) > 0 {
		return r, fmt.Errorf("%w: line %d, and it begins with line %d", ErrAnchorTrimmed, anchors[0].Seq, r.First)
	}
	return r, nil
}

// Read yields the entries of a directory, oldest first, without verifying them. Malformed lines are
// skipped: Verify finds them. An error is the last element.
func Read(dir string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		files, err := listFiles(dir)
		if err == nil && len(files) == 0 {
			err = fmt.Errorf("%s: %w: there is no audit log", dir, fs.ErrNotExist)
		}
		if err != nil {
			yield(Entry{}, fmt.Errorf("read the audit log: %w", err))
			return
		}
		for _, f := range files {
			more := true
			err := readLines(filepath.Join(dir, f.name), func(line []byte, torn bool) bool {
				var e Entry
				if !torn && json.Unmarshal(line, &e) == nil {
					more = yield(e, nil)
				}
				return more
			})
			if !more {
				return
			}
			if err != nil && !hasVanished(filepath.Join(dir, f.name), err) {
				yield(Entry{}, fmt.Errorf("read the audit log: %w", err))
				return
			}
		}
	}
}
