// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxCopies bounds DataSet.copies. With more files, several share a blob.
const maxCopies = 64

// maxWarnings bounds Built.Warnings.
const maxWarnings = 8

// tableScanner reads all records of the tables of a data set, for Build.
type tableScanner struct {
	*builder
	options table.Options
	// areWorkbooks: the files are. Once they are copied, options are those of the copies.
	areWorkbooks bool
	// copyBlobs are those of data.Copies, for goroutines that read while blobs are added.
	copyBlobs []io.ReaderAt

	identities identityQueue
	marks      markList
	keys       keySet
	keyCells   keyCells
	// dialects are the numbers of those in the index, by their encoded form.
	dialects map[string]int
	// The name and the format of the first file with records.
	first  string
	format table.Format
	// header is the first row of the first file that has one. It gave data.Columns.
	header     []byte
	headerFrom string
}

// copiedFile is a file in a blob.
type copiedFile struct {
	copy         int // see tableFile
	offset, size int64
}

func (s *tableScanner) scanAll() error {
	s.identities.pieces.blobs, s.dialects = s.blobs, map[string]int{}
	s.identities.hasher.givesParams = !sharding.HasManyRecords(s.m.GetShard()) && !s.m.GetServe()
	s.identities.hasher.selected = s.selected
	if err := s.choosePartitions(); err != nil {
		return err
	}
	s.allPartitions = slices.Clone(s.index.partitions)
	if err := s.chooseKeys(); err != nil {
		return err
	}
	copies, err := s.copyFiles()
	if err != nil {
		return err
	}
	if err := s.guessDelimiter(copies); err != nil {
		return err
	}
	if err := s.scanTables(copies); err != nil {
		return err
	}
	switch over := s.m.GetOver(); {
	case s.data.GetRecords() > 0:
	case s.options.Format == table.WebDataset:
		return noRecordsError(over, "no records: no member is a file with a name such as 0001.jpg")
	case s.areWorkbooks:
		return noRecordsError(over, "no records: the sheet has no row below a header")
	case s.found.n > 1:
		return noRecordsError(over, "no records: all %d files are empty", s.found.n)
	case s.header != nil:
		return noRecordsError(over, "no records: the file has a header and no rows")
	case s.options.Head.Skip > 0:
		return noRecordsError(over, "no records: nothing follows the lines that `skip` leaves out")
	default:
		return noRecordsError(over, "no records: the file is empty")
	}
	if err := s.endColumns(); err != nil {
		return err
	}
	if err := s.storeKeys(); err != nil {
		return err
	}
	s.data.WrittenNumbers = s.identities.hasWrittenNumbers
	for _, column := range s.schema.Types.Fields {
		s.addWarnings(column.spelling.listWarnings(s.m.GetOver(), column.Name))
	}
	err = s.identities.pieces.endPiece()
	s.data.Identities, s.index.marks = s.identities.pieces.pieces, s.marks.marks
	if err != nil {
		return err
	}
	return s.rewriteKeys()
}

// endColumns sets DataSet.columns once all files have been added, and checks those that the map names.
func (s *tableScanner) endColumns() error {
	if hasObjects(s.format) {
		s.data.Columns, s.data.OpenColumns = s.keys.names, s.keys.open
	}
	s.storedColumns = slices.Clip(s.data.GetColumns())
	if err := s.addPartitionColumns(); err != nil {
		return err
	}
	if err := checkIndexColumn(s.m.GetIndexColumn(), s.data.GetColumns()); err != nil {
		return err
	}
	if err := checkKeyColumns(s.m, s.data.GetColumns(), "the data"); err != nil && s.o.Keys && !s.mayLackColumns() {
		return err
	}
	if err := s.selectColumns(); err != nil {
		return err
	}
	if _, err := sharding.ColumnAliases(s.data.GetColumns()); err != nil {
		return overError(s.m.GetOver(), "%v", err)
	}
	return nil
}

