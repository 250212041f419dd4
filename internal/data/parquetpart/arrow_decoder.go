// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"

	flatbuffers "github.com/google/flatbuffers/go"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// arrowSchemaKey has a message of Arrow's IPC format, in base64.
	arrowSchemaKey = "ARROW:schema"
	// arrowMessageMark and the length precede a message.
	arrowMessageMark = "\xff\xff\xff\xff"
)

// The slots of Arrow's table Field.
const (
	slotName = iota
	slotNullable
	slotTypeID
	slotType
	slotDictionary
	slotChildren
	slotMetadata
	fieldSlots
)

// applyArrowSchema gives the fields below root their Arrow types.
func applyArrowSchema(root *field, text string) error {
	encoded, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", errDamaged, arrowSchemaKey, err)
	}
	encoded = bytes.TrimPrefix(encoded, []byte(arrowMessageMark))[4:]
	message := flatTable{flatbuffers.Table{Bytes: encoded, Pos: flatbuffers.GetUOffsetT(encoded)}}
	applyArrowFields(root, message.tableAt(2).tablesAt(1))
	return nil
}

func applyArrowFields(parent *field, fields []*flatTable) {
	if parent.kind == mapField && len(fields) == 1 { // the struct of its entries
		fields = fields[0].tablesAt(slotChildren)
	}
	if len(fields) != len(parent.children) { // Arrow's readers ignore them too
		return
	}
	for i, f := range parent.children {
		f.arrow = decodeArrowType(fields[i])
		applyArrowFields(f, fields[i].tablesAt(slotChildren))
	}
}

func decodeArrowType(f *flatTable) arrowType {
	t := arrowType{id: byte(f.numberAt(slotTypeID, 1, 0))}
	t.numbers = f.tableAt(slotType).numbersOfType(t.id)
	if t.id == arrowTimestamp {
		t.zone = f.tableAt(slotType).textAt(1)
	}
	if dictionary := f.tableAt(slotDictionary); dictionary != nil {
		t.dictionaryIndex, t.isOrdered = dictionary.tableAt(1).numbersOfType(arrowInt), dictionary.numberAt(2, 1, 0) != 0
	}
	for _, pair := range f.tablesAt(slotMetadata) {
		t.metadata = append(t.metadata, format.KeyValue{Key: pair.textAt(0), Value: pair.textAt(1)})
	}
	slices.SortFunc(t.metadata, func(a, b format.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
	return t
}

// flatTable reads the slots of a FlatBuffers table. In a nil one, all are unset.
type flatTable struct{ flatbuffers.Table }

// offsetOf returns 0 for a slot that is unset.
func (t *flatTable) offsetOf(slot int) flatbuffers.UOffsetT {
	if t == nil {
		return 0
	}
	return flatbuffers.UOffsetT(t.Offset(flatbuffers.VOffsetT(4 + 2*slot)))
}

func (t *flatTable) numberAt(slot int, size, unset int32) int32 {
	at := t.offsetOf(slot)
	if at == 0 {
		return unset
	}
	var number [4]byte
	copy(number[:size], t.Bytes[t.Pos+at:])
	return flatbuffers.GetInt32(number[:])
}

func (t *flatTable) numbersOfType(id byte) (numbers [3]int32) {
	for slot, n := range arrowNumbers[id] {
		numbers[slot] = t.numberAt(slot, n.size, n.unset)
	}
	return numbers
}

func (t *flatTable) textAt(slot int) string {
	if at := t.offsetOf(slot); at != 0 {
		return t.String(t.Pos + at)
	}
	return ""
}

func (t *flatTable) tableAt(slot int) *flatTable {
	if at := t.offsetOf(slot); at != 0 {
		return t.followOffset(t.Pos + at)
	}
	return nil
}

func (t *flatTable) tablesAt(slot int) (tables []*flatTable) {
	if at := t.offsetOf(slot); at != 0 {
		for i := range flatbuffers.UOffsetT(t.VectorLen(at)) {
			tables = append(tables, t.followOffset(t.Vector(at)+4*i))
		}
	}
	return tables
}

func (t *flatTable) followOffset(at flatbuffers.UOffsetT) *flatTable {
	return &flatTable{flatbuffers.Table{Bytes: t.Bytes, Pos: t.Indirect(at)}}
}
