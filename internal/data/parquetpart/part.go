// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/sharding"
)

const (
	magic = "PAR1"
	// maxFooter is in bytes.
	maxFooter = 256 << 20
)

var errDamaged = errors.New("the Parquet file is damaged")

// Part is a Parquet file, or a member of a merged one.
type Part struct {
	file   *io.SectionReader
	footer format.FileMetaData
	schema *Schema
	// groups has the rows of each row group.
	groups       []sharding.Run
	originalRows *sharding.Set
	// members is nil unless the file is merged. firstRow is where a member begins in such a file.
	members  *MemberList
	firstRow uint64
}

// Open reads the footer of a file of so many bytes.
func Open(file io.ReaderAt, size int64) (_ *Part, err error) {
	defer recoverDamage(&err)
	p := &Part{file: io.NewSectionReader(file, 0, size)}
	if err := p.readFooter(); err != nil {
		return nil, err
	}
	p.schema, err = newSchema(storedSchemaOf(&p.footer))
	if err != nil {
		return nil, err
	}
	first := uint64(0)
	for _, g := range p.footer.RowGroups {
		if g.NumRows < 0 {
			return nil, errDamaged
		}
		p.groups = append(p.groups, sharding.Run{First: first, Count: uint64(g.NumRows)})
		first += uint64(g.NumRows)
	}
	if first != p.Rows() {
		return nil, errDamaged
	}
	p.members, err = decodeMembers(&p.footer)
	if err != nil {
		return nil, err
	}
	p.originalRows, err = decodeOriginalRows(&p.footer)
	return p, err
}

// Members returns nil unless a Merger has written the file. The list must not be changed.
func (p *Part) Members() *MemberList { return p.members }

// OpenMember returns one of the Members as a part of its own. It reads nothing, and is safe for concurrent use.
func (p *Part) OpenMember(m Member) (_ *Part, err error) {
	defer recoverDamage(&err)
	member := &Part{file: p.file, footer: p.footer, originalRows: new(sharding.Set), firstRow: p.groups[m.FirstGroup].First}
	member.footer.RowGroups = p.footer.RowGroups[m.FirstGroup:m.EndGroup]
	member.footer.NumRows = 0
	for _, g := range p.groups[m.FirstGroup:m.EndGroup] {
		member.groups = append(member.groups, sharding.Run{First: g.First - member.firstRow, Count: g.Count})
		member.footer.NumRows += int64(g.Count)
	}
	if member.originalRows.UnmarshalBinary(m.OriginalRows) != nil || member.originalRows.Len() != member.Rows() {
		return nil, fmt.Errorf("%w: %s does not fit its rows", errDamaged, membersKey)
	}
	member.schema, err = newSchema(storedSchemaOf(&member.footer))
	return member, err
}

// recoverDamage turns a panic into an error. The decoders, also those of the libraries, trust the offsets in a file.
func recoverDamage(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%w: %v", errDamaged, cause)
	}
}

func (p *Part) readFooter() error {
	var tail [8]byte
	end := p.file.Size() - int64(len(tail))
	if end >= 0 {
		if _, err := io.ReadFull(io.NewSectionReader(p.file, end, 8), tail[:]); err != nil {
			return fmt.Errorf("read the end of the Parquet file: %w", err)
		}
	}
	size := int64(binary.LittleEndian.Uint32(tail[:]))
	if string(tail[4:]) != magic || size > min(end, maxFooter) {
		return errors.New("this is no Parquet file, or its end is missing")
	}
	encoded := make([]byte, size)
	if _, err := p.file.ReadAt(encoded, end-size); err != nil {
		return fmt.Errorf("read the footer of the Parquet file: %w", err)
	}
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), encoded, &p.footer); err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return nil
}

// Rows is the number of rows.
func (p *Part) Rows() uint64 { return uint64(p.footer.NumRows) }

// OriginalRows returns the numbers that the rows had before the first Rewrite. The set must not be changed.
func (p *Part) OriginalRows() *sharding.Set { return p.originalRows }

