// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/sharding"
)

// RowReader reads rows of a part for a Writer.
type RowReader struct {
	part  *Part
	plans []columnPlan
	// These have an element for each leaf of the part.
	leaves  []leafColumn
	columns []columnReader
	cells   []cells
	// next is the row at which the columns stand, and groupEnd the end of its row group.
	next, groupEnd uint64
	converted      cells
	row            []byte
}

// NewRowReader returns a reader of rows in a schema that is the part's own or a wider one.
func NewRowReader(p *Part, to *Schema) (*RowReader, error) {
	plans, err := appendPlansOfChildren(nil, p.schema.root, to.root, columnPlan{})
	if err != nil {
		return nil, err
	}
	leaves := p.schema.leafColumns()
	return &RowReader{part: p, plans: plans, leaves: leaves, columns: make([]columnReader, len(leaves)), cells: make([]cells, len(leaves))}, nil
}

// ReadRow returns an encoded row, which is valid until the next call. Going back reads a row group from its start.
// After an error the reader must not be used.
func (r *RowReader) ReadRow(number uint64) (_ []byte, err error) {
	if number >= r.part.Rows() {
		return nil, fmt.Errorf("row %d is wanted, but the file has %d rows", number, r.part.Rows())
	}
	defer recoverDamage(&err)
	if number < r.next || number >= r.groupEnd {
		r.beginGroupOf(number)
	}
	for ; r.next <= number; r.next++ {
		for i := range r.columns {
			if err := r.columns[i].readRow(&r.cells[i]); err != nil {
				return nil, fmt.Errorf("column %q: %w", r.leaves[i].path[0], err)
			}
		}
	}
	r.row = r.row[:0]
	for i := range r.plans {
		plan, source := &r.plans[i], nullCells
		if plan.source != nil {
			source = r.cells[plan.source.position]
		}
		r.row, err = plan.appendCells(r.row, source, &r.converted)
		if err != nil {
			return nil, err
		}
	}
	return r.row, nil
}

var nullCells = cells{repetition: []byte{0}, definition: []byte{0}}

func (r *RowReader) beginGroupOf(row uint64) {
	group, _ := slices.BinarySearchFunc(r.part.groups, row+1, func(g sharding.Run, end uint64) int { return cmp.Compare(g.End(), end) })
	r.next, r.groupEnd = r.part.groups[group].First, r.part.groups[group].End()
	for i, leaf := range r.leaves {
		r.columns[i].beginChunk(r.part, leaf, &r.part.footer.RowGroups[group].Columns[i].MetaData)
	}
}

// changesNoPage reports whether the schemas differ only in the order of columns, and in Arrow's types.
func (r *RowReader) changesNoPage() bool {
	return !slices.ContainsFunc(r.plans, func(p columnPlan) bool { return !p.keepsLevels() || p.convert != nil })
}

// chunkOf returns the source of a leaf of the wider schema.
func (r *RowReader) chunkOf(group, leaf int) *format.ColumnMetaData {
	return &r.part.footer.RowGroups[group].Columns[r.plans[leaf].source.position].MetaData
}
