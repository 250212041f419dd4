// SPDX-License-Identifier: Apache-2.0

package table

import "slices"

// View says what records of Parquet and WebDataset hold. What they do not hold is not decoded. Zero: everything.
type View struct {
	// Columns are the only ones; nil: all. A sample always has its KeyColumn.
	Columns []string
	// NoBulk leaves out Parquet's columns with lists or binary values, and members that are no text.
	NoBulk bool
	// RawMembers: a sample has the sizes of its members, and is followed by a line end and their bytes.
	RawMembers bool
}

func (v View) has(column string) bool { return v.Columns == nil || slices.Contains(v.Columns, column) }
