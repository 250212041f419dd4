// SPDX-License-Identifier: Apache-2.0

package table

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"

	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/internal/data/columntype"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Limits of a file.
const (
	// MaxRecord is in bytes. A longer record usually means that the file has no
	// line ends, and it would be read into memory whole.
	MaxRecord = 16 << 20
	// MaxColumns also bounds the keys of a JSON record.
	MaxColumns = 4096
)

// Options are what a user says about a file. Zero: detect.
type Options struct {
	Format Format
	// Delimiter is an ASCII character, or tab, comma, semicolon, pipe or space.
	Delimiter string
	// Encoding is a name at IANA or in Python, such as windows-1252.
	Encoding string
	Head     Head
	// Sheet is the name of one in a workbook. Empty: the first that has a value.
	Sheet string

	guess   *DelimiterGuess // the file is opened only to be added to it
	guessed byte            // the delimiter of a file that does not name its own
}

// Head is what a user says about the first lines of a file. Zero: the first is
// the header, if the format has one.
type Head struct {
	// Skip is the number of lines before the table, also empty ones.
	Skip int64
	// NoHeader: the first row of CSV or TSV is a record. The columns then have
	// Names, or without those are called _1, _2 …
	NoHeader bool
	Names    []string
}

// IsZero reports whether h says nothing.
func (h Head) IsZero() bool { return h.Skip == 0 && !h.NoHeader }

// records is what the readers of text and of Parquet have in common.
type records interface {
	next() ([]byte, error)
	line() int64
	mark() uint64
	seek(mark uint64) error
	canSeek() bool
	warned() []*volleyv1.Finding
	close()
}

// Reader reads the records of a file.
type Reader struct {
	dialect *Dialect // shared with records, which may find more columns
	keys    *keySet
	records records
	err     error // the first fault; it stays until Seek
}

// Open reads the head of a file. Its format is that of the options, else of its
// name, else Lines; but Parquet is known by its content, and so is whether JSON
// is a list or lines. A workbook is refused: see [Options.IsWorkbook].
func Open(src Source, o Options) (*Reader, error) {
	d := &Dialect{Format: o.Format}
	if d.Format == Auto {
		d.Format = DetectFormat(src.Name)
	}
	if d.Format == Workbook {
		return nil, &Error{Name: src.Name, Msg: "a workbook cannot be read in place"}
	}
	if o.Sheet != "" {
		return nil, &Error{Name: src.Name, Msg: "`sheet` is for workbooks of Excel", Hint: "remove it, or write `format: xlsx`"}
	}
	raw := input{src: src}
	head, err := raw.head()
	if err != nil {
		return nil, err
	}
	if d.Format == WebDataset {
		if _, err := tar.NewReader(bytes.NewReader(head)).Next(); err != nil && detectCompression(head) == uncompressed {
			if err := refuseForeign(src.Name, head[:min(len(head), 256)]); err != nil { // which ends before the magic of tar
				return nil, err
			}
		}
		d.compression = detectCompression(head)
		return openSamples(src, d), nil
	}
	if isParquet(src, head) {
		if !o.Head.IsZero() {
			return nil, &Error{Name: src.Name, Msg: "a Parquet file has no lines, and names its columns", Hint: "remove `header` and `skip`"}
		}
		return openParquetReader(src, &Dialect{Format: Parquet})
	}
	d.compression = detectCompression(head)
	if d.Format == Parquet && d.compression == uncompressed {
		if err := refuseForeign(src.Name, head); err != nil && string(head[:4]) != parquetMagic {
			return nil, err
		}
		return nil, notParquet(src.Name, head)
	}
	t := &textReader{d: d, in: raw}
	if err := readHead(t, o); err != nil {
		t.close()
		return nil, err
	}
	return &Reader{dialect: d, keys: &t.keys, records: t}, nil
}

// Reopen opens a file that [Open] has read to its end, at its first record. It
// reads nothing of a text file that allows [Reader.Seek]. The file must not have
// changed: JSON lines are not checked again, and their keys are not collected.
func Reopen(src Source, d Dialect) (*Reader, error) {
	if d.Format == Parquet {
		return openParquetReader(src, &d)
	}
	if d.Format == WebDataset {
		return openSamples(src, &d), nil
	}
	t := &textReader{d: &d, checked: true, in: input{src: src, compression: d.compression, encoding: d.encoding}}
	if err := t.seek(uint64(d.start)); err != nil {
		t.close()
		return nil, err
	}
	return &Reader{dialect: &d, keys: &t.keys, records: t}, nil
}

