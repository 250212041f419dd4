// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// Reader reads the records of a Set by their numbers. Successive records are the cheapest. It belongs to
// one goroutine, and can be used on after an error.
type Reader struct {
	// set is whole, or in a set with units that of the last record.
	set       *Set
	whole     *Set
	cursor    tableCursor
	files     fileCursor
	localPath func(record uint64) string
	unchecked bool
	// givesPaths: see GiveCellPaths.
	givesPaths bool
	// givesPlacedName says that the field `file` of a checked record is a path that its task can open.
	givesPlacedName bool
	// added has the records from firstAdded on, as JSON objects.
	firstAdded uint64
	added      []string
	// Scratch.
	fields []table.Field
	line   []byte
}

// Close closes the open file.
func (r *Reader) Close() error { return r.cursor.close() }

// SetLocalPath says where fetched objects lie. That is their `path`, and their line in WriteRecords.
// Without it, or where it returns "", the URL is. The number is as for Set.FileToFetch.
func (r *Reader) SetLocalPath(localPath func(number uint64) string) { r.localPath = localPath }

// GiveCellPaths makes the cells of Map.file_columns paths that a task can open, in place of what the table has. A
// set that NeedsFetching needs SetLocalPath too.
func (r *Reader) GiveCellPaths() {
	r.givesPaths = r.set.cells != nil
	r.givesPlacedName = r.set.placedFrom != "" && !r.set.IsInS3()
}

// CellPaths is Set.CellPaths for a reader that gives paths.
func (r *Reader) CellPaths(record uint64) iter.Seq2[string, string] {
	return r.set.CellPaths(record, r.localPath)
}

// WrittenPoint is Point with the cells as the table has them.
func (r *Reader) WrittenPoint(record uint64) (sharding.Point, error) {
	defer func(was bool) { r.givesPaths = was }(r.givesPaths)
	r.givesPaths = false
	return r.Point(record)
}

// putPathsInFields replaces the cells of the record that is in r.fields.
func (r *Reader) putPathsInFields(record uint64) {
	for column, path := range r.CellPaths(record) {
		if i := slices.IndexFunc(r.fields, func(f table.Field) bool { return f.Name == column }); i >= 0 && path != "" {
			cell := record*r.set.FilesPerRecord() + uint64(slices.Index(r.set.cells.columns, column))
			r.fields[i].Value = []byte(choosePathForTask(r.set, cell, string(r.fields[i].Value), path))
		}
	}
}

// putPathsInJSON replaces the cells of the record that is text[start:].
func (r *Reader) putPathsInJSON(text []byte, start int, record uint64) []byte {
	members, _ := rows.AppendMembers(nil, string(text[start:])) // Build has checked the record
	for column, path := range r.CellPaths(record) {
		if i := slices.IndexFunc(members, func(m rows.Member) bool { return rows.Unquote(m.Key) == column }); i >= 0 && path != "" {
			members[i].Value = string(sharding.StringValue(path).AppendJSON(nil))
		}
	}
	text = append(text[:start], '{')
	for i, m := range members {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(append(text, m.Key...), ':'), m.Value...)
	}
	return append(text, '}')
}

// SkipFileChecks makes records that are files readable even if the files have changed or are gone: for
// listing results, where only their names matter.
func (r *Reader) SkipFileChecks() { r.unchecked = true }

// SkipBulk leaves lists and binary values out of the records of Parquet and WebDataset. Call it before the first read.
func (r *Reader) SkipBulk() { r.cursor.view.NoBulk = true }

// HasPieces reports whether a program can read the records itself, through a ReadServer.
func (r *Reader) HasPieces() bool { return r.set.hasPieces }

// HasSmallFiles reports whether a program can get the records, which are files, through a ReadServer. Their pieces have only
// "record" and "count".
func (r *Reader) HasSmallFiles() bool { return r.whole.hasSmallFiles() }

