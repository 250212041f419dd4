// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"path/filepath"
	"slices"
	"sort"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Set is the data set of a job. It is immutable and safe for concurrent use.
type Set struct {
	data   *volleyv1.DataSet
	blobs  Blobs
	at     location
	index  *index
	layout *sharding.Layout
	// names are those of data.Columns; nil if the columns are open.
	names *sharding.RecordNames
	// placedFrom is the folder that tasks start in a copy of. It is empty without Map.places_files.
	placedFrom string
	// columnOf has the position of each of data.Columns.
	columnOf map[string]int
	// selectedNames and selected are data.Columns if the map has Map.columns; else nil.
	selectedNames []string
	selected      selection
	// hasPieces: see Reader.HasPieces.
	hasPieces bool
	// fileColumns are those that a program with Map.typed wants of records that are files; otherwise nil.
	fileColumns []string
	// small is shared by the copies of a set.
	small *smallFiles
	// globRoot is empty unless the records have relativeColumns.
	globRoot string
	// indexColumn is Map.index_column, the last of data.Columns.
	indexColumn string
	// grows: the map has Map.grow.
	grows bool
	// copied says where each file is in data.Copies; nil unless OnThisNode has chosen those.
	copied []copiedFile
	// sent reads the files from data.Bundle; nil: they are read elsewhere.
	sent *bundle.Reader
	// cells is nil unless the map has Map.file_columns.
	cells *cellFiles
	// units is nil unless the data set has DataSet.units. gained are those that its job has got since the submit.
	units  *unitTable
	gained []*volleyv1.Unit
	// Of the Set of one unit: the numbers of its first record and of its file, and as JSON its columns if the data set
	// lacks some.
	firstRecord  uint64
	firstFile    int
	widerColumns []byte
}

// Open reads the index and the layout of a map with Map.data. It keeps blobs for the copies of a table,
// and opens no file of the data.
func Open(ctx context.Context, spec *volleyv1.JobSpec, blobs Blobs) (*Set, error) {
	data := spec.GetSpace().GetMap().GetData()
	if data == nil {
		return nil, errors.New("the job has no data set")
	}
	b, err := readBlob(ctx, blobs, data.GetIndex(), "index")
	if err != nil {
		return nil, err
	}
	s := &Set{data: data, blobs: blobs, columnOf: map[string]int{}, grows: spec.GetSpace().GetMap().GetGrow() != nil}
	if s.index, err = parseIndex(b, len(data.GetCopies())); err != nil {
		return nil, err
	}
	mayEndWithExamples := s.index.records() > data.GetRecords() && s.hasFormat(table.Parquet)
	if s.index.records() != data.GetRecords() && data.GetUnits() == nil && !mayEndWithExamples {
		return nil, fmt.Errorf("the data set has %d records, and its index %d", data.GetRecords(), s.index.records())
	}
	s.indexColumn = spec.GetSpace().GetMap().GetIndexColumn()
	s.at = location{dir: spec.GetSubmitDir(), bucketURL: s.index.bucketURL}
	if spec.GetSpace().GetMap().GetPlacesFiles() {
		s.placedFrom = cmp.Or(spec.GetLayout().GetStartDir(), spec.GetSubmitDir())
	}
	if s.layout, err = ReadLayout(ctx, data, blobs); err != nil {
		return nil, err
	}
	s.units, err = readUnitTable(ctx, data, blobs, s.layout)
	if err != nil {
		return nil, err
	}
	s.cells, err = openCellFiles(ctx, spec, blobs)
	if err != nil {
		return nil, err
	}
	if s.cells != nil && s.isFiles() {
		return nil, errCellFiles
	}
	if data.GetBundle() != nil && !s.isFiles() && s.isInBundle() {
		s.sent, _ = openBundle(ctx, data, blobs) // the table may still be in place; OnThisNode reports the error
	}
	if len(s.index.partitions) > len(data.GetColumns()) {
		return nil, errIndex
	}
	if len(spec.GetSpace().GetMap().GetColumns()) > 0 {
		s.selectedNames, s.selected = data.GetColumns(), newSelection(data.GetColumns())
	}
	var described struct {
		Records, NamePrefix string
		Columns             []string
	}
	if err := json.Unmarshal([]byte(data.GetSchema()), &described); err == nil && !s.isFiles() && !s.grows {
		s.hasPieces = described.Records == recordsAreParquet || described.Records == recordsAreSamples
	}
	s.small = &smallFiles{namePrefix: described.NamePrefix}
	if described.Records == recordsAreFiles {
		s.fileColumns = described.Columns
	}
	if data.GetOpenColumns() && !s.isFiles() {
		return s, nil
	}
	columns := data.GetColumns()
	if s.isFiles() {
		root, hasRoot := sharding.GlobRoot(spec.GetSpace().GetMap())
		if hasRoot {
			s.globRoot = root
		}
		columns = listFileColumns(spec.GetSpace().GetMap(), hasRoot)
	}
	for i, name := range columns {
		s.columnOf[name] = i
	}
	if s.names, err = sharding.NewRecordNames(columns); err != nil {
		return nil, err
	}
	return s, nil
}

