// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/volley-batch/volley/internal/data/columntype"
)

// maxParquetDepth bounds the nesting of a schema.
const maxParquetDepth = 100

// nodeShape is what a node's value looks like in JSON.
type nodeShape uint8

const (
	shapeObject  nodeShape = iota
	shapeLeaf              // a scalar
	shapeWrapper           // the value of its only child: the levels of a list or map
	shapeEntry             // of a map: a key and a value
)

// parquetNode is a field of a schema. It puts its values together from the
// repetition and definition levels of the columns below it.
type parquetNode struct {
	name               string
	key                []byte // "name":
	shape              nodeShape
	optional, repeated bool
	// The levels of a value that has this node.
	definition, repetition int

	element *format.SchemaElement

	children []*parquetNode
	columns  []*parquetColumn // of all leaves below
	scalar   scalarWriter     // of a leaf
	// A leaf of decimals notes whether it has given numbers, and whether texts.
	isDecimal, gaveNumber, gaveText bool
}

// newParquetSchema returns the root of a schema, which is listed depth first.
func newParquetSchema(elements []format.SchemaElement) (*parquetNode, error) {
	root := &parquetNode{}
	if _, err := root.readChildren(elements, 0); err != nil {
		return nil, err
	}
	var cells []string
	for _, c := range root.children {
		cells = append(cells, c.name)
	}
	names, err := columnNames(cells)
	for i, name := range names {
		root.children[i].setName(name)
	}
	return root, err
}

func (n *parquetNode) setName(name string) {
	n.name, n.key = name, append(appendString(nil, name), ':')
}

// readChildren builds what is below n, which is elements[0], and returns the
// elements that follow.
func (n *parquetNode) readChildren(elements []format.SchemaElement, depth int) ([]format.SchemaElement, error) {
	e, rest := &elements[0], elements[1:]
	n.element = e
	if depth > maxParquetDepth {
		return nil, fmt.Errorf("columns are nested more than %d deep", maxParquetDepth)
	}
	if e.NumChildren.V <= 0 && depth > 0 {
		if !e.Type.Valid {
			return nil, fmt.Errorf("the group %s has no columns", clip(n.name))
		}
		n.shape, n.scalar = shapeLeaf, newScalarWriter(e)
		_, n.isDecimal = e.LogicalType.Value.(*format.DecimalType)
		n.isDecimal = n.isDecimal || e.ConvertedType.Valid && e.ConvertedType.V == deprecated.Decimal
		n.columns = []*parquetColumn{{repetition: n.repetition, definition: n.definition}}
		return rest, nil
	}
	for range e.NumChildren.V {
		if len(rest) == 0 {
			return nil, errors.New("the schema is damaged")
		}
		c := &parquetNode{definition: n.definition, repetition: n.repetition}
		c.setName(string([]rune(rest[0].Name))) // valid UTF-8
		switch rest[0].RepetitionType.V {
		case format.Optional:
			c.optional, c.definition = true, c.definition+1
		case format.Repeated:
			c.repeated, c.definition, c.repetition = true, c.definition+1, c.repetition+1
		}
		var err error
		if rest, err = c.readChildren(rest, depth+1); err != nil {
			return nil, err
		}
		n.children, n.columns = append(n.children, c), append(n.columns, c.columns...)
	}
	if len(n.columns) == 0 {
		return nil, errors.New("the file has no columns")
	}
	if depth > 0 {
		return rest, n.setShape(e)
	}
	return rest, nil
}

// setShape recognizes lists and maps, also in the older layouts that the
// format's LogicalTypes.md describes.
func (n *parquetNode) setShape(e *format.SchemaElement) error {
	var isList, isMap bool
	switch e.LogicalType.Value.(type) {
	case *format.ListType:
		isList = true
	case *format.MapType:
		isMap = true
	case *format.VariantType:
		return fmt.Errorf("the column %s has the type VARIANT, which cannot be read; store it as JSON", clip(n.name))
	}
	if c := e.ConvertedType; c.Valid {
		isList = isList || c.V == deprecated.List
		isMap = isMap || c.V == deprecated.Map || c.V == deprecated.MapKeyValue
	}
	inner := n.children[0]
	if len(n.children) != 1 || !inner.repeated || !isList && !isMap {
		return nil
	}
	n.shape = shapeWrapper
	switch {
	case isMap && len(inner.children) == 2:
		inner.shape = shapeEntry
	case len(inner.children) == 1 && inner.name != "array" && inner.name != n.name+"_tuple" && !inner.children[0].repeated:
		inner.shape = shapeWrapper
	}
	return nil
}

