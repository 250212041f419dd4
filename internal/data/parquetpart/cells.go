// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"encoding/binary"
)

// cells are what some rows have in one leaf column. An encoded row is the cells of all its leaves.
type cells struct {
	// Each value has one of both levels, and so has each null and each empty list.
	repetition, definition []byte
	// values are in the encoding PLAIN, except that a boolean takes a byte.
	values []byte
}

func (c *cells) reset() { *c = cells{c.repetition[:0], c.definition[:0], c.values[:0]} }

func (c *cells) appendTo(row []byte) []byte {
	row = binary.AppendUvarint(binary.AppendUvarint(row, uint64(len(c.definition))), uint64(len(c.values)))
	return append(append(append(row, c.repetition...), c.definition...), c.values...)
}

// addFirstOf adds the first cells of an encoded row, and returns the others.
func (c *cells) addFirstOf(row []byte) (rest []byte) {
	levels, n := binary.Uvarint(row)
	size, m := binary.Uvarint(row[n:])
	row = row[n+m:]
	c.repetition = append(c.repetition, row[:levels]...)
	c.definition = append(c.definition, row[levels:2*levels]...)
	c.values = append(c.values, row[2*levels:2*levels+size]...)
	return row[2*levels+size:]
}

// cutValues returns the first n values and the others. width is field.valueWidth.
func cutValues(values []byte, n, width int) (first, rest []byte) {
	size := n * width
	for ; width == 0 && n > 0; n-- {
		size += 4 + int(binary.LittleEndian.Uint32(values[size:]))
	}
	return values[:size], values[size:]
}