// Content returns the bytes of the file.
func (p *Part) Content() *io.SectionReader { return p.file }

// FirstRowInContent is 0 unless the part is a member of a merged file.
func (p *Part) FirstRowInContent() uint64 { return p.firstRow }

// Schema returns the types of the columns.
func (p *Part) Schema() *Schema { return p.schema }

// EncodeSchema returns the Schema that the part had when it was opened, for DecodeSchema.
func (p *Part) EncodeSchema() ([]byte, error) {
	return thrift.Marshal(new(thrift.CompactProtocol), storedSchemaOf(&p.footer))
}

// HasRareEncodings reports whether some common reader cannot read the file. A Rewrite mends that.
func (p *Part) HasRareEncodings() bool {
	return slices.ContainsFunc(p.footer.RowGroups, groupHasRareEncodings)
}

// chunkBytes returns the pages of a column chunk.
func (p *Part) chunkBytes(chunk *format.ColumnMetaData) *io.SectionReader {
	return io.NewSectionReader(p.file, chunkOffset(chunk), chunk.TotalCompressedSize)
}

func chunkOffset(chunk *format.ColumnMetaData) int64 {
	if at := chunk.DictionaryPageOffset; at > 0 && at < chunk.DataPageOffset {
		return at
	}
	return chunk.DataPageOffset
}

// Rewrite writes a file with the rows in keep, which count from 0; nil: all. to is a CommonSchema of the part's
// and others; nil: its own.
func (p *Part) Rewrite(ctx context.Context, out io.Writer, keep *sharding.Set, to *Schema) error {
	keep = cmp.Or(keep, sharding.NewSet(sharding.Run{Count: p.Rows()}))
	if last, ok := keep.Max(); ok && last >= p.Rows() {
		return fmt.Errorf("row %d is to be kept, but the file has %d rows", last, p.Rows())
	}
	to = p.chooseSchema(to)
	note, err := encodeOriginalRows(p.originalRows, keep)
	if err != nil {
		return err
	}
	w := NewWriter(out, to.withMetadataOf(p.schema))
	w.footer.Metadata = append(w.footer.Metadata, note)
	if err := p.copyRows(ctx, w, keep, to); err != nil {
		return err
	}
	return w.Close()
}

// chooseSchema prefers the part's own, with its metadata, to an equal one.
func (p *Part) chooseSchema(to *Schema) *Schema {
	if to == nil || to.Equal(p.schema) {
		return p.schema
	}
	return to
}

// copyRows leaves no rows pending in w.
func (p *Part) copyRows(ctx context.Context, w *Writer, keep *sharding.Set, to *Schema) error {
	r, err := NewRowReader(p, to)
	if err != nil {
		return err
	}
	for g, rows := range p.groups {
		keepsAllRows := rows.Count > 0 && keep.ContainsRange(rows.First, rows.Count)
		if keepsAllRows && r.changesNoPage() && !groupHasRareEncodings(p.footer.RowGroups[g]) {
			err = w.copyRowGroup(r, g)
		} else {
			err = rewriteRowGroup(ctx, w, r, g, keep.RangesIn(rows))
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func rewriteRowGroup(ctx context.Context, w *Writer, r *RowReader, group int, keep iter.Seq[sharding.Run]) error {
	for i, plan := range r.plans {
		if plan.source != nil {
			w.columns[i].codec = r.chunkOf(group, i).Codec
		}
	}
	for run := range keep {
		for number := run.First; number < run.End(); number++ {
			row, err := r.ReadRow(number)
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if w.pendingRows == 0 {
				keepCategories(w, r)
			}
			if err := w.WriteRow(row); err != nil {
				return err
			}
		}
	}
	return w.flushRowGroup()
}

func keepCategories(w *Writer, r *RowReader) {
	for i, plan := range r.plans {
		if !plan.isMissing && plan.convert == nil {
			w.columns[i].keepCategories(r.columns[plan.source.position].values.dictionary)
		}
	}
}
