// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/internal/data/flattable"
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
// time zones, units of durations, lengths of lists, and extensions such as tensors. It panics if that is damaged.
func arrowSignatures(encoded string) map[int]string {
	message, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(message) == 0 {
		return nil
	}
	const messageHeader, schemaFields = 2, 1
	root, signatures := flattable.Root(bytes.TrimPrefix(message, []byte("\xff\xff\xff\xff"))[4:]), map[int]string{} // after a mark and a length
	fieldsLeft := len(message)                                                                                      // in a damaged message, fields may have themselves as children
	for i, column := range root.TableAt(messageHeader).TablesAt(schemaFields) {
		for fields := []*flattable.Table{column}; len(fields) > 0 && fieldsLeft > 0; {
			children := fields[0].TablesAt(arrowChildren)
			signatures[i] += arrowSignature(fields[0])
			fields, fieldsLeft = append(fields[1:], children...), fieldsLeft-len(children)
		}
	}
	return signatures
}

func arrowSignature(field *flattable.Table) (text string) {
	switch details := field.TableAt(arrowType); field.NumberAt(arrowTypeKind, 1, 0) {
	case arrowTimestamp:
		text = details.TextAt(1)
	case arrowFixedSizeList:
		text = fmt.Sprint(" length ", details.NumberAt(0, 4, 0))
	case arrowDuration:
		text = fmt.Sprint(" duration ", details.NumberAt(0, 2, 1))
	}
	for _, pair := range field.TablesAt(arrowMetadata) {
		if pair.TextAt(0) == "ARROW:extension:metadata" {
			return text + pair.TextAt(1)
		}
	}
	return text
}
