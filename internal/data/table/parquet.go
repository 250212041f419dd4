// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

const (
	parquetMagic = "PAR1"
	// maxFooter is in bytes. The footer is held in memory.
	maxFooter = 256 << 20
)

// isParquet says whether a file that begins with head ends as Parquet does, too.
func isParquet(src Source, head []byte) bool {
	if !bytes.HasPrefix(head, []byte(parquetMagic)) || src.Size < 12 {
		return false
	}
	var tail [8]byte
	if _, err := src.ReadAt(tail[:], src.Size-8); err != nil {
		return true // reading it will name the error
	}
	return string(tail[4:]) == parquetMagic && int64(binary.LittleEndian.Uint32(tail[:])) <= min(src.Size-12, maxFooter)
}

func notParquet(name string, head []byte) error {
	if bytes.HasPrefix(head, []byte(parquetMagic)) {
		return &Error{Name: name, Msg: "the end of this Parquet file is missing or damaged", Hint: "was the file copied whole?"}
	}
	return &Error{Name: name, Msg: "this is not a Parquet file", Hint: "say what it is with `format`"}
}

// parquetReader writes the rows of a Parquet file as JSON. A mark is the number
// of a row, from 0.
type parquetReader struct {
	src    Source
	layout []format.RowGroup // where the pages of groups are
	names  []string          // of the columns
	root   *parquetNode
	groups []parquet.RowGroup
	ends   []int64 // for each group, the rows up to its end

	index    *rangeIndex // the last column, which the file does not store; or nil
	warnings []Warning

	row    int64 // the next one
	group  int   // which the columns are in; -1: none
	at     int64 // the row at which they stand
	record []byte
}

func openParquet(src Source) (p *parquetReader, err error) {
	p = &parquetReader{src: src, group: -1}
	defer p.recoverTo(&err)
	f, err := parquet.OpenFile(src, src.Size,
		parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.ReadBufferSize(32<<10))
	if err != nil {
		return nil, p.fault(0, err)
	}
	if p.root, err = newParquetSchema(f.Metadata().Schema); err != nil {
		return nil, &Error{Name: src.Name, Msg: err.Error()}
	}
	for _, c := range p.root.children {
		p.names = append(p.names, c.name)
	}
	p.groups, p.layout = f.RowGroups(), f.Metadata().RowGroups
	var rows int64
	for _, g := range p.groups {
		if g.NumRows() < 0 || rows+g.NumRows() < 0 || len(g.ColumnChunks()) != len(p.root.columns) {
			return nil, p.fault(0, errors.New("a row group does not fit the schema"))
		}
		rows += g.NumRows()
		p.ends = append(p.ends, rows)
	}
	var pandas pandasMetadata
	if text, ok := f.Lookup("pandas"); ok && json.Unmarshal([]byte(text), &pandas) == nil { // the rows can be read without it
		p.warnings = pandas.warnings(src.Name, p.names)
		if p.index = pandas.namedRange(p.names, rows); p.index != nil {
			p.names = append(p.names, p.index.Name)
		}
	}
	return p, nil
}

// recoverTo turns a panic into an error: the library has some for damaged files.
func (p *parquetReader) recoverTo(err *error) {
	if cause := recover(); cause != nil {
		*err = p.fault(0, fmt.Errorf("the file is damaged: %v", cause))
	}
}

func (p *parquetReader) fault(row int64, err error) error {
	e := &Error{Name: p.src.Name, Line: row, Msg: "read Parquet: " + err.Error()}
	if !errors.Is(err, io.EOF) { // which callers take for the end
		e.Err = err
	}
	return e
}

func (p *parquetReader) line() int64   { return p.row }
func (p *parquetReader) mark() uint64  { return uint64(p.row) }
func (p *parquetReader) canSeek() bool { return true }

func (p *parquetReader) warned() []Warning {
	i := slices.IndexFunc(p.root.children, (*parquetNode).hasMixedDecimals)
	if i < 0 {
		return p.warnings
	}
	return append(slices.Clip(p.warnings), Warning{Error: Error{
		Name: p.src.Name, Msg: fmt.Sprintf("the decimals in %s are numbers in some records, and text in those where a float would lose digits", clip(p.names[i])),
		Hint: "let the program convert both, as Decimal(str(x)) does, or store the column as DOUBLE or as text",
	}})
}

func (p *parquetReader) rows() int64 {
	if len(p.ends) == 0 {
		return 0
	}
	return p.ends[len(p.ends)-1]
}

func (p *parquetReader) seek(mark uint64) error {
	if mark > uint64(p.rows()) {
		return &Error{Name: p.src.Name, Msg: errShrunk.Error()}
	}
	p.row = int64(mark)
	return nil
}

func (p *parquetReader) next() (record []byte, err error) {
	if p.row == p.rows() {
		return nil, io.EOF
	}
	defer p.recoverTo(&err)
	group := p.group
	p.group = -1 // after an error the columns stand anywhere
	if group < 0 || p.row < p.at || p.row >= p.ends[group] {
		group, _ = slices.BinarySearch(p.ends, p.row+1)
		p.at = p.ends[group] - p.groups[group].NumRows()
		for i, chunk := range p.groups[group].ColumnChunks() {
			p.root.columns[i].reset(chunk.Pages())
			p.root.columns[i].nullPages = newNullPages(p.src, &p.layout[group].Columns[i].MetaData)
		}
	}
	if p.at < p.row {
		for _, c := range p.root.columns {
			if err := c.skipRows(p.row - p.at); err != nil {
				return nil, p.fault(p.row+1, err)
			}
		}
	}
	if p.record, err = p.root.appendValue(p.record[:0]); err != nil {
		return nil, p.fault(p.row+1, err)
	}
	if x := p.index; x != nil {
		p.record[len(p.record)-1] = ','
		p.record = append(strconv.AppendInt(append(appendString(p.record, x.Name), ':'), x.Start+p.row*x.Step, 10), '}')
	}
	p.row++
	p.group, p.at = group, p.row
	return p.record, nil
}

func (p *parquetReader) close() {
	for _, c := range p.root.columns {
		c.reset(nil)
	}
	p.group = -1
}
