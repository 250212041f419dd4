// SPDX-License-Identifier: Apache-2.0

package export

import (
	"bufio"
	"fmt"
	"io"
	"iter"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// RowKind says what the rows are.
type RowKind uint8

// The kinds of rows.
const (
	Tasks RowKind = iota
	// Records of a map, which have a state and an error.
	Records
	// RecordTasks are records that are a task each, and have the columns of both.
	RecordTasks
)

// Options say what is written beside the usual columns, and how tables look.
type Options struct {
	Rows RowKind
	// Dirs adds a last column "dir" with Child.Workdir.
	Dirs bool
	// DataOnly leaves out all columns but the parameters and the outputs.
	DataOnly bool
	// NoError leaves out the column "error" of records.
	NoError bool
	// Raw writes cells of CSV and TSV as they are, also those that a spreadsheet would run as formulas.
	Raw bool
	// FileName is that of the output, if it has one. With .gz or .zst at its end, the output is compressed.
	FileName string
	Style    render.Style
	// Width cuts lines. 0: no limit.
	Width int
	// spool is the memory of the spool; tests make it small.
	spool int
	// markup is the format that Write was asked for, if it lays that out as a Table.
	markup Format
}

// Info says what a Write has done.
type Info struct {
	// Rows counts the rows read, and Omitted those that a table left out.
	Rows, Omitted uint64
	// Escaped counts the cells that got an apostrophe, so that a spreadsheet does not run them.
	Escaped uint64
	// Gathered names the columns that hold, as one object, the keys that few rows have.
	Gathered []string
}

// encoder writes rows of one format.
type encoder interface {
	row(cells []value) error
	close() error
}

// Write reads all rows and writes them.
func Write(w io.Writer, f Format, rows iter.Seq2[*volleyv1.Child, error], o Options) (Info, error) {
	if o.spool == 0 {
		o.spool = spoolMemory
	}
	if f.IsMarkup() {
		o.markup = f
		o.Width = 0
		f = Table
	}
	sp := &spool{limit: o.spool}
	defer sp.close()
	s := &schema{format: f, rows: o.Rows, ownKeys: map[string]bool{}}
	for c, err := range rows {
		if err == nil {
			err = sp.add(s.observe(c))
		}
		if err != nil {
			return Info{}, err
		}
		if f == XLSX && sp.rows > maxSheetRows {
			return Info{}, errTooManySheetRows
		}
	}
	l, err := newLayout(s, sp.rows, o)
	if err != nil {
		return Info{}, err
	}
	info := Info{Rows: sp.rows}
	if f == Table && sp.rows > MaxTableRows {
		info.Omitted = sp.rows - MaxTableRows
	}
	if f.hasHeader() {
		info.Gathered = l.gatheredNames()
	}
	if info.Escaped, err = writeRows(w, f, sp.each, l, o); err != nil {
		return info, fmt.Errorf("write results: %w", err)
	}
	return info, nil
}

// writeRows is the second pass. It returns Info.Escaped.
func writeRows(w io.Writer, f Format, eachRow func(func([]cell) error) error, l *layout, o Options) (escaped uint64, err error) {
	compressed, err := compressFor(o.FileName, w)
	if err != nil {
		return 0, err
	}
	buf := bufio.NewWriterSize(compressed, 64<<10)
	var e encoder
	switch f {
	case CSV:
		e = newCSV(buf, l.columns, ',', o.Raw)
	case TSV:
		e = newCSV(buf, l.columns, '\t', o.Raw)
	case JSONL:
		e = newObjects(l, &jsonLines{w: buf})
	case JSON:
		e = newObjects(l, parsedObjects{render.NewArray(buf, render.FormatJSON)})
	case YAML:
		e = newObjects(l, parsedObjects{render.NewArray(buf, render.FormatYAML)})
	case Parquet:
		if e, err = newParquet(buf, l.columns); err != nil {
			return 0, err
		}
	case XLSX:
		sheet, err := newSheet(buf, l.columns)
		if err != nil {
			return 0, err
		}
		defer sheet.removeTemporaryFiles()
		e = sheet
	default:
		e = newTable(buf, l.columns, o)
	}
	if err := eachRow(func(cells []cell) error { return e.row(l.arrange(cells)) }); err != nil {
		return 0, err
	}
	if err := e.close(); err != nil {
		return 0, err
	}
	if err := buf.Flush(); err != nil {
		return 0, err
	}
	if csv, ok := e.(*csvEncoder); ok {
		escaped = csv.escaped
	}
	return escaped, compressed.Close()
}
