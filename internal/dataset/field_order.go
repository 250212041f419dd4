// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/table"
)

// shortCell is the size in bytes up to which a cell is copied by one move of fixed size.
const shortCell = 16

// fieldOrder puts the fields of records in the order of their names.
type fieldOrder struct {
	names  []string // as the file has them
	order  []int    // places in names, sorted by name
	sorted bool     // order changes nothing
	// Scratch.
	fields []table.Field
	row    []byte
	starts []int
}

// setNames sorts once for all records with these names.
func (o *fieldOrder) setNames(names []string) {
	o.names, o.order = append(o.names[:0], names...), o.order[:0]
	for i := range names {
		o.order = append(o.order, i)
	}
	slices.SortStableFunc(o.order, func(a, b int) int { return strings.Compare(o.names[a], o.names[b]) })
	o.sorted = slices.IsSorted(o.order)
}

// adapt is setNames for the keys of an object, unless they are those of the last.
func (o *fieldOrder) adapt(fields []table.Field) {
	if slices.EqualFunc(fields, o.names, func(f table.Field, name string) bool { return f.Name == name }) {
		return
	}
	names := o.names[:0]
	for _, f := range fields {
		names = append(names, f.Name)
	}
	o.setNames(names)
}

// sort returns the fields in order, valid until the next call. Those beyond the names stay last.
func (o *fieldOrder) sort(fields []table.Field) []table.Field {
	if o.sorted || len(fields) < len(o.order) {
		return fields
	}
	o.fields = o.fields[:0]
	for _, i := range o.order {
		o.fields = append(o.fields, fields[i])
	}
	o.fields = append(o.fields, fields[len(o.order):]...)
	return o.fields
}

// appendCells appends the cells of a row without quotes in order, each followed by a comma. It runs for each row
// of a large table, and so looks for delimiters in 8 bytes at once. The delimiter is not NUL.
func (o *fieldOrder) appendCells(dst, row []byte, delimiter byte) []byte {
	const ones, low = 0x0101010101010101, 0x7f7f7f7f7f7f7f7f
	if size := len(row) + 1 + shortCell; len(o.row) < size {
		o.row, o.starts = make([]byte, 2*size), make([]int, len(o.order)+1)
	} else if len(o.starts) != len(o.order)+1 {
		o.starts = make([]int, len(o.order)+1)
	}
	padded, starts := o.row, o.starts
	copy(padded, row)
	binary.LittleEndian.PutUint64(padded[len(row):], uint64(delimiter)) // ends the last cell
	cells, pattern := 1, ones*uint64(delimiter)
	for at := 0; at <= len(row); at += 8 {
		x := binary.LittleEndian.Uint64(padded[at:]) ^ pattern
		for found := ^((x&low + low) | x | low); found != 0 && cells < len(starts); found &= found - 1 {
			starts[cells] = at + bits.TrailingZeros64(found)/8 + 1
			cells++
		}
	}
	n := len(dst)
	dst = slices.Grow(dst, len(row)+len(starts)+shortCell)
	dst = dst[:cap(dst)]
	for _, i := range o.order {
		if i+1 < cells { // else the row is short, and the cell empty
			from, size := starts[i], starts[i+1]-starts[i]-1
			if size <= shortCell {
				*(*[shortCell]byte)(dst[n:]) = [shortCell]byte(padded[from:])
			} else {
				copy(dst[n:], padded[from:from+size])
			}
			n += size
		}
		dst[n] = ','
		n++
	}
	for _, c := range row[min(starts[cells-1], len(row)):] { // cells without a name
		if c == delimiter {
			c = ','
		}
		dst[n] = c
		n++
	}
	return dst[:n]
}
