// SPDX-License-Identifier: Apache-2.0

package export

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/columntype"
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
	// declared, if it has a Kind, is the type of a scalar in place of kind, or that of the keys of a map.
	declared columntype.Scalar
	// children are the element of a list, the value of a map, or the fields of a struct.
	children []*parquetType
	// fields has the place in children for each key of a struct.
	fields map[string]int
	// The leaf columns of the file at and below the node are those from firstLeaf up to endLeaf.
	firstLeaf, endLeaf int
}

// appendUnboundedLeaves appends the leaves at and below t for which the file must have no least and greatest value.
func (t *parquetType) appendUnboundedLeaves(leaves []int) []int {
	if t.declared.HasWrongBounds() {
		leaves = append(leaves, t.firstLeaf)
	}
	for _, child := range t.children {
		leaves = child.appendUnboundedLeaves(leaves)
	}
	return leaves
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

// withDeclaredShape returns c with what its values do not show: that objects are maps, and what would be in the
// place of nulls. c is nil if nothing was seen.
func withDeclaredShape(c *column, declared *columntype.Type) *column {
	isEmpty := c == nil || c.lists+c.objects == 0 && !c.hasScalars()
	if isEmpty {
		c = &column{}
	}
	switch {
	case declared.Key.Kind != "":
		c = c.clone()
		c.objects++
		c.forgetKeys()
	case isEmpty && declared.Element != nil:
		c.lists++
	case isEmpty:
		byPosition := func(a, b string) int {
			return cmp.Or(cmp.Compare(declared.Members[a].Position, declared.Members[b].Position), cmp.Compare(a, b))
		}
		for _, name := range slices.SortedFunc(maps.Keys(declared.Members), byPosition) {
			c.objects++
			c.member(name)
		}
	}
	return c
}

// typeOfAnyMember returns the type of the values of objects that are written as a map.
func typeOfAnyMember(declared *columntype.Type) *columntype.Type {
	values := &columntype.Type{}
	values.Merge(declared.Element)
	for _, member := range declared.Members {
		values.Merge(member)
	}
	return values
}

// newParquetType returns the type of a column whose leaves are numbered from firstLeaf. c and declared may be nil.
func newParquetType(c *column, declared *columntype.Type, depth, firstLeaf int) (*parquetType, parquet.Node) {
	if declared == nil || declared.Kind == columntype.Mixed {
		declared = &columntype.Type{}
	}
	c = withDeclaredShape(c, declared)
	t := &parquetType{shape: shapeOf(c, depth), firstLeaf: firstLeaf, endLeaf: firstLeaf}
	switch node := declared.ParquetNode(); {
	case declared.Kind == columntype.JSON:
		t.shape = asJSON
	case node != nil && c.lists+c.objects == 0 && !c.hasUndeclared:
		t.shape, t.declared, t.endLeaf = asScalar, declared.Scalar, firstLeaf+1
		if declared.Kind == columntype.Float && declared.Bits == 32 {
			node = scalarNode(kindFloat32)
		}
		return t, parquet.Optional(node)
	}
	addChild := func(child *column, declared *columntype.Type) parquet.Node {
		childType, node := newParquetType(child, declared, depth+1, t.endLeaf)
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
		node = parquet.List(addChild(c.element, declared.Element))
	case asMap:
		t.endLeaf++ // the key
		t.declared = declared.Key
		if c.hasUndeclared || declared.Members != nil || declared.Key.ParquetNode() == nil {
			t.declared = columntype.Scalar{Kind: columntype.Text}
		}
		node = parquet.Map(t.declared.ParquetNode(), addChild(c.anyMember, typeOfAnyMember(declared)))
	case asStruct:
		g := orderedGroup{Group: parquet.Group{}}
		t.fields = c.members.byName
		for _, m := range c.members.list {
			g.Group[m.name], g.names = addChild(m, declared.Members[m.name]), append(g.names, m.name)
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