// mayLackColumns reports whether the source may have more than data.Columns.
func (s *tableScanner) mayLackColumns() bool { return s.data.GetOpenColumns() || s.isShard }

// chooseKeys prepares for the keys of samples, and for those of Map.key_columns.
func (s *tableScanner) chooseKeys() error {
	if s.options.Format != table.WebDataset {
		s.beginKeys(nil)
		s.identities.keys = s.recordKeys
		return nil
	}
	s.beginKeys(defaultSampleKey)
	return checkKeyColumns(s.m, slices.Concat(defaultSampleKey, s.allPartitions.listKeys()), "the name of a sample")
}

// newKeyHasher returns one for the records of a file; nil if no columns are the keys.
func (s *tableScanner) newKeyHasher(f listedFile) *keyHasher {
	if s.recordKeys == nil {
		return nil
	}
	return &keyHasher{columns: s.recordKeys.hasher.columns, partitions: s.allPartitions.fieldsOf(f.name, table.CSV)}
}

// storeKeys sets DataSet.keys.
func (s *tableScanner) storeKeys() error {
	if s.recordKeys == nil {
		return nil
	}
	err := s.recordKeys.pieces.endPiece()
	s.data.Keys = s.recordKeys.pieces.pieces
	return err
}

// choosePartitions finds the partitions that the job asks for, or else those below its folder.
func (s *tableScanner) choosePartitions() (err error) {
	if s.o.Partitions {
		s.index.partitions, err = findPartitions(s.at, &s.found)
		return err
	}
	if s.isShard {
		return nil
	}
	if s.o.NoPartitions || !s.isFolder && !s.m.GetTyped() {
		return nil
	}
	root := s.m.GetOver() + "/"
	if wildcard := strings.IndexAny(root, "*?[{"); wildcard >= 0 && !s.isFolder {
		root = root[:wildcard]
	}
	above := maps.Collect(partitionsOf(root))
	if s.at.bucketURL == "" && !filepath.IsAbs(root) && filepath.IsAbs(s.found.at(0).name) {
		maps.Insert(above, partitionsOf(s.at.dir+"/"))
	}
	isAbove := func(p partition) bool { _, ok := above[p.key]; return ok }
	for key := range partitionsOf(s.found.at(0).name) {
		if !isAbove(partition{key: key}) {
			all, err := findPartitions(s.at, &s.found)
			s.index.partitions = slices.DeleteFunc(all, isAbove)
			return err
		}
	}
	return nil
}

// partitionFields returns the selected fields that a file's directories give its records.
func (s *tableScanner) partitionFields(f listedFile, format table.Format) []table.Field {
	return slices.DeleteFunc(s.index.partitions.fieldsOf(f.name, format), func(p table.Field) bool { return !s.selected.has(p.Name) })
}

// scanTables adds the records of all files.
func (s *tableScanner) scanTables(copies []copiedFile) error {
	hashesValues := s.o.HashValues || s.m.GetTyped()
	switch {
	case s.options.Format == table.WebDataset:
		s.schema.Records = recordsAreSamples
	case hashesValues && (s.options.Format == table.Parquet || s.found.n == 1 && s.isFirstParquet(copies)):
		s.schema.Records = recordsAreParquet
	default:
		for i := range s.found.n {
			if err := s.withFile(i, copies, s.scanFile); err != nil {
				return nameFurtherDamage(s, copies, i, err)
			}
		}
		return nil
	}
	return (&hashScanner{tableScanner: s, copies: copies}).scanFiles()
}

func (s *tableScanner) isFirstParquet(copies []copiedFile) (isParquet bool) {
	_ = s.withFile(0, copies, func(src table.Source, _ listedFile, _ copiedFile) error { // scanFile meets an error again
		r, err := table.Open(src, s.options)
		if err != nil {
			return err
		}
		isParquet = r.Dialect().Format == table.Parquet
		return r.Close()
	})
	return isParquet
}

