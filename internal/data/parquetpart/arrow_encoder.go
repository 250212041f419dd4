// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"encoding/base64"
	"encoding/binary"

	flatbuffers "github.com/google/flatbuffers/go"
	"github.com/parquet-go/parquet-go/format"
)

// arrowEncoder builds the value of arrowSchemaKey.
type arrowEncoder struct {
	*flatbuffers.Builder
	dictionaries int64
}

func encodeArrowSchema(root *field, metadata []format.KeyValue) string {
	const version5, schemaMessage = 4, 1
	e := &arrowEncoder{Builder: flatbuffers.NewBuilder(1024)}
	schema := e.addTableOfOffsets(0, e.addChildren(root), e.addMetadata(metadata))
	e.Prep(8, 0) // the length of a message is a multiple of 8
	e.StartObject(3)
	e.PrependInt16Slot(0, version5, 0)
	e.PrependByteSlot(1, schemaMessage, 0)
	e.PrependUOffsetTSlot(2, schema, 0)
	e.Finish(e.EndObject())
	head := binary.LittleEndian.AppendUint32([]byte(arrowMessageMark), uint32(len(e.FinishedBytes())))
	return base64.StdEncoding.EncodeToString(append(head, e.FinishedBytes()...))
}

func (e *arrowEncoder) addTableOfOffsets(offsets ...flatbuffers.UOffsetT) flatbuffers.UOffsetT {
	e.StartObject(len(offsets))
	for slot, offset := range offsets {
		e.PrependUOffsetTSlot(slot, offset, 0)
	}
	return e.EndObject()
}

func (e *arrowEncoder) addMetadata(metadata []format.KeyValue) flatbuffers.UOffsetT {
	if len(metadata) == 0 {
		return 0
	}
	var pairs []flatbuffers.UOffsetT
	for _, pair := range metadata {
		pairs = append(pairs, e.addTableOfOffsets(e.CreateString(pair.Key), e.CreateString(pair.Value)))
	}
	return e.CreateVectorOfTables(pairs)
}

func (e *arrowEncoder) addChildren(parent *field) flatbuffers.UOffsetT {
	children := parent.children
	if parent.kind == mapField {
		children = []*field{{name: "entries", children: children, arrow: arrowType{id: arrowStruct}}}
	}
	var fields []flatbuffers.UOffsetT
	for _, f := range children {
		fields = append(fields, e.addField(f))
	}
	return e.CreateVectorOfTables(fields)
}

func (e *arrowEncoder) addField(f *field) flatbuffers.UOffsetT {
	offsets := [fieldSlots]flatbuffers.UOffsetT{
		slotName: e.CreateString(f.name), slotType: e.addType(f.arrow), slotDictionary: e.addDictionary(f.arrow),
		slotChildren: e.addChildren(f), slotMetadata: e.addMetadata(f.arrow.metadata),
	}
	e.StartObject(fieldSlots)
	for slot, offset := range offsets {
		e.PrependUOffsetTSlot(slot, offset, 0)
	}
	e.PrependBoolSlot(slotNullable, f.nullable, false)
	e.PrependByteSlot(slotTypeID, f.arrow.id, 0)
	return e.EndObject()
}

func (e *arrowEncoder) addType(t arrowType) flatbuffers.UOffsetT {
	var zone flatbuffers.UOffsetT
	if t.zone != "" {
		zone = e.CreateString(t.zone)
	}
	e.StartObject(len(t.numbers))
	for slot, n := range arrowNumbers[t.id] {
		e.PrependInt32Slot(slot, t.numbers[slot], n.unset) // little-endian, so it also reads as a shorter number
	}
	e.PrependUOffsetTSlot(1, zone, 0)
	return e.EndObject()
}

func (e *arrowEncoder) addDictionary(t arrowType) flatbuffers.UOffsetT {
	if t.dictionaryIndex[0] == 0 {
		return 0
	}
	index := e.addType(arrowType{id: arrowInt, numbers: t.dictionaryIndex})
	e.StartObject(3)
	e.PrependInt64Slot(0, e.dictionaries, 0)
	e.PrependUOffsetTSlot(1, index, 0)
	e.PrependBoolSlot(2, t.isOrdered, false)
	e.dictionaries++
	return e.EndObject()
}
