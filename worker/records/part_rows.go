// SPDX-License-Identifier: Apache-2.0

package records

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/sharding"
)

// maxKeyBytes bounds a value that names a record, so that a column of images is not held in memory.
const maxKeyBytes = 16 << 10

// PartRows are the rows of one record in a part.
type PartRows struct{ First, Count uint64 }

// PartFile is the Parquet file that a process has written for its records.
type PartFile struct{ file *parquet.File }

// OpenPartFile reads the footer.
func OpenPartFile(content io.ReaderAt, size int64) (_ PartFile, err error) {
	defer recoverFromDamage(&err)
	file, err := parquet.OpenFile(content, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return PartFile{}, fmt.Errorf("it is not a whole Parquet file: %w", err)
	}
	return PartFile{file}, nil
}

// recoverFromDamage is deferred, since the library panics on some damaged files.
func recoverFromDamage(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("it is damaged: %v", cause)
	}
}

// Rows is the number of its rows.
func (p PartFile) Rows() uint64 { return uint64(p.file.NumRows()) }

// MatchRows returns the rows of each record, by the first column of texts or integers that repeats a field which tells
// the records apart. It returns nil if there is none, or if the rows of a record do not follow each other.
func (p PartFile) MatchRows(records []sharding.Run, fieldsOf func(record uint64) (sharding.Point, error)) (_ []PartRows, err error) {
	defer recoverFromDamage(&err)
	if p.Rows() == 0 {
		return make([]PartRows, Count(records)), nil
	}
	for _, column := range p.file.Root().Columns() {
		if !column.Leaf() || column.Repeated() || !slices.Contains([]parquet.Kind{parquet.Int32, parquet.Int64, parquet.ByteArray}, column.Type().Kind()) {
			continue
		}
		positions, err := positionsByKey(records, column.Name(), fieldsOf)
		if err != nil {
			return nil, err
		}
		if positions == nil {
			continue
		}
		if matched, err := p.matchColumn(column.Index(), positions); matched != nil || err != nil {
			return matched, err
		}
	}
	return nil, nil
}

// positionsByKey numbers the records by the value of a field. It returns nil unless each has a value of its own.
func positionsByKey(records []sharding.Run, field string, fieldsOf func(uint64) (sharding.Point, error)) (positions map[string]int, _ error) {
	positions = map[string]int{}
	for record := range All(records) {
		fields, err := fieldsOf(record)
		value, hasField := fields.Get(field)
		key := value.String()
		if _, isTaken := positions[key]; err != nil || !hasField || isTaken || len(key) > maxKeyBytes {
			return nil, err
		}
		positions[key] = len(positions)
	}
	return positions, nil
}

func (p PartFile) matchColumn(column int, positions map[string]int) ([]PartRows, error) {
	values := parquet.NewColumnChunkValueReader(parquet.MultiRowGroup(p.file.RowGroups()...).ColumnChunks()[column])
	defer values.Close()
	matched, batch := make([]PartRows, len(positions)), make([]parquet.Value, 1024)
	for row := uint64(0); ; {
		n, err := values.ReadValues(batch)
		for _, value := range batch[:n] {
			position, isKnown := positions[value.String()]
			own := &matched[position]
			if own.Count == 0 {
				own.First = row
			}
			if !isKnown || own.First+own.Count != row {
				return nil, nil
			}
			own.Count++
			row++
		}
		if errors.Is(err, io.EOF) {
			return matched, nil
		}
		if err != nil {
			return nil, fmt.Errorf("it is damaged: %w", err)
		}
	}
}
