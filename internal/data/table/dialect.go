// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// Dialect is how a file is written: all that was detected, or read from its head.
type Dialect struct {
	Format Format

	compression compression
	encoding    string // "": UTF-8
	loneCR      bool   // a CR alone ends a line
	start       int64  // offset in the text at which records begin
	startLine   int64  // line ends before start

	syntax rowSyntax
	header []byte // nil: the file has none
	// names are those of all cells of the header. The first `columns` are
	// columns; the others have no name of their own, and no value so far.
	names   []string
	columns int
	// A row has from minCells to maxCells cells. What it has beyond the header's
	// is empty.
	minCells, maxCells int
}

// Columns returns the names of the columns: without spaces around them, and
// unique; a column without a name is called _1, _2 … by its place. Lines have the
// column "line", the JSON formats none. The caller must not change the result.
func (d Dialect) Columns() []string {
	if d.Format == Lines {
		return []string{"line"}
	}
	return d.names[:d.columns:d.columns]
}

// Header returns the header row of CSV and TSV, in UTF-8 and without line end;
// nil if the file has none.
func (d Dialect) Header() []byte { return d.header }

// Delimiter returns that of CSV and TSV; 0 if there is one column and no other
// sign of it.
func (d Dialect) Delimiter() byte { return d.syntax.delimiter }

// allowsCells says whether a row may have so many cells.
func (d *Dialect) allowsCells(cells int) bool { return d.minCells <= cells && cells <= d.maxCells }

// quotesAreText says that the quotes of a row are text, because it fits only so.
func (d *Dialect) quotesAreText(row []byte) bool {
	if !d.syntax.strayQuotes || bytes.IndexByte(row, '"') < 0 {
		return false
	}
	cells, _ := d.syntax.countCells(row, false)
	return !d.allowsCells(cells) && d.allowsCells(d.syntax.countDelimiters(row)+1)
}

// eachCell calls yield with the columns of a row. It has one more than the
// dialect knows of only if the dialect is not final.
func (d *Dialect) eachCell(row []byte, yield func(name string, text []byte, doubled bool)) error {
	literal, cells := d.quotesAreText(row), 0
	for at := 0; at <= len(row); cells++ {
		text, doubled, next := d.syntax.cell(row, at, literal)
		if at = next; cells < d.columns || cells < len(d.names) && len(text) > 0 {
			yield(d.names[cells], text, doubled)
		}
	}
	if !d.allowsCells(cells) {
		return errors.New(d.describeMisfit(cells))
	}
	for ; cells < d.columns; cells++ {
		yield(d.names[cells], nil, false)
	}
	return nil
}

func (d *Dialect) describeMisfit(cells int) string {
	whole := "header"
	if d.header == nil {
		whole = "table"
	}
	if cells == 1 {
		return fmt.Sprintf("1 field, the %s has %d", whole, len(d.names))
	}
	return fmt.Sprintf("%d fields, the %s has %d", cells, whole, len(d.names))
}

// Fields appends the fields of a record to dst, in their order. A caller that
// passes the last result[:0] saves the allocation of names.
func (d Dialect) Fields(dst []Field, record []byte) ([]Field, error) {
	switch {
	case d.Format == Lines:
		return append(dst, Field{"line", Text, record}), nil
	case d.Format.isDelimited():
		err := d.eachCell(record, func(name string, text []byte, doubled bool) {
			if doubled {
				text = unescapeQuotes(text)
			}
			dst = append(dst, Field{name, Text, text})
		})
		return dst, err
	}
	s := jsonscan.Scanner{Text: record}
	if !s.WholeObject(func(key, value []byte) { dst = appendMember(dst, key, value) }) {
		return dst, errors.New(objectFault(&s))
	}
	return dst, nil
}