// ReadLayout reads which records each task of a data set has.
func ReadLayout(ctx context.Context, data *volleyv1.DataSet, blobs Blobs) (*sharding.Layout, error) {
	layout := sharding.OneRecordEach(data.GetRecords())
	if len(data.GetLayout()) > 0 {
		b, err := readBlob(ctx, blobs, data.GetLayout(), "layout")
		if err != nil {
			return nil, err
		}
		if layout, err = sharding.ParseLayout(b); err != nil {
			return nil, err
		}
	}
	if layout.Records() != data.GetRecords() || layout.Tasks() != data.GetTasks() {
		return nil, fmt.Errorf("the data set has %d records in %d tasks, and its layout %d in %d",
			data.GetRecords(), data.GetTasks(), layout.Records(), layout.Tasks())
	}
	return layout, nil
}

func (s *Set) isFiles() bool { return len(s.index.tables) == 0 }

func (s *Set) hasFormat(f table.Format) bool { return !s.isFiles() && s.index.dialects[0].Format == f }

// changesColumns reports whether Map.columns or Map.index_column make the records differ from those of the files.
func (s *Set) changesColumns() bool { return s.selected != nil || s.indexColumn != "" }

// HasSamples reports whether the records are those of WebDataset.
func (s *Set) HasSamples() bool { return s.hasFormat(table.WebDataset) }

// openTable opens a file of a table, or its copy, and returns a function that closes it.
func (s *Set) openTable(ctx context.Context, file int) (table.Source, func() error, error) {
	f, t := s.index.files.at(file), s.index.tables[file]
	src := table.Source{Name: s.at.label(f), Size: f.size}
	if t.copy > 0 {
		blob, closeBlob, err := openBlob(ctx, s.blobs, s.data.GetCopies()[t.copy-1])
		if err != nil {
			return src, nil, fmt.Errorf("open its copy: %w", err)
		}
		src.Data = io.NewSectionReader(blob, t.offset, f.size)
		return src, closeBlob, nil
	}
	if s.sent != nil {
		content, err := s.sent.Open(ctx, s.at.path(f))
		src.Data = content
		return src, func() error { return nil }, err
	}
	content, err := s.at.open(ctx, f)
	if err != nil {
		return src, nil, err
	}
	src.Data = content
	return src, content.Close, nil
}

// Layout says which records each task has.
func (s *Set) Layout() *sharding.Layout { return s.layout }

// Records is the number of records.
func (s *Set) Records() uint64 { return s.layout.Records() }

// GrownTo returns the set of a map with Map.grow that has so many records. See Reader.SetAdded for their fields.
func (s *Set) GrownTo(records uint64) *Set {
	grown := *s
	grown.layout = sharding.OneRecordEach(records)
	return &grown
}