// AppendPieces appends a JSON object for each run of records and each file that has some of it, with commas between them:
//
//	{"file": 3, "name": "a.parquet", "size": 9000, "record": 1017, "row": 17, "count": 256, "partitions": {"year": 2024}}
//
// record counts in the data set, and row in the file. A shard with members that DataSet.schema lacks has "columns" too.
// It reads no data, but fails if a local table has changed. For files, see HasSmallFiles.
func (r *Reader) AppendPieces(dst []byte, runs ...sharding.Run) (_ []byte, err error) {
	if r.whole.isFiles() {
		return appendRunsOfFiles(dst, runs), nil
	}
	start, lastFile := len(dst), -1
	var ofFile []byte
	for _, records := range runs {
		for record := records.First; record < records.End(); {
			if err := r.moveTo(record); err != nil {
				return dst, err
			}
			file := r.set.index.fileOf(record)
			if file != lastFile || r.whole.units != nil {
				ofFile, err = r.appendFileOfPiece(ofFile[:0], file)
				if err != nil {
					return dst, err
				}
			}
			if len(dst) > start {
				dst = append(dst, ',')
			}
			t := r.set.index.tables[file]
			count := min(records.End(), t.first+t.records) - record
			dst = fmt.Appendf(append(dst, ofFile...), `,"record":%d,"row":%d,"count":%d}`, record, record-t.first, count)
			record, lastFile = record+count, file
		}
	}
	return dst, nil
}

// appendFileOfPiece checks a file, and appends what all its pieces begin with.
func (r *Reader) appendFileOfPiece(dst []byte, file int) ([]byte, error) {
	s := r.set
	f := s.index.files.at(file)
	if s.index.tables[file].copy == 0 && s.at.bucketURL == "" && s.sent == nil {
		if err := s.at.check(f); err != nil {
			return dst, cmp.Or(sharding.NotOnThisNode(s.at.path(f)), err)
		}
	}
	partitions := bytes.TrimPrefix(appendMembers(nil, s.index.partitions.fieldsOf(f.name, table.Parquet)), []byte(","))
	dst = fmt.Appendf(dst, `{"file":%d,"name":%s,"size":%d,"partitions":{%s}`,
		s.firstFile+file, sharding.StringValue(s.at.label(f)).AppendJSON(nil), f.size, partitions)
	if s.widerColumns != nil {
		dst = fmt.Appendf(dst, `,"columns":%s`, s.widerColumns)
	}
	return dst, nil
}

// SetAdded makes successive records readable that rows have added to the map, in place of those of the last call.
func (r *Reader) SetAdded(first uint64, records ...string) { r.firstAdded, r.added = first, records }

// addedRecord returns a record of SetAdded; empty: it is none of them.
func (r *Reader) addedRecord(record uint64) string {
	if record < r.firstAdded || record-r.firstAdded >= uint64(len(r.added)) {
		return ""
	}
	return r.added[record-r.firstAdded]
}

// Identities returns those of the records of a map with Map.grow: of its table, and of all added ones.
func (r *Reader) Identities() (_ []rows.Identity, err error) {
	list := make([]rows.Identity, r.set.data.GetRecords()+uint64(len(r.added)))
	for record := range list {
		if r.line, err = r.AppendJSON(r.line[:0], uint64(record)); err != nil {
			return nil, err
		}
		list[record] = rows.IdentityOf(string(r.line))
	}
	return list, nil
}

// SetGainedUnits makes the records readable that a result of WithGainedUnits has.
func (r *Reader) SetGainedUnits(grown *Set) { r.whole = grown }

// moveTo chooses the unit of a record, and returns an error if there is no such record.
func (r *Reader) moveTo(record uint64) error {
	if r.whole.units != nil {
		err := r.cursor.moveToUnit(r.whole, record)
		r.set = r.cursor.set
		return err
	}
	if record >= r.set.data.GetRecords() && r.addedRecord(record) == "" {
		return fmt.Errorf("record %d: the data set has %d", record, r.set.data.GetRecords())
	}
	return nil
}

// file returns the values of fileColumns.
func (r *Reader) file(record uint64) (values [3]string, err error) {
	at := r.set.at
	f := r.files.at(&r.set.index.files, int(record-r.set.firstRecord))
	var where string
	if !r.set.IsRemote() {
		where = at.path(f)
		if !r.unchecked {
			err = at.checkPath(f, where)
		}
	} else if r.localPath != nil {
		where = r.localPath(record)
	}
	if where == "" {
		where = at.label(f)
	}
	return [3]string{where, f.name, stemOf(f.name)}, err
}

func stemOf(name string) string {
	base := path.Base(name)
	return cmp.Or(strings.TrimSuffix(base, path.Ext(base)), base) // ".profile"
}

