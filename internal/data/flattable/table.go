// SPDX-License-Identifier: Apache-2.0

package flattable

import flatbuffers "github.com/google/flatbuffers/go"

// Table reads the slots of a FlatBuffers table. In a nil one, all are unset.
type Table struct{ flatbuffers.Table }

// Root returns the outermost table of a buffer.
func Root(buffer []byte) *Table {
	return &Table{flatbuffers.Table{Bytes: buffer, Pos: flatbuffers.GetUOffsetT(buffer)}}
}

// offsetOf returns 0 for a slot that is unset.
func (t *Table) offsetOf(slot int) flatbuffers.UOffsetT {
	if t == nil {
		return 0
	}
	return flatbuffers.UOffsetT(t.Offset(flatbuffers.VOffsetT(4 + 2*slot)))
}

func (t *Table) NumberAt(slot int, size, unset int32) int32 {
	at := t.offsetOf(slot)
	if at == 0 {
		return unset
	}
	var number [4]byte
	copy(number[:size], t.Bytes[t.Pos+at:])
	return flatbuffers.GetInt32(number[:])
}

func (t *Table) TextAt(slot int) string {
	if at := t.offsetOf(slot); at != 0 {
		return t.String(t.Pos + at)
	}
	return ""
}

func (t *Table) TableAt(slot int) *Table {
	if at := t.offsetOf(slot); at != 0 {
		return t.followOffset(t.Pos + at)
	}
	return nil
}

func (t *Table) TablesAt(slot int) (tables []*Table) {
	if at := t.offsetOf(slot); at != 0 {
		for i := range flatbuffers.UOffsetT(t.VectorLen(at)) {
			tables = append(tables, t.followOffset(t.Vector(at)+4*i))
		}
	}
	return tables
}

func (t *Table) followOffset(at flatbuffers.UOffsetT) *Table {
	return &Table{flatbuffers.Table{Bytes: t.Bytes, Pos: t.Indirect(at)}}
}