// WithGainedUnits returns the set of a job that has so many tasks, and has gained these units: see state.Job.GainedUnits.
func (s *Set) WithGainedUnits(gained []*volleyv1.Unit, tasks uint64) *Set {
	if s.units == nil || (len(gained) == len(s.gained) && tasks == s.layout.Tasks()) {
		return s
	}
	grown := *s
	grown.gained = gained
	grown.layout = s.units.layout.Extended(listGainedTasks(gained, s.data.GetTasks(), tasks))
	return &grown
}

// HasUnits reports whether the data set has DataSet.units.
func (s *Set) HasUnits() bool { return s.units != nil }

// Units returns those with records, in their order; none unless the data set has DataSet.units.
func (s *Set) Units() (planned, gained []*volleyv1.Unit) {
	if s.units == nil {
		return nil, nil
	}
	return s.units.list.GetUnits(), s.gained
}

// HoldUnits opens the units of some records, so that their Files are known until release is called. The records are
// below DataSet.records.
func (s *Set) HoldUnits(ctx context.Context, records []sharding.Run) (release func(), err error) {
	return s.units.holdPlanned(ctx, s, records)
}

// HoldGainedUnit makes the records of a unit that the job has gained readable until release is called. They are read
// from shard unless that is nil. release closes it, and so does an error.
func (s *Set) HoldGainedUnit(ctx context.Context, u *volleyv1.Unit, shard *TaskShard) (release func(), err error) {
	return s.units.hold(ctx, s, u, shard)
}

// UnreadShard returns the shard that a task has to read; nil if the task is not of UnitList.unread.
func (s *Set) UnreadShard(task uint64) *volleyv1.Unit {
	unread := s.units.list.GetUnread()
	if task < s.data.GetTasks() || task-s.data.GetTasks() >= uint64(len(unread)) {
		return nil
	}
	return unread[task-s.data.GetTasks()]
}

// SetRights makes the set read files in place with the rights of a user. It is called right after Open.
func (s *Set) SetRights(r *filerights.Rights) { s.at.rights = r }

// IsInS3 reports whether reading a record may wait for S3.
func (s *Set) IsInS3() bool { return s.at.bucketURL != "" }

// IsRemote reports whether the records are objects in S3 or copies, which tasks need as local files.
func (s *Set) IsRemote() bool { return s.isFiles() && s.at.bucketURL != "" || s.UsesCopies() }

// NewReader returns a reader that works until ctx ends. It opens no file yet. In a compressed table it
// can only read on or start again, so keep it for successive tasks.
func (s *Set) NewReader(ctx context.Context) *Reader {
	return &Reader{set: s, whole: s, cursor: tableCursor{ctx: ctx, set: s, view: table.View{Columns: s.selectedNames}}}
}

// RecordsName is the name for a file that Reader.WriteRecords writes.
func (s *Set) RecordsName() string {
	switch {
	case s.grows:
	case s.isFiles() || s.index.dialects[0].Format == table.Lines:
		return "records.txt"
	case isDelimited(s.index.dialects[0].Format):
		return "records.csv" // also with tabs: scripts know this name
	}
	return "records.jsonl"
}

// RecordsDialect is that of a file which Reader.WriteRecords writes, if RecordsName is that of a CSV file.
func (s *Set) RecordsDialect() (delimiter rune, hasHeader bool) {
	first := &s.index.dialects[0]
	return rune(cmp.Or(first.Delimiter(), ',')), first.Header() != nil
}

// File is a record of a map over files.
type File struct {
	// Name is relative to the job file if the file is below it, else absolute. In S3 it is the key.
	Name string
	// Path is absolute; empty if the set IsRemote.
	Path string
	// URL and ETag are set in S3. The URL of a copy is its path on the submitter's machine.
	URL, ETag string
	Size      int64
}

// fileAt returns the file that is a record.
func (s *Set) fileAt(record uint64) listedFile { return s.index.files.at(int(record - s.firstRecord)) }

