// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"slices"

	"github.com/parquet-go/parquet-go/format"
)

// exactSchemaKey has the Arrow schema from before Schema.WithNulls, for a reader that can cast to it.
const exactSchemaKey = "volley:schema"

// Schema is the columns of a table with their types.
type Schema struct {
	root *field
	// metadata is that of the footer, without the keys that this package reads.
	metadata []format.KeyValue
	// isPlain marks that of a file without arrowSchemaKey. With one, polars would see other types.
	isPlain bool
}

func newSchema(stored *storedSchema) (*Schema, error) {
	root, _, err := parseField(stored.Elements, 0)
	if err != nil {
		return nil, err
	}
	s := &Schema{root: root, isPlain: true}
	for i, leaf := range s.leafColumns() {
		if leaf.element.Type.V != format.ByteArray && leaf.valueWidth() <= 0 {
			return nil, errDamaged
		}
		leaf.position = i
		leaf.hasNoValues = !stored.hasValues(i) || leaf.arrow.id == arrowNull
	}
	for _, pair := range stored.Metadata {
		if pair.Key == arrowSchemaKey {
			s.isPlain = false
			err = applyArrowSchema(root, pair.Value)
		} else if pair.Key != exactSchemaKey {
			s.metadata = append(s.metadata, pair)
		}
	}
	return s, err
}

// IntegerColumn returns a schema with one column.
func IntegerColumn(name string) *Schema { return schemaOfLeaf(name, newLeaf(format.Int64, nil)) }

// TextColumn returns a schema with one column.
func TextColumn(name string) *Schema {
	return schemaOfLeaf(name, newLeaf(format.ByteArray, &format.StringType{}))
}

func schemaOfLeaf(name string, leaf *field) *Schema {
	leaf.name, leaf.nullable = name, true
	return &Schema{root: &field{children: []*field{leaf}}}
}

// ConcatSchemas puts schemas side by side. A row of the result is their encoded rows, one after the other.
func ConcatSchemas(schemas ...*Schema) *Schema {
	all := &Schema{root: &field{name: "schema"}}
	for _, s := range schemas {
		all.root.children, all.metadata = append(all.root.children, s.root.children...), append(all.metadata, s.metadata...)
	}
	return all
}

// Equal reports whether readers see the same columns in both, in the same order and with the same types.
func (s *Schema) Equal(other *Schema) bool { return s.root.hasTypeOf(other.root) }

// MayShareFileWith reports whether one footer can stand for both, since they differ in no type and no key of a user.
func (s *Schema) MayShareFileWith(other *Schema) bool {
	ownKeys := func(of *Schema) []format.KeyValue {
		return slices.DeleteFunc(slices.Clone(of.metadata), describesColumns)
	}
	return s.Equal(other) && s.isPlain == other.isPlain && slices.Equal(ownKeys(s), ownKeys(other))
}

// HasColumn reports whether a column has that name.
func (s *Schema) HasColumn(name string) bool { return s.root.matchingChild(0, name) != nil }

// ColumnPaths returns the names of the columns, and the paths of their members, such as boxes[].label.
func (s *Schema) ColumnPaths() []string { return s.root.appendPaths(nil, "") }

// WithNames returns the schema with the names that rename gives its columns.
func (s *Schema) WithNames(rename func(string) string) *Schema {
	return s.withColumns(func(f *field) *field {
		renamed := *f
		renamed.name = rename(f.name)
		return &renamed
	})
}

// WithNulls returns a schema in which each column may be null.
func (s *Schema) WithNulls() *Schema {
	loose := s.withColumns((*field).withNulls)
	loose.metadata = append(loose.metadata, format.KeyValue{Key: exactSchemaKey, Value: encodeArrowSchema(s.root, nil)})
	return loose
}

func (s *Schema) withColumns(change func(*field) *field) *Schema {
	root := *s.root
	root.children = nil
	for _, f := range s.root.children {
		root.children = append(root.children, change(f))
	}
	return &Schema{root: &root, metadata: slices.DeleteFunc(slices.Clone(s.metadata), describesColumns)}
}

// describesColumns reports whether a library keeps its own types under this key, which are wrong for other columns.
func describesColumns(pair format.KeyValue) bool {
	return slices.Contains([]string{"pandas", "huggingface", "org.apache.spark.sql.parquet.row.metadata"}, pair.Key)
}

// withMetadataOf returns s with the metadata of a part, except that which describes columns.
func (s *Schema) withMetadataOf(part *Schema) *Schema {
	if s == part {
		return s
	}
	metadata := slices.DeleteFunc(slices.Clone(part.metadata), describesColumns)
	for _, pair := range s.metadata {
		if describesColumns(pair) {
			metadata = append(metadata, pair)
		}
	}
	return &Schema{root: s.root, metadata: metadata, isPlain: s.isPlain}
}

func (s *Schema) leafColumns() []leafColumn { return s.root.appendLeaves(nil, leafColumn{}) }

func (s *Schema) footerMetadata() []format.KeyValue {
	if s.isPlain {
		return slices.Clip(s.metadata)
	}
	return append(slices.Clip(s.metadata), format.KeyValue{Key: arrowSchemaKey, Value: encodeArrowSchema(s.root, s.metadata)})
}

// AppendRowOfTexts appends an encoded row. Strings, numbers and booleans are parsed from the text that textOf has for
// their column. All else is null, which the schema must allow.
func (s *Schema) AppendRowOfTexts(dst []byte, textOf func(column string) (text string, ok bool)) []byte {
	for _, f := range s.root.children {
		var value []byte
		if text, ok := textOf(f.name); ok && f.kind == leafField {
			value = parseValue(f, text)
		}
		c := cells{repetition: []byte{0}, definition: []byte{byte(min(len(value), 1))}, values: value}
		for range f.appendLeaves(make([]leafColumn, 0, 1), leafColumn{}) {
			dst = c.appendTo(dst)
		}
	}
	return dst
}
