// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/internal/data/flattable"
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
	message := flattable.Root(encoded)
	applyArrowFields(root, message.TableAt(2).TablesAt(1))
	return nil
}

func applyArrowFields(parent *field, fields []*flattable.Table) {
	if parent.kind == mapField && len(fields) == 1 { // the struct of its entries
		fields = fields[0].TablesAt(slotChildren)
	}
	if len(fields) != len(parent.children) { // Arrow's readers ignore them too
		return
	}
	for i, f := range parent.children {
		f.arrow = decodeArrowType(fields[i])
		applyArrowFields(f, fields[i].TablesAt(slotChildren))
	}
}

func decodeArrowType(f *flattable.Table) arrowType {
	t := arrowType{id: byte(f.NumberAt(slotTypeID, 1, 0))}
	t.numbers = numbersOfType(f.TableAt(slotType), t.id)
	if t.id == arrowTimestamp {
		t.zone = f.TableAt(slotType).TextAt(1)
	}
	if dictionary := f.TableAt(slotDictionary); dictionary != nil {
		t.dictionaryIndex, t.isOrdered = numbersOfType(dictionary.TableAt(1), arrowInt), dictionary.NumberAt(2, 1, 0) != 0
	}
	for _, pair := range f.TablesAt(slotMetadata) {
		t.metadata = append(t.metadata, format.KeyValue{Key: pair.TextAt(0), Value: pair.TextAt(1)})
	}
	slices.SortFunc(t.metadata, func(a, b format.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
	return t
}

func numbersOfType(t *flattable.Table, id byte) (numbers [3]int32) {
	for slot, n := range arrowNumbers[id] {
		numbers[slot] = t.NumberAt(slot, n.size, n.unset)
	}
	return numbers
}
