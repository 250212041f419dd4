// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"fmt"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// maxDepth bounds the nesting of a schema, so that levels fit into a byte.
const maxDepth = 100

type fieldKind uint8

const (
	structField fieldKind = iota
	leafField
	listField // its child is the element
	mapField  // its children are the key and the value
)

// field is a column, or a member or element of one.
type field struct {
	name     string
	kind     fieldKind
	nullable bool
	children []*field
	// element has the Parquet type of a leaf.
	element format.SchemaElement
	arrow   arrowType

	// hasNoValues: the statistics say that a leaf is always null, so its type may be a guess of its writer.
	// Part.MarkIfBlank sets it too.
	hasNoValues bool
	// position is that of a leaf among the columns of its file. In a common schema it means nothing.
	position int
}

// parseField returns the field that begins a depth-first list, and the rest of the list. It ignores that the field
// itself may be repeated.
func parseField(elements []format.SchemaElement, depth int) (_ *field, rest []format.SchemaElement, err error) {
	if len(elements) == 0 || depth > maxDepth {
		return nil, nil, fmt.Errorf("%w, or its columns are nested more than %d deep", errDamaged, maxDepth)
	}
	e, rest := elements[0], elements[1:]
	f := &field{name: e.Name, nullable: depth > 0 && e.RepetitionType.V == format.Optional, element: e, arrow: arrowType{id: arrowStruct}}
	if depth > 0 && e.NumChildren.V == 0 {
		f.kind, f.arrow = leafField, arrowTypeOf(&e)
		return f, rest, nil
	}
	for range e.NumChildren.V {
		var child *field
		child, rest, err = parseField(rest, depth+1)
		if err != nil {
			return nil, nil, err
		}
		if child.element.RepetitionType.V == format.Repeated {
			if depth > 0 && e.NumChildren.V == 1 && f.becomeCollectionOf(child) {
				break
			}
			child = &field{name: child.name, kind: listField, children: []*field{child}, arrow: arrowType{id: arrowList}}
		}
		f.children = append(f.children, child)
	}
	return f, rest, nil
}

// becomeCollectionOf makes f a list or map if it is marked as one, also in the format's older layouts.
func (f *field) becomeCollectionOf(repeated *field) (ok bool) {
	switch logicalTypeOf(&f.element).(type) {
	case *format.MapType:
		f.kind, f.arrow.id, f.children = mapField, arrowMap, repeated.children
	case *format.ListType:
		f.kind, f.arrow.id, f.children = listField, arrowList, repeated.children
		if repeated.kind != structField || len(repeated.children) != 1 || repeated.name == "array" || repeated.name == f.name+"_tuple" {
			f.children = []*field{repeated}
		}
	}
	return f.isCollection()
}

func (f *field) isCollection() bool { return f.kind == listField || f.kind == mapField }

// appendElements is the reverse of parseField.
func (f *field) appendElements(dst []format.SchemaElement) []format.SchemaElement {
	e, children := f.element, thrift.New(int32(len(f.children)))
	e.Name, e.RepetitionType = f.name, thrift.New(format.Required)
	if f.nullable {
		e.RepetitionType.V = format.Optional
	}
	switch f.kind {
	case structField:
		e.NumChildren = children
	case listField:
		e.NumChildren, e.ConvertedType, e.LogicalType.Value = thrift.New[int32](1), thrift.New(deprecated.List), &format.ListType{}
	case mapField:
		e.NumChildren, e.ConvertedType, e.LogicalType.Value = thrift.New[int32](1), thrift.New(deprecated.Map), &format.MapType{}
	}
	dst = append(dst, e)
	if f.isCollection() {
		dst = append(dst, format.SchemaElement{Name: f.repeatedGroupName(), RepetitionType: thrift.New(format.Repeated), NumChildren: children})
	}
	for _, c := range f.children {
		dst = c.appendElements(dst)
	}
	return dst
}

func (f *field) repeatedGroupName() string {
	if f.kind == mapField {
		return "key_value"
	}
	return "list"
}