// hasMixedDecimals reports whether a leaf at or below n has given both numbers and texts.
func (n *parquetNode) hasMixedDecimals() bool {
	return n.gaveNumber && n.gaveText || slices.ContainsFunc(n.children, (*parquetNode).hasMixedDecimals)
}

// addFieldType gives t the type of what appendField appends.
func (n *parquetNode) addFieldType(t *columntype.Type) {
	if n.repeated && n.shape != shapeEntry {
		t = t.AddElement()
	}
	switch n.shape {
	case shapeLeaf:
		t.Scalar = columntype.ScalarOfElement(n.element)
	case shapeWrapper:
		n.children[0].addFieldType(t)
	case shapeEntry:
		t.Key = columntype.Scalar{Kind: columntype.Text}
		if key := n.children[0]; key.shape == shapeLeaf && !key.optional && !key.repeated {
			t.Key = columntype.ScalarOfElement(key.element)
		}
		n.children[1].addFieldType(t.AddElement())
	case shapeObject:
		for _, c := range n.children {
			c.addFieldType(t.AddMember(c.name))
		}
	}
}

// appendField appends what the parent has in this field: null, a value, or a list
// of them.
func (n *parquetNode) appendField(dst []byte) ([]byte, error) {
	if !n.optional && !n.repeated {
		return n.appendValue(dst)
	}
	first, err := n.columns[0].peek()
	if err != nil {
		return dst, err
	}
	brackets := "[]"
	if n.shape == shapeEntry {
		brackets = "{}"
	}
	if first.DefinitionLevel() < n.definition {
		for _, c := range n.columns { // each has one placeholder
			if _, err := c.peek(); err != nil {
				return dst, err
			}
			c.drop()
		}
		if n.optional {
			return append(dst, "null"...), nil
		}
		return append(dst, brackets...), nil
	}
	if n.optional {
		return n.appendValue(dst)
	}
	for before := brackets[0]; ; before = ',' {
		if dst, err = n.appendValue(append(dst, before)); err != nil {
			return dst, err
		}
		following, err := n.columns[0].peek()
		if err != nil && !errors.Is(err, errShortColumn) {
			return dst, err
		}
		if err != nil || following.RepetitionLevel() < n.repetition {
			return append(dst, brackets[1]), nil
		}
	}
}

// appendValue appends one value that is known to be there.
func (n *parquetNode) appendValue(dst []byte) (_ []byte, err error) {
	switch n.shape {
	case shapeLeaf:
		v, err := n.columns[0].peek()
		if err != nil {
			return dst, err
		}
		if dst, err = n.scalar(dst, v); err != nil {
			return dst, fmt.Errorf("column %s: %w", clip(n.name), err)
		}
		if n.isDecimal {
			isText := dst[len(dst)-1] == '"'
			n.gaveText, n.gaveNumber = n.gaveText || isText, n.gaveNumber || !isText
		}
		n.columns[0].drop()
	case shapeWrapper:
		dst, err = n.children[0].appendField(dst)
	case shapeEntry:
		from := len(dst)
		if dst, err = n.children[0].appendField(dst); err != nil {
			return dst, err
		}
		if dst[from] != '"' {
			dst = appendString(dst[:from], string(dst[from:]))
		}
		dst, err = n.children[1].appendField(append(dst, ':'))
	case shapeObject:
		before := byte('{')
		for _, c := range n.children {
			if dst, err = c.appendField(append(append(dst, before), c.key...)); err != nil {
				return dst, err
			}
			before = ','
		}
		dst = append(dst, '}')
	}
	if len(dst) > MaxRecord {
		return dst, fmt.Errorf("a record of more than %d MiB", MaxRecord>>20)
	}
	return dst, err
}
