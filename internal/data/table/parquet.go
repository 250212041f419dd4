// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	parquetMagic = "PAR1"
	// maxFooter is in bytes. The footer is held in memory.
	maxFooter = 256 << 20
	// hashedRows is how many rows are hashed together. Long runs in one column let S3 be read ahead.
	hashedRows = 64 << 10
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
	footer *format.FileMetaData
	layout []format.RowGroup // where the pages of groups are
	names  []string          // of the columns
	root   *parquetNode
	groups []parquet.RowGroup
	ends   []int64 // for each group, the rows up to its end

	// stored are all columns of the file, of which root has those of the view.
	stored      []*parquetNode
	arrowSchema string

	index    *rangeIndex // the last column, which the file does not store; or nil
	warnings []*volleyv1.Finding

	row    int64 // the next one
	group  int   // which the columns are in; -1: none
	at     int64 // the row at which they stand
	record []byte
}

func openParquet(src Source) (p *parquetReader, err error) {
	p = &parquetReader{src: src, group: -1}
	defer p.recoverTo(&err)
	f, err := parquet.OpenFile(src, src.Size,
		parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.ReadBufferSize(32<<10))
	if err != nil {
		return nil, p.fault(0, err)
	}
	if p.root, err = newParquetSchema(f.Metadata().Schema); err != nil {
		return nil, &Error{Name: src.Name, Msg: err.Error()}
	}
	for _, c := range p.root.children {
		p.names = append(p.names, c.name)
	}
	for i, c := range p.root.columns {
		c.number = i
	}
	p.stored = p.root.children
	p.arrowSchema, _ = f.Lookup("ARROW:schema")
	p.footer, p.groups, p.layout = f.Metadata(), f.RowGroups(), f.Metadata().RowGroups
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
		p.warnings = pandas.findUnitWarnings(src.Name, p.names, p.footer.CreatedBy)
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

func (p *parquetReader) warned() []*volleyv1.Finding {
	warnings := slices.Clone(p.warnings)
	i := slices.IndexFunc(p.root.children, (*parquetNode).hasMixedDecimals)
	if i < 0 {
		return warnings
	}
	return append(warnings, finding.CellMisread.NewWithRemedy(p.src.Name,
		fmt.Sprintf("the decimals in %s are numbers in some records, and text in those where a float would lose digits", clip(p.root.children[i].name)),
		"let the program convert both, as Decimal(str(x)) does, or store the column as DOUBLE or as text"))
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
		p.enterGroup(group)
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
	if len(p.root.children) == 0 {
		p.record = append(p.record[:0], "{}"...)
	}
	if x := p.index; x != nil {
		p.record[len(p.record)-1] = ','
		if len(p.root.children) == 0 {
			p.record = p.record[:1]
		}
		p.record = append(strconv.AppendInt(append(appendString(p.record, x.Name), ':'), x.Start+p.row*x.Step, 10), '}')
	}
	p.row++
	p.group, p.at = group, p.row
	return p.record, nil
}

// enterGroup moves the columns to the first row of a group.
func (p *parquetReader) enterGroup(group int) {
	chunks := p.groups[group].ColumnChunks()
	for _, c := range p.root.columns {
		c.reset(chunks[c.number].Pages())
		c.nullPages = newNullPages(p.src, &p.layout[group].Columns[c.number].MetaData)
	}
}

func (p *parquetReader) setView(v View) {
	p.root.children, p.root.columns = nil, nil
	for _, n := range p.stored {
		if v.has(n.name) && (!v.NoBulk || !isBulk(n)) {
			p.root.children, p.root.columns = append(p.root.children, n), append(p.root.columns, n.columns...)
		}
	}
	if p.index != nil && !v.has(p.index.Name) {
		p.index = nil
	}
}

// describeColumns returns all of the file. It panics if the file is damaged.
func (p *parquetReader) describeColumns() []HashedColumn {
	columns := make([]HashedColumn, len(p.names))
	columns[len(columns)-1] = HashedColumn{Name: p.names[len(columns)-1], Type: "range"} // unless it is stored
	ofArrow := arrowSignatures(p.arrowSchema)
	for i, n := range p.stored {
		columns[i] = HashedColumn{Name: n.name, Type: nodeSignature(n) + ofArrow[i]}
	}
	return columns
}

// hashRecords implements [Reader.HashRecords].
func (p *parquetReader) hashRecords(yield func(HashedRecord) error) (columns []HashedColumn, err error) {
	defer p.recoverTo(&err)
	columns = p.describeColumns()
	columnOf := map[*parquetNode]*HashedColumn{}
	for i, n := range p.stored {
		columnOf[n] = &columns[i]
	}
	var header []byte
	var leaves []leafHasher
	var owners []*parquetNode // of leaves
	for _, n := range slices.SortedFunc(slices.Values(p.root.children), func(a, b *parquetNode) int { return cmp.Compare(a.name, b.name) }) {
		header = appendString(append(header, n.key...), columnOf[n].Type)
		if n.optional && n.shape != shapeLeaf { // which shifts the levels below it
			header = append(header, '?')
		}
		for _, c := range n.columns {
			leaves, owners = append(leaves, leafHasher{column: c}), append(owners, n)
		}
	}
	if p.index != nil {
		header = appendString(header, p.index.Name)
	}
	records, seed := make([]HashedRecord, min(p.rows(), hashedRows)), xxhash.Sum64(header)
	for group, end := range p.ends {
		p.enterGroup(group)
		for i := range leaves {
			leaves[i].left = 0
		}
		for p.row < end {
			if err := p.hashRows(records[:min(end-p.row, hashedRows)], seed, leaves, yield); err != nil {
				return nil, err
			}
		}
	}
	for i, n := range owners {
		columnOf[n].HasMedia = columnOf[n].HasMedia || leaves[i].hasMedia && isBulk(n)
	}
	return columns, nil
}

// hashRows hashes as many rows of the group as records holds, one column after the other.
func (p *parquetReader) hashRows(records []HashedRecord, seed uint64, leaves []leafHasher, yield func(HashedRecord) error) error {
	for i := range records {
		row := p.row + int64(i)
		records[i] = HashedRecord{Hash: seed, Mark: uint64(row)}
		if x := p.index; x != nil {
			records[i].Hash = mixHashes(seed, uint64(x.Start+row*x.Step))
		}
	}
	for i := range leaves {
		if err := leaves[i].addTo(records); err != nil {
			return p.fault(0, err)
		}
	}
	p.row += int64(len(records))
	for _, r := range records {
		if err := yield(r); err != nil {
			return err
		}
	}
	return nil
}

func (p *parquetReader) close() {
	for _, c := range p.root.columns {
		c.reset(nil)
	}
	p.group = -1
}
