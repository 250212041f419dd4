// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"

	"github.com/parquet-go/parquet-go/format"
)

// MayBeBlank reports whether a column has texts or floats, the types that CSV and pandas give to one without values.
func (s *Schema) MayBeBlank(column string) bool {
	f := s.root.matchingChild(0, column)
	if f == nil || f.kind != leafField || f.hasNoValues {
		return false
	}
	return f.nullable && (valueTypeOf(f).id == arrowString || f.element.Type.V == format.Double)
}

// MarkIfBlank reads a column up to its first value that is not null, NaN or a missing text. If it has none, it fits
// any type from now on, and a Rewrite to another type makes it null. This changes the part's Schema.
func (p *Part) MarkIfBlank(ctx context.Context, column string, isMissing func(text []byte) bool) (isBlank bool, err error) {
	if !p.schema.MayBeBlank(column) {
		return false, nil
	}
	defer recoverDamage(&err)
	f := p.schema.root.matchingChild(0, column)
	leaf := p.schema.leafColumns()[f.position]
	var reader columnReader
	var row cells
	for _, group := range p.footer.RowGroups {
		reader.beginChunk(p, leaf, &group.Columns[f.position].MetaData)
		for range group.NumRows {
			if err := cmp.Or(reader.readRow(&row), ctx.Err()); err != nil {
				return false, err
			}
			if !isBlankValue(f, row.values, isMissing) {
				return false, nil
			}
		}
	}
	f.hasNoValues = true
	return true, nil
}

func isBlankValue(leaf *field, value []byte, isMissing func(text []byte) bool) bool {
	switch {
	case len(value) == 0:
		return true
	case leaf.element.Type.V == format.Double:
		return math.IsNaN(math.Float64frombits(binary.LittleEndian.Uint64(value)))
	}
	return isMissing(value[4:]) // after its length
}