// Point returns the parameters of a record. A key that a JSON record lacks, or whose value is null, is absent.
// Those of a file are path (absolute), file (File.Name) and stem (the base name without its last extension).
func (r *Reader) Point(record uint64) (sharding.Point, error) {
	if err := r.moveTo(record); err != nil {
		return sharding.Point{}, err
	}
	s := r.set
	if s.isFiles() {
		v, err := r.file(record)
		if err != nil {
			return sharding.Point{}, err
		}
		values := []sharding.Value{sharding.StringValue(v[0]), sharding.StringValue(v[1]), sharding.StringValue(v[2])}
		if r.givesPlacedName && !r.unchecked {
			values[1] = sharding.StringValue(choosePathForTask(s, record, v[1], v[0]))
		}
		if s.globRoot != "" {
			relpath, reldir := relativeValues(s.at, s.globRoot, v[1])
			values = append(values, sharding.StringValue(relpath), sharding.StringValue(reldir))
		}
		if s.indexColumn != "" {
			values = append(values, FieldValue(indexField(s.indexColumn, record)))
		}
		return s.names.Point(values), nil
	}
	if err := r.readFields(record); err != nil {
		return sharding.Point{}, err
	}
	if s.names == nil {
		return r.pointWithOwnNames(record)
	}
	values := make([]sharding.Value, len(s.data.GetColumns()))
	for i, f := range r.fields {
		if i >= len(values) || s.data.GetColumns()[i] != f.Name {
			var known bool
			if i, known = s.columnOf[f.Name]; !known {
				return sharding.Point{}, fmt.Errorf("%s: %.200q is not among the columns of the data set", r.Describe(record), f.Name)
			}
		}
		values[i] = FieldValue(f)
	}
	return s.names.Point(values), nil
}

func (r *Reader) pointWithOwnNames(record uint64) (sharding.Point, error) {
	columns, values := make([]string, len(r.fields)), make([]sharding.Value, len(r.fields))
	for i, f := range r.fields {
		columns[i], values[i] = strings.Clone(f.Name), FieldValue(f)
	}
	names, err := sharding.NewRecordNames(columns)
	if err != nil {
		return sharding.Point{}, fmt.Errorf("%s: %w", r.Describe(record), err)
	}
	return names.Point(values), nil
}

func (r *Reader) readFields(record uint64) (err error) {
	if added := r.addedRecord(record); added != "" {
		r.fields, err = table.Dialect{Format: table.JSONLines}.Fields(r.fields[:0], []byte(added))
		return err
	}
	raw, err := r.cursor.read(record)
	if err != nil {
		return err
	}
	if r.fields, err = r.cursor.dialect.Fields(r.fields[:0], raw); err != nil {
		return fmt.Errorf("%s: %w", r.Describe(record), err)
	}
	r.fields = r.set.selected.keepFields(appendMissing(r.fields, r.cursor.partitions))
	if name := r.set.indexColumn; name != "" {
		r.fields = append(r.fields, indexField(name, record))
	}
	if r.givesPaths {
		r.putPathsInFields(record)
	}
	return nil
}

// addIndexMember adds Map.index_column, if there is one, to the JSON object that is text[start:].
func (r *Reader) addIndexMember(text []byte, start int, record uint64) []byte {
	if r.set.indexColumn == "" {
		return text
	}
	return addMembers(text, start, appendMembers(nil, []table.Field{indexField(r.set.indexColumn, record)}))
}

// AppendJSON appends a record as a JSON object on one line, with the names of the header as keys.
func (r *Reader) AppendJSON(dst []byte, record uint64) ([]byte, error) {
	out, err := r.AppendWrittenJSON(dst, record)
	if err != nil || !r.givesPaths {
		return out, err
	}
	return r.putPathsInJSON(out, len(dst), record), nil
}

