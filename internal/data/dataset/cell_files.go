// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cellFilesVersion is the first byte of the blob DataSet.cell_files.
const cellFilesVersion = 1

// FileKind says where the content of a file is.
type FileKind int

// The kinds of files.
const (
	// NoFile is that of an empty cell, or of one whose file the submit has not found.
	NoFile FileKind = iota
	LocalFile
	// SentFile is a local file of the submitter, which comes from Set.WriteCopy.
	SentFile
	S3Object
	WebFile
)

// KindOfCell returns what the text of a cell would name: any kind but SentFile.
func KindOfCell(text string) FileKind {
	text = normalizeURL(text)
	switch {
	case strings.TrimSpace(text) == "":
		return NoFile
	case remote.IsURL(text):
		return S3Object
	case strings.HasPrefix(text, "http://"), strings.HasPrefix(text, "https://"):
		return WebFile
	}
	return LocalFile
}

// cellFiles has the files that the cells of Map.file_columns name. The cell of a record in column c has the number
// record*len(columns) + c.
type cellFiles struct {
	columns []string
	// list has an entry for each cell. Its name is a URL, a path as in listedFile, or empty.
	list fileList
	// problems say by cell why the submit has found no file.
	problems map[uint64]string
	// counts has the number of the cells of each kind.
	counts [WebFile + 1]uint64

	dir string // the submitter's
	// pathHashes returns those of the absolute paths of all local cells, sorted.
	pathHashes func() []uint64
	// sent reads the local files; nil: they are read in place.
	sent *bundle.Reader
}

var pathSeed = maphash.MakeSeed()

// encode returns the parts of the binary form: a version byte, then varints and texts. The counts; the entries; the
// number of problems, and for each the distance from the last and its text, which is empty if it is repeated.
func (c *cellFiles) encode() [][]byte {
	head := []byte{cellFilesVersion}
	for _, count := range c.counts {
		head = binary.AppendUvarint(head, count)
	}
	tail := binary.AppendUvarint(nil, uint64(len(c.problems)))
	var last uint64
	var lastText string
	for _, cell := range slices.Sorted(maps.Keys(c.problems)) {
		text := c.problems[cell]
		tail = binary.AppendUvarint(tail, cell-last)
		if text == lastText {
			tail = appendText(tail, "")
		} else {
			tail = appendText(tail, text)
		}
		last = cell
		lastText = text
	}
	return [][]byte{head, c.list.data, tail}
}

var errCellFiles = errors.New("the list of the files that the cells name is damaged")

// openCellFiles returns nil for a map without Map.file_columns.
func openCellFiles(ctx context.Context, spec *volleyv1.JobSpec, blobs Blobs) (*cellFiles, error) {
	m := spec.GetSpace().GetMap()
	if len(m.GetFileColumns()) == 0 {
		return nil, nil
	}
	b, err := readBlob(ctx, blobs, m.GetData().GetCellFiles(), "list of named files")
	if err != nil {
		return nil, err
	}
	cells := m.GetData().GetRecords() * uint64(len(m.GetFileColumns()))
	if cells >= uint64(len(b)) || b[0] != cellFilesVersion {
		return nil, errCellFiles
	}
	c := &cellFiles{columns: m.GetFileColumns(), problems: map[uint64]string{}, dir: spec.GetSubmitDir()}
	c.pathHashes = sync.OnceValue(c.hashPaths)
	d := &decoder{rest: b[1:]}
	for kind := range c.counts {
		c.counts[kind] = d.uint()
	}
	c.list.parse(d, int(cells))
	var cell uint64
	var text string
	for n := d.count(); n > 0 && !d.failed; n-- {
		cell += d.upTo(cells - cell)
		if other := d.bytes(); len(other) > 0 {
			text = string(other)
		}
		c.problems[cell] = text
	}
	if d.failed || len(d.rest) > 0 {
		return nil, errCellFiles
	}
	return c, nil
}

// fileOf returns the file of a cell.
func (c *cellFiles) fileOf(cell uint64) (listedFile, FileKind) {
	if cell >= uint64(c.list.n) || c.problems[cell] != "" {
		return listedFile{}, NoFile
	}
	f := c.list.at(int(cell))
	kind := KindOfCell(f.name)
	if kind == LocalFile && c.sent != nil {
		return f, SentFile
	}
	return f, kind
}

func (c *cellFiles) pathOf(f listedFile) string { return location{dir: c.dir}.path(f) }

// cellsOf yields the columns of a record, each with the number of its cell.
func (c *cellFiles) cellsOf(record uint64) iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for i, column := range c.columns {
			if !yield(column, record*uint64(len(c.columns))+uint64(i)) {
				return
			}
		}
	}
}

// localFiles yields those that the submit has found. c may be nil.
func (c *cellFiles) localFiles(yield func(listedFile) bool) {
	if c == nil {
		return
	}
	for cell := range uint64(c.list.n) {
		if f, kind := c.fileOf(cell); kind == LocalFile && !yield(f) {
			return
		}
	}
}

func (c *cellFiles) hashPaths() (hashes []uint64) {
	for cell := range c.list.n {
		if f := c.list.at(cell); KindOfCell(f.name) == LocalFile {
			hashes = append(hashes, maphash.String(pathSeed, c.pathOf(f)))
		}
	}
	slices.Sort(hashes)
	return hashes
}

// namesPath reports whether a cell names a clean, absolute path.
func (c *cellFiles) namesPath(path string) bool {
	_, found := slices.BinarySearch(c.pathHashes(), maphash.String(pathSeed, path))
	return found
}

// needsFetching reports whether tasks get copies of some files. c may be nil.
func (c *cellFiles) needsFetching() bool {
	return c != nil && (c.sent != nil || c.counts[S3Object]+c.counts[WebFile] > 0)
}

// checkRecord returns an error if a file of a record is missing, or is read in place and has changed.
func (c *cellFiles) checkRecord(record uint64, rights *filerights.Rights, mayBeMissing bool) error {
	for column, cell := range c.cellsOf(record) {
		if problem := c.problems[cell]; problem != "" && !mayBeMissing {
			return fmt.Errorf("column %q: %.300s: %s", column, c.list.at(int(cell)).name, problem)
		}
		f, kind := c.fileOf(cell)
		if kind != LocalFile {
			continue
		}
		if err := (location{dir: c.dir, rights: rights}).check(f); err != nil {
			return fmt.Errorf("column %q: %s", column, strings.TrimPrefix(strings.TrimPrefix(err.Error(), "map.over"), ": "))
		}
	}
	return nil
}