// leafColumn is a leaf with its place in the schema, and the highest levels of its values.
type leafColumn struct {
	*field
	path                   []string
	repetition, definition byte
}

// appendLeaves appends the leaves at and below f. at has the path of f, and the levels of its parent.
func (f *field) appendLeaves(dst []leafColumn, at leafColumn) []leafColumn {
	at.field = f
	if f.nullable {
		at.definition++
	}
	if f.kind == leafField {
		return append(dst, at)
	}
	path := at.path
	if f.isCollection() {
		path, at.repetition, at.definition = append(slices.Clip(path), f.repeatedGroupName()), at.repetition+1, at.definition+1
	}
	for _, c := range f.children {
		at.path = append(slices.Clip(path), c.name)
		dst = c.appendLeaves(dst, at)
	}
	return dst
}

// appendPaths appends those of the fields below f, which has the given one.
func (f *field) appendPaths(dst []string, path string) []string {
	for _, c := range f.children {
		below := childPath(path, f, c)
		dst = c.appendPaths(append(dst, below), below)
	}
	return dst
}

func (f *field) firstLeaf() *field {
	if f.kind == leafField {
		return f
	}
	return f.children[0].firstLeaf()
}

// matchingChild returns the counterpart of the child with that position and name in another field of this kind, or nil.
func (f *field) matchingChild(position int, name string) *field {
	if position < len(f.children) && (f.isCollection() || f.children[position].name == name) {
		return f.children[position]
	}
	if at := slices.IndexFunc(f.children, func(c *field) bool { return c.name == name }); at >= 0 {
		return f.children[at]
	}
	return nil
}

// hasTypeOf ignores the names of elements, which differ between writers.
func (f *field) hasTypeOf(other *field) bool {
	if f.kind != other.kind || f.nullable != other.nullable || !f.arrow.equal(other.arrow) {
		return false
	}
	if f.kind == leafField {
		return f.isStoredLike(other)
	}
	return slices.EqualFunc(f.children, other.children, func(a, b *field) bool { return (f.isCollection() || a.name == b.name) && a.hasTypeOf(b) })
}

// isStoredLike reports whether two fields are leaves in which equal bytes mean equal values.
func (f *field) isStoredLike(other *field) bool {
	return f.kind == leafField && other.kind == leafField && f.element.Type == other.element.Type && f.valueWidth() == other.valueWidth() && f.String() == other.String()
}

// valueWidth is the size of a leaf's values in cells, in bytes; 0: each begins with its length.
func (f *field) valueWidth() int {
	return [...]int{
		format.Boolean: 1, format.Int32: 4, format.Int64: 8, format.Int96: 12, format.Float: 4, format.Double: 8,
		format.FixedLenByteArray: int(f.element.TypeLength.V),
	}[f.element.Type.V]
}

// withNulls returns the field for a column that other parts lack.
func (f *field) withNulls() *field {
	loose := f.withoutFixedSize()
	loose.nullable = true
	return loose
}

// withoutFixedSize returns a copy that may be null, also with its parent. pyarrow (25) cannot read a list of fixed size
// that is null.
func (f *field) withoutFixedSize() *field {
	loose := *f
	if f.arrow.id == arrowFixedList {
		loose.arrow = arrowType{id: arrowList}
	}
	if f.kind == structField {
		loose.children = nil
		for _, c := range f.children {
			loose.children = append(loose.children, c.withoutFixedSize())
		}
		if !loose.hasTypeOf(f) {
			loose.arrow = arrowType{id: arrowStruct}
		}
	}
	return &loose
}

// String names the type.
func (f *field) String() string {
	if f.arrow.id == arrowDuration {
		return "duration[" + timeUnitNames[f.arrow.numbers[0]&3] + "]"
	}
	if f.kind == leafField {
		return leafTypeName(&f.element)
	}
	var members []string
	for _, c := range f.children {
		if f.kind == structField {
			members = append(members, c.name+": "+c.String())
		} else {
			members = append(members, c.String())
		}
	}
	return [...]string{structField: "struct", listField: "list", mapField: "map"}[f.kind] + "<" + strings.Join(members, ", ") + ">"
}