// AppendWrittenJSON is AppendJSON with the cells as the table has them.
func (r *Reader) AppendWrittenJSON(dst []byte, record uint64) ([]byte, error) {
	if added := r.addedRecord(record); added != "" {
		return append(dst, added...), nil
	}
	if err := r.moveTo(record); err != nil {
		return dst, err
	}
	if r.set.isFiles() {
		v, err := r.file(record)
		if err != nil {
			return dst, err
		}
		start := len(dst)
		for i, key := range [...]string{`{"path":`, `,"file":`, `,"stem":`} {
			dst = sharding.StringValue(v[i]).AppendJSON(append(dst, key...))
		}
		if r.set.globRoot != "" {
			relpath, reldir := relativeValues(r.set.at, r.set.globRoot, v[1])
			dst = sharding.StringValue(relpath).AppendJSON(append(dst, `,"relpath":`...))
			dst = sharding.StringValue(reldir).AppendJSON(append(dst, `,"reldir":`...))
		}
		return r.addIndexMember(append(dst, '}'), start, record), nil
	}
	raw, err := r.cursor.read(record)
	if err != nil {
		return dst, err
	}
	out, err := r.cursor.dialect.AppendJSON(dst, raw)
	if err != nil {
		return dst, fmt.Errorf("%s: %w", r.Describe(record), err)
	}
	if len(r.cursor.partitions) > 0 {
		out = addMembers(out, len(dst), r.membersFor(raw))
	}
	out = r.addIndexMember(out, len(dst), record)
	if r.set.HasSamples() {
		return r.addAbsentMembers(out, len(dst)), nil
	}
	return r.set.selected.keepMembers(out, len(dst)), nil
}

// FieldTypes returns Child.param_types for the record that was just read; nil if the data set is not Parquet.
func (r *Reader) FieldTypes(record uint64) *string {
	c, dialects := &r.cursor, r.set.index.dialects
	switch {
	case len(dialects) == 0 || dialects[0].Format != table.Parquet:
		return nil
	case c.r == nil || record+1 != c.next: // a row has added it
		return new("")
	case c.types == nil:
		c.types = new(encodeFieldTypes(c.r))
	}
	return c.types
}

// addAbsentMembers gives the sample that is text[start:] a null for each ending that it lacks.
func (r *Reader) addAbsentMembers(text []byte, start int) []byte {
	if r.cursor.view.NoBulk {
		return text
	}
	r.fields, _ = r.cursor.dialect.Fields(r.fields[:0], text[start:]) // it was just written
	own := len(r.fields)
	for _, name := range r.set.data.GetColumns() {
		if !slices.ContainsFunc(r.fields[:own], func(f table.Field) bool { return f.Name == name }) {
			r.fields = append(r.fields, table.Field{Name: name, Kind: table.Null})
		}
	}
	return addMembers(text, start, appendMembers(nil, r.fields[own:]))
}

// membersFor returns what the directories of the open file add to one of its records, as appendMembers writes it.
func (r *Reader) membersFor(raw []byte) []byte {
	c := &r.cursor
	mayHave := func(p table.Field) bool {
		return bytes.Contains(raw, []byte(p.Name)) || bytes.IndexByte(raw, '\\') >= 0
	}
	if !hasObjects(c.dialect.Format) || !slices.ContainsFunc(c.partitions, mayHave) {
		return c.members
	}
	r.fields, _ = c.dialect.Fields(r.fields[:0], raw) // Build has checked the record
	own := len(r.fields)
	r.fields = appendMissing(r.fields, c.partitions)
	return appendMembers(nil, r.fields[own:])
}

// WriteRecords writes records as a file of the data set's format, in UTF-8 with "\n" and uncompressed:
// lines, CSV or TSV with the header if they have one, JSON lines (also for JSON lists, Parquet and maps that grow), or the paths of files.
func (r *Reader) WriteRecords(w io.Writer, records []sharding.Run) error {
	out := bufio.NewWriterSize(w, 32<<10)
	writeLine := func(line []byte) error {
		_, _ = out.Write(line) // the next call returns the error too
		return out.WriteByte('\n')
	}
	var err error
	if d := r.set.index.dialects; !r.set.isFiles() && !r.set.grows && d[0].Header() != nil {
		err = writeLine(r.headerLine())
	}
	for _, run := range records {
		for record := run.First; record < run.End() && err == nil; record++ {
			line, readErr := r.lineOf(record)
			if readErr != nil {
				return readErr
			}
			err = writeLine(line)
		}
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write records: %w", err)
	}
	return nil
}

// headerLine returns the header as WriteRecords writes it.
func (r *Reader) headerLine() []byte {
	first := &r.set.index.dialects[0]
	if len(r.set.index.partitions) == 0 && !r.set.changesColumns() {
		return first.AppendStandard(nil, first.Header())
	}
	var names []table.Field
	for _, name := range r.set.data.GetColumns() {
		names = append(names, table.Field{Value: []byte(name)})
	}
	return appendRow(nil, names, cmp.Or(first.Delimiter(), ','))
}

