// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

const version = 1

var errDamaged = errors.New("the inventory of the table is damaged, or is from a newer volley")

// Inventory says what a folder had at one time.
type Inventory struct {
	// Parts are those that tasks have written, by id.
	Parts map[uint64]Part
	// OtherRows counts the rows that `writer: volley` has written, those of parts that a user has changed, and those
	// that have lost their files.
	OtherRows uint64
}

// Part is what is left of a part.
type Part struct {
	// Rows are numbered as its task wrote them.
	Rows *sharding.Set
	// IsPublished is false for a part that is staged or set aside.
	IsPublished bool
}

// HasRows reports whether the folder has all these rows of a part.
func (v *Inventory) HasRows(part uint64, rows sharding.Run) bool {
	p, ok := v.Parts[part]
	return rows.Count == 0 || ok && p.Rows.ContainsRange(rows.First, rows.Count)
}

// PublishedRows counts the rows that a reader of the table finds.
func (v *Inventory) PublishedRows() uint64 {
	count := v.OtherRows
	for _, p := range v.Parts {
		if p.IsPublished {
			count += p.Rows.Len()
		}
	}
	return count
}

// Clone returns a copy that shares nothing.
func (v *Inventory) Clone() *Inventory {
	clone := &Inventory{Parts: make(map[uint64]Part, len(v.Parts)), OtherRows: v.OtherRows}
	for id, p := range v.Parts {
		clone.Parts[id] = Part{Rows: p.Rows.Clone(), IsPublished: p.IsPublished}
	}
	return clone
}

// Encode gives equal inventories equal bytes.
func (v *Inventory) Encode() []byte {
	b := binary.AppendUvarint([]byte{version}, v.OtherRows)
	for _, id := range slices.Sorted(maps.Keys(v.Parts)) {
		b = append(binary.LittleEndian.AppendUint64(b, id), 0)
		if v.Parts[id].IsPublished {
			b[len(b)-1] = 1
		}
		rows, _ := v.Parts[id].Rows.MarshalBinary() // never fails
		b = append(binary.AppendUvarint(b, uint64(len(rows))), rows...)
	}
	return b
}

// Decode is the inverse of Encode.
func Decode(b []byte) (*Inventory, error) {
	v := &Inventory{Parts: map[uint64]Part{}}
	if len(b) == 0 {
		return v, nil
	}
	otherRows, n := binary.Uvarint(b[1:])
	if b[0] != version || n <= 0 {
		return nil, errDamaged
	}
	v.OtherRows, b = otherRows, b[1+n:]
	for len(b) > 0 {
		const head = 8 + 1
		size, n := binary.Uvarint(b[min(head, len(b)):])
		if n <= 0 || size > uint64(len(b)-head-n) {
			return nil, errDamaged
		}
		part, end := Part{Rows: new(sharding.Set), IsPublished: b[head-1] == 1}, head+n+int(size)
		if err := part.Rows.UnmarshalBinary(b[head+n : end]); err != nil {
			return nil, errDamaged
		}
		v.Parts[binary.LittleEndian.Uint64(b)] = part
		b = b[end:]
	}
	return v, nil
}
