// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/parquet-go/parquet-go/format"
)

// ArrowTypesOfColumns returns, by name, the Arrow types that say more than the Parquet types of a file's columns, as
// those of durations and time zones do. They are encoded for ArrowSchemaWith.
func ArrowTypesOfColumns(footer *format.FileMetaData) (_ map[string]string, err error) {
	defer recoverDamage(&err)
	plain, _, err := parseField(footer.Schema, 0)
	if err != nil {
		return nil, err
	}
	schema, err := newSchema(storedSchemaOf(footer))
	if err != nil {
		return nil, err
	}
	hasNulls := map[string]bool{}
	for _, group := range footer.RowGroups {
		for i := range group.Columns {
			if chunk := &group.Columns[i].MetaData; chunk.Statistics.NullCount > 0 {
				hasNulls[chunk.PathInSchema[0]] = true
			}
		}
	}
	types := map[string]string{}
	for i, f := range schema.root.children {
		dropUnsafeTypes(f, hasNulls[f.name])
		if !f.hasTypeOf(plain.children[i]) {
			types[f.name] = storageSignature(plain.children[i]) + encodeArrowSchema(&field{children: []*field{f}}, nil)
		}
	}
	return types, nil
}

// dropUnsafeTypes drops fixed sizes beside nulls, and ordered categories: their order is that of a page, which a copy
// of the values lacks.
func dropUnsafeTypes(f *field, hasNulls bool) {
	if hasNulls {
		*f = *f.withoutFixedSize()
	}
	if f.arrow.isOrdered {
		f.arrow = arrowTypeOf(&f.element)
	}
	for _, child := range f.children {
		dropUnsafeTypes(child, hasNulls)
	}
}

// storageSignature is equal for columns with the same Parquet types, whatever their names and nulls.
func storageSignature(f *field) string {
	text := fmt.Append(nil, f.arrow)
	for _, child := range f.children {
		text = append(text, storageSignature(child)...)
	}
	return fmt.Sprintf("%016x", xxhash.Sum64(text))
}

// ArrowSchemaWith returns the metadata that gives columns of a Parquet schema types from ArrowTypesOfColumns. A column
// that is stored otherwise than its original keeps its own type.
func ArrowSchemaWith(elements []format.SchemaElement, types map[string]string) (_ format.KeyValue, err error) {
	defer recoverDamage(&err)
	root, _, err := parseField(elements, 0)
	if err != nil {
		return format.KeyValue{}, err
	}
	for _, f := range root.children {
		if encoded, ok := strings.CutPrefix(types[f.name], storageSignature(f)); ok {
			if err := applyArrowSchema(&field{children: []*field{f}}, encoded); err != nil {
				return format.KeyValue{}, err
			}
		}
	}
	return format.KeyValue{Key: arrowSchemaKey, Value: encodeArrowSchema(root, nil)}, nil
}