// lineOf returns a record as WriteRecords writes it.
func (r *Reader) lineOf(record uint64) ([]byte, error) {
	if r.set.grows {
		return r.AppendJSON(nil, record)
	}
	if err := r.moveTo(record); err != nil {
		return nil, err
	}
	if r.set.isFiles() {
		v, err := r.file(record)
		if r.line = append(r.line[:0], v[0]...); err == nil && bytes.IndexByte(r.line, '\n') >= 0 {
			err = overError(v[1], "the name of this file has a line end: it cannot be one line of a list")
		}
		return r.line, err
	}
	if r.givesPaths {
		return r.lineWithPaths(record)
	}
	raw, err := r.cursor.read(record)
	first := &r.set.index.dialects[0]
	isRewrittenObject := r.set.changesColumns() && hasObjects(first.Format)
	if err == nil && (r.set.HasSamples() || isRewrittenObject) {
		r.line, err = r.AppendJSON(r.line[:0], record)
		return r.line, err
	}
	partitions := len(r.cursor.partitions)
	if err == nil && partitions > 0 && hasObjects(first.Format) {
		r.line = addMembers(append(r.line[:0], raw...), 0, r.membersFor(raw))
		return r.line, nil
	}
	if err != nil || !isDelimited(first.Format) {
		return raw, err
	}
	if d := &r.set.index.dialects[r.cursor.file.dialect]; d.Delimiter() == first.Delimiter() && partitions == 0 && !r.set.changesColumns() {
		r.line = d.AppendStandard(r.line[:0], raw)
		return r.line, nil
	}
	return r.rowOfFields(record)
}

// lineWithPaths is lineOf for a reader that gives paths.
func (r *Reader) lineWithPaths(record uint64) (_ []byte, err error) {
	switch format := r.set.index.dialects[0].Format; {
	case hasObjects(format):
		r.line, err = r.AppendJSON(r.line[:0], record)
		return r.line, err
	case isDelimited(format):
		return r.rowOfFields(record)
	}
	if err := r.readFields(record); err != nil {
		return nil, err
	}
	return r.fields[0].Value, nil
}

// rowOfFields writes a row anew. The header is the first file's, so its delimiter counts.
func (r *Reader) rowOfFields(record uint64) ([]byte, error) {
	if err := r.readFields(record); err != nil {
		return nil, err
	}
	first := &r.set.index.dialects[0]
	added := len(r.cursor.partitions)
	if r.set.indexColumn != "" {
		added++
	}
	for added > 0 && len(r.fields) < len(r.set.data.GetColumns()) { // another file has values in a column without a name
		r.fields = slices.Insert(r.fields, len(r.fields)-added, table.Field{})
	}
	r.line = appendRow(r.line[:0], r.fields, cmp.Or(first.Delimiter(), ','))
	return r.line, nil
}

// describeByValue names a record by its first field.
func (r *Reader) describeByValue(record uint64) string {
	point, err := r.Point(record)
	if columns := r.set.data.GetColumns(); err == nil && len(columns) > 0 {
		if value, ok := point.Get(columns[0]); ok {
			return fmt.Sprintf("%.200s", value.String())
		}
	}
	return fmt.Sprintf("record %d", record)
}

// Describe names a record for a message: "img/x.jpg", "d.csv:17". It may read the table.
func (r *Reader) Describe(record uint64) string {
	if err := r.moveTo(record); err != nil {
		return fmt.Sprintf("record %d", record)
	}
	s := r.set
	switch {
	case r.addedRecord(record) != "":
		return fmt.Sprintf("%.200s", r.addedRecord(record))
	case s.isFiles():
		return s.at.label(s.fileAt(record))
	}
	file := s.index.fileOf(record)
	if t := s.index.tables[file]; s.index.dialects[t.dialect].Format == table.Parquet {
		return fmt.Sprintf("%s:%d", s.at.label(s.index.files.at(file)), record-t.first+1)
	}
	if isTemporaryTable(s.index.files.at(file).name) {
		return r.describeByValue(record)
	}
	if s.HasSamples() {
		if point, err := r.Point(record); err == nil {
			key, _ := point.Get(table.KeyColumn)
			return r.cursor.label + ":" + key.String()
		}
	} else if _, err := r.cursor.read(record); err == nil {
		return fmt.Sprintf("%s:%d", r.cursor.label, r.cursor.r.Line())
	}
	return fmt.Sprintf("%s, record %d", s.at.label(s.index.files.at(file)), record-s.index.tables[file].first+1)
}