// selectColumns leaves the data set those of Map.columns, and completes its schema.
func (s *tableScanner) selectColumns() error {
	if names := s.m.GetColumns(); len(names) > 0 {
		if err := checkSelected(names, s.data.GetColumns()); err != nil && !s.mayLackColumns() {
			return err
		}
		s.data.Columns, s.data.OpenColumns = slices.Clone(names), false
		if s.format == table.WebDataset && !s.selected.has(table.KeyColumn) {
			s.data.Columns = slices.Insert(s.data.Columns, 0, table.KeyColumn)
		}
		s.index.partitions = slices.DeleteFunc(s.index.partitions, func(p partition) bool { return !s.selected.has(p.key) })
	}
	s.schema.Columns = s.data.GetColumns()
	switch {
	case !s.m.GetTyped():
	case s.data.GetOpenColumns():
		return overError(s.m.GetOver(), "the records have more than %d different keys; choose some with `columns`", table.MaxColumns)
	case isDelimited(s.format):
		s.schema.Records = recordsAreCells
	case s.schema.Records == "":
		s.schema.Records = recordsAreObjects
	}
	return nil
}

// addTypes widens the types of the schema so that they hold some fields.
func (s *tableScanner) addTypes(fields []table.Field, dialect *table.Dialect) {
	hasKeyCells := s.recordKeys != nil && s.m.GetTyped() && isDelimited(dialect.Format)
	for i, f := range fields {
		if hasKeyCells && slices.Contains(s.m.GetKeyColumns(), f.Name) {
			s.keyCells.addCell(f, dialect.Delimiter())
		}
		switch types := &s.schema.Types; {
		case !s.selected.has(f.Name), len(types.Fields) > table.MaxColumns:
		case isDelimited(dialect.Format):
			types.field(i, f.Name).addCell(f.Value, dialect.Delimiter())
		default:
			types.field(i, f.Name).addField(f)
		}
	}
}

// addPartitionColumns adds the partitions to the columns. A record's own field counts, which in a table
// of objects only some records may have.
func (s *tableScanner) addPartitionColumns() error {
	if len(s.index.partitions) > 0 && s.data.GetOpenColumns() {
		return overError(s.m.GetOver(), "the records have too many different keys to add partitions to them")
	}
	isColumn := func(p partition) bool { return slices.Contains(s.data.GetColumns(), p.key) }
	if !hasObjects(s.format) {
		s.index.partitions = slices.DeleteFunc(s.index.partitions, isColumn)
	}
	for _, p := range s.index.partitions {
		if !isColumn(p) {
			s.data.Columns = append(s.data.Columns, p.key)
		}
	}
	return nil
}

// copyFiles copies the files of a small table to blobs; for a large one it returns nil. Records are then
// read from the copies, which so cannot differ from what was indexed. The copy of a workbook is its sheet
// as JSON lines, so that no worker has to unpack it.
func (s *tableScanner) copyFiles() ([]copiedFile, error) {
	s.areWorkbooks = s.options.IsWorkbook(s.found.at(0).name) // several files have a format
	if limit := limitOr(s.o.CopyBytes, maxCopyBytes); s.bytes > limit && !s.o.Temporary {
		if s.areWorkbooks {
			return nil, overError(s.m.GetOver(), "workbooks may have %d MiB in all; save the sheets as CSV UTF-8", limit>>20)
		}
		return nil, nil
	}
	isSentInParts := s.o.Send && s.bytes > maxWholeTableBytes && s.at.bucketURL == ""
	// A bundle with a table stays as long as its job, which the files of cells need not.
	needsCopy := s.areWorkbooks || s.m.GetGrow() != nil || len(s.m.GetFileColumns()) > 0
	if isSentInParts && !needsCopy {
		return nil, nil
	}
	copies := make([]copiedFile, s.found.n)
	perBlob := (len(copies) + maxCopies - 1) / maxCopies
	buf := make([]byte, min(s.bytes+1, 1<<20))
	files := fileOpener{at: s.at, files: &s.found}
	defer files.close()
	for i := range copies {
		f := s.found.at(i)
		copies[i] = copiedFile{copy: len(s.data.GetCopies()) + 1, offset: s.blobs.size - s.blobs.from}
		content, err := files.openNext(s.ctx)
		if err == nil {
			if s.areWorkbooks {
				copies[i].size, err = s.copySheet(table.Source{Name: s.at.label(f), Data: content, Size: f.size})
			} else {
				copies[i].size = f.size
				_, err = io.CopyBuffer(s.blobs, io.NewSectionReader(content, 0, f.size), buf)
			}
			_ = content.Close() // opened for reading
		}
		if err != nil {
			return nil, fileError(s.at.label(f), err)
		}
		if (i+1)%perBlob == 0 || i+1 == len(copies) {
			digest := s.blobs.endBlob()
			s.data.Copies, s.copyBlobs = append(s.data.Copies, digest), append(s.copyBlobs, s.blobs.byDigest[string(digest)])
		}
	}
	if s.areWorkbooks {
		s.options = table.Options{Format: table.JSONLines}
	}
	return copies, nil
}