// File returns a record of a map over files; false for a table, or if there is no such record. In a set with units it is
// empty unless its unit is held.
func (s *Set) File(record uint64) (File, bool) {
	if s.units != nil && s.isFiles() {
		if unit := s.units.findHeld(record); unit != nil {
			return unit.File(record)
		}
		return File{}, true
	}
	if !s.isFiles() || record >= s.data.GetRecords() {
		return File{}, false
	}
	f := s.fileAt(record)
	if s.UsesCopies() {
		return File{Name: f.name, URL: s.at.path(f), Size: f.size}, true
	}
	if s.IsRemote() {
		return File{Name: f.name, URL: s.at.label(f), ETag: f.etag, Size: f.size}, true
	}
	return File{Name: f.name, Path: s.at.path(f), Size: f.size}, true
}

// LocalPaths yields the number and File.Path of each record that has one, and is faster than File.
func (s *Set) LocalPaths(yield func(uint64, string) bool) {
	if !s.isFiles() || s.IsRemote() {
		return
	}
	for i, f := range s.index.files.eachFile {
		if !yield(uint64(i), s.at.path(f)) {
			return
		}
	}
}

// FilesPerRecord is how many numbers of files each record has: one for each of Map.file_columns, or else one. Those
// of a record begin at its own number times that.
func (s *Set) FilesPerRecord() uint64 {
	if s.cells == nil {
		return 1
	}
	return uint64(len(s.cells.columns))
}

// HasCellFiles reports whether the map has Map.file_columns.
func (s *Set) HasCellFiles() bool { return s.cells != nil }

// NeedsFetching reports whether tasks get copies of the records, or of some files that cells name.
func (s *Set) NeedsFetching() bool {
	wantsOnlyNames := s.units != nil && !slices.Contains(s.fileColumns, bytesColumn) && !slices.Contains(s.fileColumns, "path")
	return (s.IsRemote() && !wantsOnlyNames) || s.cells.needsFetching()
}

// FileToFetch returns what is copied for the file with a number. The URL is empty if nothing is.
func (s *Set) FileToFetch(number uint64) (remote.Object, FileKind) {
	if s.cells == nil {
		f, _ := s.File(number)
		if s.UsesCopies() {
			return remote.Object{URL: f.URL, Size: f.Size}, SentFile
		}
		return remote.Object{URL: f.URL, ETag: f.ETag, Size: f.Size}, S3Object
	}
	f, kind := s.cells.fileOf(number)
	switch kind {
	case SentFile:
		return remote.Object{URL: s.cells.pathOf(f), Size: f.size}, kind
	case S3Object, WebFile:
		return remote.Object{URL: f.name, ETag: f.etag, Size: f.size}, kind
	default:
		return remote.Object{}, kind
	}
}

// PathsInPlace yields the paths of the files of a record that tasks read where they are.
func (s *Set) PathsInPlace(record uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		if s.cells == nil {
			if f, _ := s.File(record); f.Path != "" {
				yield(f.Path)
			}
			return
		}
		for _, cell := range s.cells.cellsOf(record) {
			if f, kind := s.cells.fileOf(cell); kind == LocalFile && !yield(s.cells.pathOf(f)) {
				return
			}
		}
	}
}

// CellPaths yields each of Map.file_columns with the path at which tasks find a record's file, which is empty
// if it has none. localPath is as for Reader.SetLocalPath.
func (s *Set) CellPaths(record uint64, localPath func(number uint64) string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		if s.cells == nil {
			return
		}
		for column, cell := range s.cells.cellsOf(record) {
			path := ""
			if f, kind := s.cells.fileOf(cell); kind == LocalFile {
				path = s.cells.pathOf(f)
			} else if kind != NoFile {
				path = localPath(cell)
			}
			if !yield(column, path) {
				return
			}
		}
	}
}

// CheckCellFiles returns why a record cannot run: a file that it names was missing at the submit, or is read in
// place and has changed.
func (s *Set) CheckCellFiles(record uint64) error {
	if s.cells == nil {
		return nil
	}
	return s.cells.checkRecord(record, s.at.rights, s.placedFrom != "")
}

