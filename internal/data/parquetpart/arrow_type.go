// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"slices"

	"github.com/parquet-go/parquet-go/format"
)

// The numbers of Arrow's types, and the slots of tables in this package, are those of
// https://github.com/apache/arrow/blob/main/format/Schema.fbs.
const (
	arrowNull        = 1
	arrowInt         = 2
	arrowFloat       = 3
	arrowBinary      = 4
	arrowString      = 5
	arrowBool        = 6
	arrowDecimal     = 7
	arrowDate        = 8
	arrowTime        = 9
	arrowTimestamp   = 10
	arrowInterval    = 11
	arrowList        = 12
	arrowStruct      = 13
	arrowFixedBinary = 15
	arrowFixedList   = 16
	arrowMap         = 17
	arrowDuration    = 18
)

// arrowNumbers has the parameters of the types that have some: their sizes in bytes, and their defaults.
var arrowNumbers = map[byte][]struct{ size, unset int32 }{
	arrowInt:         {{4, 0}, {1, 0}},           // bits, signed
	arrowFloat:       {{2, 0}},                   // half, single or double
	arrowDecimal:     {{4, 0}, {4, 0}, {4, 128}}, // precision, scale, bits
	arrowDate:        {{2, 1}},                   // unit
	arrowTime:        {{2, 1}, {4, 32}},          // unit, bits
	arrowTimestamp:   {{2, 0}},                   // unit
	arrowInterval:    {{2, 0}},                   // unit
	arrowDuration:    {{2, 1}},                   // unit
	arrowFixedBinary: {{4, 0}},                   // size
	arrowFixedList:   {{4, 0}},                   // size
	arrowMap:         {{1, 0}},                   // sorted
}

// arrowType is the type of a field for Arrow's readers, without that of its children.
type arrowType struct {
	id      byte
	numbers [3]int32
	zone    string
	// dictionaryIndex has the numbers of the integers of a categorical column, or zeros.
	dictionaryIndex [3]int32
	isOrdered       bool
	// metadata is sorted. It has the names of extension types, and the shapes of tensors.
	metadata []format.KeyValue
}

func (t arrowType) equal(other arrowType) bool {
	return t.id == other.id && t.numbers == other.numbers && t.zone == other.zone &&
		t.dictionaryIndex == other.dictionaryIndex && t.isOrdered == other.isOrdered && slices.Equal(t.metadata, other.metadata)
}