func openParquetReader(src Source, d *Dialect) (*Reader, error) {
	p, err := openParquet(src)
	if err != nil {
		return nil, err
	}
	d.names, d.columns = p.names, len(p.names)
	return &Reader{dialect: d, keys: &keySet{}, records: p}, nil
}

// Dialect is final once the file is read to its end. Before, it may lack columns
// at the end of the header that have no name, and had no value so far.
func (r *Reader) Dialect() Dialect { return *r.dialect }

// Columns is [Dialect.Columns].
func (r *Reader) Columns() []string { return r.dialect.Columns() }

// ParquetTypes returns the type of the records and the footer of a Parquet file, and nil for any other.
func (r *Reader) ParquetTypes() (*columntype.Type, *format.FileMetaData) {
	p, ok := r.records.(*parquetReader)
	if !ok {
		return nil, nil
	}
	record := &columntype.Type{}
	p.root.addFieldType(record)
	return record, p.footer
}

// Keys returns the keys of the JSON records read so far, in the order in which
// they came. If there are more than MaxColumns, they are data and not names:
// then there are none, and all is false.
func (r *Reader) Keys() (keys []string, all bool) { return r.keys.names, !r.keys.overflow }

// Warnings returns those about what was read so far.
func (r *Reader) Warnings() []*volleyv1.Finding { return r.records.warned() }

// Next returns the next record in UTF-8 and without line end, or io.EOF: a line,
// a row as it is written, or a JSON object on one line, which may have NaN and
// Infinity as Python writes them. It is valid until the next call. Empty lines
// and rows of empty cells are no records.
func (r *Reader) Next() ([]byte, error) {
	if r.err != nil {
		return nil, r.err
	}
	record, err := r.records.next()
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return record, err
}

// SetView narrows the records of Parquet and WebDataset, before the first is read. Other formats ignore it.
func (r *Reader) SetView(v View) {
	switch records := r.records.(type) {
	case *parquetReader:
		records.setView(v)
	case *sampleReader:
		records.view = v
	}
}

// HashRecords reads all records of Parquet or WebDataset in place of Next. It writes no JSON, and
// so is many times faster, and knows no MaxRecord.
func (r *Reader) HashRecords(yield func(HashedRecord) error) ([]HashedColumn, error) {
	switch records := r.records.(type) {
	case *parquetReader:
		return records.hashRecords(yield)
	case *sampleReader:
		return records.hashRecords(yield)
	}
	return nil, errors.New("its format is " + r.dialect.Format.String())
}

// DeferChecks makes Next return JSON lines without scanning them, so that other
// goroutines can do that with [Dialect.Fields]. The caller must pass a record to
// CheckDeferred, in order, if Fields fails or gives other names than for the
// record before. Other formats are checked by Next all the same.
func (r *Reader) DeferChecks() {
	if t, ok := r.records.(*textReader); ok {
		t.defersChecks = true
	}
}

// CheckDeferred returns the error that Next would have returned for the record
// of a line without DeferChecks, and adds its keys to Keys.
func (r *Reader) CheckDeferred(record []byte, line int64) error {
	t, ok := r.records.(*textReader)
	if !ok || r.dialect.Format != JSONLines {
		return nil
	}
	if err := t.checkObject(record); err != nil {
		err.Name, err.Line = t.in.src.Name, line
		return err
	}
	return nil
}

// Line returns the line in which the last record begins, from 1; in Parquet the
// row. The first call after a Seek in text reads the file up to there, and
// returns 0 if that fails.
func (r *Reader) Line() int64 { return r.records.line() }

// SetLine tells the reader what Line is, which spares it the counting after a Seek.
func (r *Reader) SetLine(line int64) {
	if t, ok := r.records.(*textReader); ok {
		t.before = line - t.current - 1
	}
}

// Mark returns the position of the next record. Marks ascend.
func (r *Reader) Mark() uint64 { return r.records.mark() }

// CanSeek says that the cost of a Seek does not grow with the file: it is
// uncompressed UTF-8, or Parquet, where at most a row group is passed over.
func (r *Reader) CanSeek() bool { return r.records.canSeek() }

// Seek moves to a mark of this file. Without CanSeek it reads on, or from the
// start.
func (r *Reader) Seek(mark uint64) error {
	r.err = r.records.seek(mark)
	return r.err
}

// Close frees the reader's memory. It does not close the source.
func (r *Reader) Close() error {
	r.records.close()
	r.err = errors.New("the table is closed")
	return nil
}