// copySheet writes the records of a workbook to the current blob, and returns their size in bytes.
func (s *tableScanner) copySheet(src table.Source) (int64, error) {
	records, warnings, err := table.ReadSheet(src, s.options)
	if err != nil {
		return 0, err
	}
	s.addWarnings(warnings)
	n, err := s.blobs.Write(records)
	return int64(n), err
}

func (s *tableScanner) addWarnings(warnings []*volleyv1.Finding) {
	for _, w := range warnings {
		if len(s.warnings) < maxWarnings && !slices.ContainsFunc(s.warnings, func(other *volleyv1.Finding) bool { return other.GetText() == w.GetText() }) {
			s.warnings = append(s.warnings, w)
		}
	}
}

// guessDelimiter chooses one delimiter for all files of a table without a header. Mostly the first file decides.
func (s *tableScanner) guessDelimiter(copies []copiedFile) (err error) {
	if !s.options.Head.NoHeader || s.options.Delimiter != "" || s.found.n == 1 {
		return nil
	}
	var guess table.DelimiterGuess
	for i, settled := 0, false; i < s.found.n && !settled; i++ {
		if err := s.withFile(i, copies, func(src table.Source, _ listedFile, _ copiedFile) error {
			settled = guess.Add(src, s.options)
			return s.ctx.Err()
		}); err != nil {
			return err
		}
	}
	s.options, err = guess.Apply(s.options)
	return err
}

// withFile opens file i, or its copy if there are copies, for the time of a call of use.
func (s *tableScanner) withFile(i int, copies []copiedFile, use func(table.Source, listedFile, copiedFile) error) error {
	f := s.found.at(i)
	src := table.Source{Name: s.at.label(f), Size: f.size}
	var copied copiedFile
	if copies != nil {
		copied = copies[i]
		f.size, src.Size = copied.size, copied.size
		src.Data = io.NewSectionReader(s.copyBlobs[copied.copy-1], copied.offset, f.size)
		f.modTime, f.etag = 0, "" // the same content gives the same index
	} else {
		content, err := s.at.open(s.ctx, f)
		if err != nil {
			return fileError(src.Name, err)
		}
		defer func() { _ = content.Close() }() // opened for reading
		src.Data = content
	}
	watched := &watchedReader{ReaderAt: src.Data}
	src.Data = watched
	if err := use(src, f, copied); err != nil {
		return watched.classifyError(fileError(src.Name, err))
	}
	return nil
}

