// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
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
	ends   []int
}

// setNames sorts once for all records with these names.
func (o *fieldOrder) setNames(names []string) {
	o.names, o.order = append(o.names[:0], names...), o.order[:0]
	for i := range names {
		o.order = append(o.order, i)
	}
	slices.SortStableFunc(o.order, func(a, b int) int { return strings.Compare(o.names[a], o.names[b]) })
	o.sorted = slices.IsSorted(o.order)
	o.ends = append(append(o.ends[:0], -1), o.order...) // only the first value stays
}

// setLike is setNames for the names of other, without sorting them again.
func (o *fieldOrder) setLike(other *fieldOrder) {
	o.names, o.order = append(o.names[:0], other.names...), append(o.order[:0], other.order...)
	o.sorted, o.ends = other.sorted, append(o.ends[:0], other.ends...)
}

// adapt is setNames for the keys of an object, unless they are those of the last. It reports whether they differ.
func (o *fieldOrder) adapt(fields []table.Field) bool {
	if slices.EqualFunc(fields, o.names, func(f table.Field, name string) bool { return f.Name == name }) {
		return false
	}
	names := o.names[:0]
	for _, f := range fields {
		names = append(names, f.Name)
	}
	o.setNames(names)
	return true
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

// appendCells appends the cells of a row without quotes in order, with commas. It runs for each row
// of a large table, and so looks for delimiters in 8 bytes at once.
func (o *fieldOrder) appendCells(dst, row []byte, delimiter byte) []byte {
	const ones, low = 0x0101010101010101, 0x7f7f7f7f7f7f7f7f
	ends, cells, at := o.ends, 1, 0 // cell i is between ends[i] and ends[i+1]
	for pattern := ones * uint64(delimiter); at+8 <= len(row); at += 8 {
		x := binary.LittleEndian.Uint64(row[at:]) ^ pattern
		for found := ^((x&low + low) | x | low); found != 0 && cells < len(ends); found &= found - 1 {
			ends[cells] = at + bits.TrailingZeros64(found)>>3
			cells++
		}
	}
	for ; at < len(row) && cells < len(ends); at++ {
		if row[at] == delimiter {
			ends[cells] = at
			cells++
		}
	}
	for ; cells < len(ends); cells++ {
		ends[cells] = len(row)
	}
	n := len(dst)
	dst = slices.Grow(dst, len(row)+len(ends)+shortCell)
	dst = dst[:cap(dst)]
	for _, i := range o.order {
		switch from, to := ends[i]+1, ends[i+1]; {
		case to-from <= shortCell && from+shortCell <= len(row):
			*(*[shortCell]byte)(dst[n:]) = [shortCell]byte(row[from:])
			n += to - from
		case from < to:
			n += copy(dst[n:], row[from:to])
		}
		dst[n] = ','
		n++
	}
	n--                                         // the last comma
	for _, c := range row[ends[len(ends)-1]:] { // the rest: cells without a name
		if c == delimiter {
			c = ','
		}
		dst[n] = c
		n++
	}
	return dst[:n]
}
