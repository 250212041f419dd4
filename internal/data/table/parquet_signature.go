// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// leafSignature returns a text that differs for leaves of different types, and is empty for the type of nulls.
// It is the same for the common types, however a writer annotates them.
func leafSignature(e *format.SchemaElement) string {
	text := fmt.Sprintf("%d", e.Type.V)
	if e.Type.V == format.FixedLenByteArray {
		text += fmt.Sprintf("[%d]", e.TypeLength.V)
	}
	switch t := e.LogicalType.Value.(type) {
	case *format.NullType:
		return ""
	case *format.TimestampType:
		return fmt.Sprintf("%s timestamp %d %t", text, t.Unit.Value.Duration(), t.IsAdjustedToUTC)
	case *format.TimeType:
		return fmt.Sprintf("%s time %d", text, t.Unit.Value.Duration())
	case *format.UUIDType:
		return "uuid"
	case *format.Float16Type:
		return "float16"
	}
	// The format demands a converted type beside each of the other logical ones.
	switch c := e.ConvertedType; {
	case !c.Valid, c.V == deprecated.Int32, c.V == deprecated.Int64:
		return text
	case c.V == deprecated.Decimal:
		return fmt.Sprintf("decimal %s %d %d", text, e.Precision.V, e.Scale.V)
	}
	return fmt.Sprintf("%s as %d", text, e.ConvertedType.V)
}

// nodeSignature is leafSignature for any node.
func nodeSignature(n *parquetNode) string {
	if n.shape == shapeLeaf && !n.repeated {
		return leafSignature(n.element)
	}
	b := fmt.Appendf(nil, "(%d %t", n.shape, n.repeated)
	if n.shape == shapeLeaf {
		b = append(b, leafSignature(n.element)...)
	}
	for _, c := range n.children {
		if n.shape == shapeObject {
			b = append(b, c.key...)
		}
		b = fmt.Appendf(b, " %t %s", c.optional, nodeSignature(c))
	}
	return string(append(b, ')'))
}

// isBulk reports whether a node has lists or binary values.
func isBulk(n *parquetNode) bool {
	return n.repeated || isBinary(n) || slices.ContainsFunc(n.children, isBulk)
}

func isBinary(n *parquetNode) bool {
	return n.shape == shapeLeaf && n.element.Type.V == format.ByteArray && !n.element.ConvertedType.Valid && n.element.LogicalType.Value == nil
}

// The slots of Field, and members of the union Type, in https://github.com/apache/arrow/blob/main/format/Schema.fbs.
const (
	arrowTypeKind, arrowType, arrowChildren, arrowMetadata = 2, 3, 5, 6
	arrowTimestamp, arrowFixedSizeList, arrowDuration      = 10, 16, 18
)

// arrowSignatures returns, by the position of a column, what only the value of the key ARROW:schema says of its type:
// time zones, units of durations, lengths of lists, and extensions such as tensors. A damaged value says nothing.
func arrowSignatures(encoded string) map[int]string {
	message, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(message) < 12 {
		return nil
	}
	b, signatures := flatBuffer{data: message[8:], readsLeft: 4 * len(message)}, map[int]string{}
	const messageHeader, schemaFields = 2, 1
	for i, field := range b.tables(b.follow(b.slot(b.number(0, 4), messageHeader)), schemaFields) {
		signatures[i] = string(appendArrowSignature(nil, &b, field, 0))
	}
	return signatures
}

func appendArrowSignature(dst []byte, b *flatBuffer, field, depth int) []byte {
	switch details := b.follow(b.slot(field, arrowType)); b.number(b.slot(field, arrowTypeKind), 1) {
	case arrowTimestamp:
		dst = append(dst, b.text(details, 1)...)
	case arrowFixedSizeList:
		dst = fmt.Appendf(dst, " length %d", b.number(b.slot(details, 0), 4))
	case arrowDuration:
		dst = fmt.Appendf(dst, " duration %d", b.number(b.slot(details, 0), 2))
	}
	for _, pair := range b.tables(field, arrowMetadata) {
		if string(b.text(pair, 0)) == "ARROW:extension:metadata" {
			dst = append(dst, b.text(pair, 1)...)
		}
	}
	for _, child := range b.tables(field, arrowChildren) {
		if depth < maxParquetDepth {
			dst = appendArrowSignature(dst, b, child, depth+1)
		}
	}
	return dst
}

// flatBuffer reads FlatBuffers. Numbers and positions that are absent or out of range are -1.
type flatBuffer struct {
	data []byte
	// readsLeft bounds the time for a buffer whose tables share their children.
	readsLeft int
}

func (b *flatBuffer) number(at, size int) int {
	b.readsLeft--
	if at < 0 || at+size > len(b.data) || b.readsLeft < 0 {
		return -1
	}
	var n [4]byte
	copy(n[:], b.data[at:at+size])
	return int(int32(binary.LittleEndian.Uint32(n[:])))
}

// follow returns where an offset leads.
func (b *flatBuffer) follow(at int) int {
	if offset := b.number(at, 4); offset > 0 {
		return at + offset
	}
	return -1
}

// slot returns the position of a field of a table.
func (b *flatBuffer) slot(table, slot int) int {
	slots := table - b.number(table, 4)
	if offset := b.number(slots+4+2*slot, 2); table >= 0 && 4+2*slot < b.number(slots, 2) && offset > 0 {
		return table + offset
	}
	return -1
}

func (b *flatBuffer) text(table, slot int) []byte {
	at := b.follow(b.slot(table, slot))
	n := b.number(at, 4)
	if n < 0 || at+4+n > len(b.data) {
		return nil
	}
	b.readsLeft -= n
	return b.data[at+4:][:n]
}

func (b *flatBuffer) tables(table, slot int) (positions []int) {
	at := b.follow(b.slot(table, slot))
	for i := range min(b.number(at, 4), b.readsLeft) {
		positions = append(positions, b.follow(at+4+4*i))
	}
	return positions
}