// AppendJSON appends a record as a valid JSON object on one line. NaN and
// Infinity become strings.
func (d Dialect) AppendJSON(dst, record []byte) ([]byte, error) {
	switch {
	case d.Format == Lines:
		return append(appendString(append(dst, `{"line":`...), record), '}'), nil
	case d.Format.isDelimited():
		before := byte('{')
		err := d.eachCell(record, func(name string, text []byte, doubled bool) {
			if doubled {
				text = unescapeQuotes(text)
			}
			dst = appendString(append(dst, before), name)
			dst, before = appendString(append(dst, ':'), text), ','
		})
		return append(dst, '}'), err
	case bytes.Contains(record, []byte("NaN")), bytes.Contains(record, []byte("Infinity")), bytes.IndexByte(record, '\r') >= 0:
		return appendCompact(dst, record, true), nil
	}
	return append(dst, record...), nil
}

// AppendStandard appends a row of CSV or TSV as it is written, but with quotes around the cells that a standard
// reader of CSV would join with what follows, or split: one that begins with a quote and does not close it, and
// one with commas in a CSV file of one column.
func (d Dialect) AppendStandard(dst, row []byte) []byte {
	commas := d.Format == CSV && d.syntax.delimiter == noDelimiter
	if !commas && (!d.syntax.strayQuotes || bytes.IndexByte(row, '"') < 0) {
		return append(dst, row...)
	}
	literal := d.quotesAreText(row)
	for at := 0; at <= len(row); {
		text, _, next := d.syntax.cell(row, at, literal)
		written := row[at : next-1]
		if at > 0 {
			dst = append(dst, d.syntax.delimiter)
		}
		at = next
		bare := len(text) == len(written)
		misread := bare && commas && bytes.IndexByte(text, ',') >= 0
		if bare && len(text) > 0 && text[0] == '"' {
			end, _ := closingQuote(text, 1)
			misread = misread || end < 0
		}
		if misread {
			dst = append(append(append(dst, '"'), bytes.ReplaceAll(text, []byte(`"`), []byte(`""`))...), '"')
		} else {
			dst = append(dst, written...)
		}
	}
	return dst
}

const dialectVersion = 1

// Append appends the form that [ParseDialect] reads. It may be stored.
func (d Dialect) Append(dst []byte) []byte {
	var flags byte
	if d.loneCR {
		flags |= 1
	}
	if d.syntax.strayQuotes {
		flags |= 2
	}
	dst = append(dst, dialectVersion, byte(d.Format), byte(d.compression), d.syntax.delimiter, flags)
	for _, n := range []int64{d.start, d.startLine, int64(d.columns), int64(d.minCells), int64(d.maxCells), int64(len(d.names))} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	for _, text := range slices.Concat([]string{d.encoding, string(d.header)}, d.names) {
		dst = append(binary.AppendUvarint(dst, uint64(len(text))), text...)
	}
	return dst
}

// ParseDialect reads what [Dialect.Append] wrote, and nothing more.
func ParseDialect(b []byte) (Dialect, error) {
	if len(b) > 0 && b[0] > dialectVersion {
		return Dialect{}, fmt.Errorf("the dialect of a table has version %d; this program reads %d", b[0], dialectVersion)
	}
	damaged := errors.New("the dialect of a table is damaged")
	if len(b) < 5 {
		return Dialect{}, damaged
	}
	d := Dialect{Format: Format(b[1]), compression: compression(b[2]), syntax: rowSyntax{b[3], b[4]&2 != 0}, loneCR: b[4]&1 != 0}
	ok := b[0] == dialectVersion && d.Format > Auto && d.Format <= WebDataset && d.Format != Workbook && d.compression <= zstandard && b[3] != '"'
	b = b[5:]
	number := func(most int) int {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(most) {
			ok = false
			return 0
		}
		b = b[size:]
		return int(n)
	}
	text := func() string {
		n := number(len(b))
		if n > len(b) {
			ok = false
			return ""
		}
		s := string(b[:n])
		b = b[n:]
		return s
	}
	d.start, d.startLine = int64(number(math.MaxInt)), int64(number(math.MaxInt))
	d.columns, d.minCells, d.maxCells = number(MaxColumns), number(MaxColumns), number(MaxRecord+1)
	names := number(MaxColumns)
	d.encoding = text()
	if header := text(); header != "" {
		d.header = []byte(header)
	}
	for range names {
		d.names = append(d.names, text())
	}
	if !ok || len(b) > 0 || d.columns > names {
		return Dialect{}, damaged
	}
	return d, nil
}