// FolderOf returns the folder of the table that has a record, as an absolute path or a URL.
func (s *Set) FolderOf(record uint64) string {
	return s.at.folderOf(s.index.files.at(s.index.fileOf(record)))
}

// HasCellFile reports whether a cell of Map.file_columns names this absolute path. s may be nil.
func (s *Set) HasCellFile(path string) bool {
	return s != nil && s.cells != nil && s.cells.namesPath(filepath.Clean(path))
}

// HasFile reports whether the local file with this absolute path is a record, or the data of one.
func (s *Set) HasFile(path string) bool {
	if s.cells != nil {
		return s.HasCellFile(path)
	}
	if !s.isFiles() || s.IsRemote() {
		return false
	}
	path = filepath.Clean(path)
	pathOf := func(i int) string { return s.at.path(s.index.files.at(i)) }
	i := sort.Search(s.index.files.n, func(i int) bool { return pathOf(i) >= path })
	return i < s.index.files.n && pathOf(i) == path
}

// HasFilesOf reports whether a manifest has the same files, unchanged, and as many records in them.
// digests are those of its shards, and may be empty.
func (s *Set) HasFilesOf(ctx context.Context, m *sharding.Manifest, shards *sharding.Shards, digests []byte) bool {
	same := m.Records() == s.Records() && s.isFiles() == (m.Format() == volleyv1.MapFormat_MAP_FORMAT_FILES)
	n, sameTimes := 0, true
	m.EachFile(func(path string, size, modTime int64) {
		if same = same && n < s.index.files.n; same {
			f := s.index.files.at(n)
			same = f.name == path && f.size == size
			if s.isFiles() || len(s.data.GetCopies()) == 0 {
				sameTimes = sameTimes && f.modTime == modTime
			} else { // the index has no time for a copy, but this machine may have the file
				f.modTime = modTime
				sameTimes = sameTimes && s.at.check(f) == nil
			}
		}
		n++
	})
	if !same || n != s.index.files.n {
		return false
	}
	return sameTimes || !s.isFiles() && len(s.data.GetCopies()) > 0 && s.copiesMatch(ctx, m, shards, digests)
}

// copiesMatch reports whether the copies of a table have the content of a manifest's files.
func (s *Set) copiesMatch(ctx context.Context, m *sharding.Manifest, shards *sharding.Shards, digests []byte) bool {
	blobs := make([][]byte, len(s.data.GetCopies())) // at most 1 GiB in all
	for n, digest := range s.data.GetCopies() {
		var err error
		if blobs[n], err = readBlob(ctx, s.blobs, digest, "copy"); err != nil {
			return false
		}
	}
	copies := map[string]io.ReaderAt{}
	for n, t := range s.index.tables {
		if t.copy == 0 {
			return false
		}
		f := s.index.files.at(n)
		copies[f.name] = io.NewSectionReader(bytes.NewReader(blobs[t.copy-1]), t.offset, f.size)
	}
	return sharding.MatchesCopies(m, shards, digests, copies)
}

// IsRecordData reports whether the file at an absolute path reaches tasks with its record, and not with the project.
// s may be nil.
func (s *Set) IsRecordData(path string) bool {
	if s == nil || s.placedFrom == "" || !s.isFiles() {
		return s.HasCellFile(path)
	}
	atSubmit := Set{index: s.index, at: location{dir: s.at.dir, bucketURL: s.at.bucketURL}}
	return atSubmit.HasFile(path)
}

// PlacedFiles yields the files of a record that its task finds in its own directory: see Map.places_files.
func (s *Set) PlacedFiles(record uint64) iter.Seq[PlacedFile] {
	return func(yield func(PlacedFile) bool) {
		for i := range s.FilesPerRecord() {
			if f, isPlaced := findPlacedFile(s, record*s.FilesPerRecord()+i); isPlaced && !yield(f) {
				return
			}
		}
	}
}