// scanFile adds the records of a file, and the file to the index if it has any.
func (s *tableScanner) scanFile(src table.Source, f listedFile, copied copiedFile) error {
	if f.size == 0 && s.options.Format == table.Parquet { // a part without rows, as in the other formats
		return nil
	}
	r, err := table.Open(src, s.options)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // opened for reading
	t := tableFile{first: s.data.GetRecords(), copy: copied.copy, offset: copied.offset}
	r.SetView(table.View{Columns: s.m.GetColumns()})
	s.identities.beginFile(src.Name, r, s.partitionFields(f, r.Dialect().Format), s.newKeyHasher(f))
	if err := s.scanRecords(r); err != nil {
		return err
	}
	if err := s.addColumns(src.Name, r); err != nil {
		return err
	}
	s.addWarnings(r.Warnings())
	if t.records = s.data.GetRecords() - t.first; t.records == 0 {
		return nil
	}
	return s.addTable(f, t, r.Dialect())
}

// addTable adds a file with records to the index.
func (s *tableScanner) addTable(f listedFile, t tableFile, dialect table.Dialect) error {
	s.addTypes(s.partitionFields(f, dialect.Format), &dialect)
	switch format := dialect.Format; {
	case s.first == "":
		s.first, s.format = s.at.label(f), format
	case hasObjects(format) != hasObjects(s.format):
		return &table.Error{Name: s.at.label(f), Msg: fmt.Sprintf("its format is %s, and that of %s is %s", format, s.first, s.format)}
	}
	encoded := string(dialect.Append(nil))
	var known bool
	if t.dialect, known = s.dialects[encoded]; !known {
		t.dialect = len(s.index.dialects)
		s.dialects[encoded], s.index.dialects = t.dialect, append(s.index.dialects, dialect)
	}
	s.index.files.add(f)
	s.index.tables = append(s.index.tables, t)
	return nil
}

// addColumns adds the keys of a file that is read to its end, or compares its columns with those of the
// first. An empty file has none.
func (s *tableScanner) addColumns(name string, r *table.Reader) error {
	d, columns, want := r.Dialect(), r.Columns(), s.data.GetColumns()
	switch {
	case d.Format == table.Parquet:
		s.keys.add(columns, true)
		return nil
	case hasObjects(d.Format):
		s.keys.add(r.Keys())
		return nil
	case len(columns) == 0, slices.Equal(columns, want):
		return nil
	case s.headerFrom == "":
		s.header, s.headerFrom, s.data.Columns = d.Header(), name, slices.Clone(columns)
		return nil
	}
	for c := range min(len(columns), len(want)) {
		if columns[c] != want[c] {
			return &table.Error{Name: name, Line: 1, Msg: fmt.Sprintf("column %d is %.200q, in %s it is %.200q", c+1, columns[c], s.headerFrom, want[c])}
		}
	}
	if s.header == nil || !bytes.Equal(d.Header(), s.header) {
		return &table.Error{Name: name, Line: 1, Msg: fmt.Sprintf("%d columns, %s has %d", len(columns), s.headerFrom, len(want))}
	}
	if len(columns) > len(want) { // one without a name has values in this file
		s.data.Columns = slices.Clone(columns)
	}
	return nil
}

func (s *tableScanner) scanRecords(r *table.Reader) error {
	s.marks.restart()
	canSeek, dialect := r.CanSeek(), r.Dialect()
	var fields []table.Field
	for {
		position, marked := uint64(0), canSeek && s.marks.due()
		if marked {
			position = r.Mark()
		}
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			return s.identities.drain()
		}
		if err != nil {
			return cmp.Or(s.identities.drain(), err) // the first bad record is named
		}
		if marked {
			s.marks.add(mark{record: s.data.GetRecords(), position: position, line: r.Line()})
		}
		s.marks.passed(len(record))
		if err := s.countRecord(sizeOf(record)); err != nil {
			return err
		}
		if err := s.identities.add(record); err != nil {
			return err
		}
		if s.m.GetTyped() {
			fields, _ = dialect.Fields(fields[:0], record) // the queue names a bad record
			s.addTypes(fields, &dialect)
		}
		if s.data.GetRecords()%1024 == 0 && s.ctx.Err() != nil {
			return s.ctx.Err()
		}
	}
}
