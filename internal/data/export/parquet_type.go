// SPDX-License-Identifier: Apache-2.0

package export

import (
	"reflect"

	"github.com/parquet-go/parquet-go"
)

// parquetShape is how Parquet has the values of a column.
type parquetShape uint8

const (
	asScalar parquetShape = iota
	// asJSON is for values that no other type holds together, such as lists in some rows and numbers in others.
	asJSON
	asList
	asStruct
	// asMap is for objects whose keys are data.
	asMap
)

// parquetType is a node of the file's schema. All are optional.
type parquetType struct {
	shape parquetShape
	kind  kind // of a scalar
	// children are the element of a list, the value of a map, or the fields of a struct.
	children []*parquetType
	// fields has the place in children for each key of a struct.
	fields map[string]int
	// The leaf columns of the file at and below the node are those from firstLeaf up to endLeaf.
	firstLeaf, endLeaf int
}

// shapeOf chooses for a column at a depth, which is 0 for a column of the table.
func shapeOf(c *column, depth int) parquetShape {
	switch {
	case c.lists == 0 && c.objects == 0:
		if depth > 0 && c.scalarKind(true) == kindText && (c.mixed || c.kind != kindText && c.kind != kindNone) {
			return asJSON
		}
		return asScalar
	case c.hasScalars(), c.lists > 0 && c.objects > 0, depth >= maxDepth:
		return asJSON
	case c.lists > 0:
		return asList
	case len(c.members.list) > 0:
		return asStruct
	}
	return asMap
}

// newParquetType returns the type of a column whose leaves are numbered from firstLeaf. c is nil if nothing was seen.
func newParquetType(c *column, depth, firstLeaf int) (*parquetType, parquet.Node) {
	if c == nil {
		c = &column{}
	}
	t := &parquetType{shape: shapeOf(c, depth), firstLeaf: firstLeaf, endLeaf: firstLeaf}
	addChild := func(child *column) parquet.Node {
		childType, node := newParquetType(child, depth+1, t.endLeaf)
		t.children, t.endLeaf = append(t.children, childType), childType.endLeaf
		return node
	}
	var node parquet.Node
	switch t.shape {
	case asScalar:
		t.kind, t.endLeaf = c.scalarKind(true), firstLeaf+1
		if c.float32s > 0 && c.float32s == c.leaves {
			t.kind = kindFloat32
		}
		node = scalarNode(t.kind)
	case asJSON:
		node, t.endLeaf = parquet.JSON(), firstLeaf+1
	case asList:
		node = parquet.List(addChild(c.element))
	case asMap:
		t.endLeaf++ // the key
		node = parquet.Map(parquet.String(), addChild(c.anyMember))
	case asStruct:
		g := orderedGroup{Group: parquet.Group{}}
		t.fields = c.members.byName
		for _, m := range c.members.list {
			g.Group[m.name], g.names = addChild(m), append(g.names, m.name)
		}
		node = g
	}
	return t, parquet.Optional(node)
}

func scalarNode(k kind) parquet.Node {
	switch k {
	case kindInt:
		return parquet.Int(64)
	case kindFloat:
		return parquet.Leaf(parquet.DoubleType)
	case kindFloat32: // embeddings hardly shrink, and Snappy finds that out fast
		return parquet.Compressed(parquet.Leaf(parquet.FloatType), &parquet.Snappy)
	case kindBool:
		return parquet.Leaf(parquet.BooleanType)
	case kindTime:
		return parquet.Timestamp(parquet.Millisecond)
	default:
		return parquet.String()
	}
}

// orderedGroup is a group whose fields stay in the given order: parquet.Group sorts
// them by name, and the index would be somewhere in the middle.
type orderedGroup struct {
	parquet.Group
	names []string
}

func (o orderedGroup) Fields() []parquet.Field {
	by := map[string]parquet.Field{}
	for _, f := range o.Group.Fields() {
		by[f.Name()] = f
	}
	out := make([]parquet.Field, len(o.names))
	for i, n := range o.names {
		out[i] = by[n]
	}
	return out
}

// GoType is never instantiated, because rows are written as values. The group's own would turn
// column names into struct fields, and they need not be identifiers.
func (o orderedGroup) GoType() reflect.Type { return reflect.TypeFor[struct{}]() }
