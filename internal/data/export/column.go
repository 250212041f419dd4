// SPDX-License-Identifier: Apache-2.0

package export

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/columntype"
)

// maxColumns bounds the header of a format that has one, and the keys of an object that are kept apart.
const maxColumns = 10_000

const maxLiterals = 1000

// column is what was seen at one place of the rows: under a key of the parameters or the outputs, under a key
// of an object there, or in a list.
type column struct {
	// name is the key, and in a layout the name of the column.
	name string
	// kind fits all scalars. kindNone: there was none.
	kind kind
	// mixed: kind is text because the scalars are of different kinds.
	mixed bool
	// slot is the number under which the spool has the cells of a parameter or an output.
	slot int
	// wide is set when a number was seen that a float cannot hold.
	wide bool
	// nonFinite is set when NaN or an infinity was seen, which JSON has as texts. They do not count for kind.
	nonFinite bool
	// literals has the numbers of a parameter as the job file writes them, at most maxLiterals.
	literals map[float64]value
	// ambiguous: two literals are the same number, such as 3.1 and 3.10. Then all are text.
	ambiguous bool
	// declared is the type that the values of a parameter or an output had before they became JSON, or nil.
	declared *columntype.Type
	// arrowType is the first columntype.Type.Arrow, which arrowRows have had. It holds only if these are all rows.
	arrowType string
	arrowRows uint64
	// hasUndeclared: some value came without a type, so the declared one may not hold it.
	hasUndeclared bool
	// isStored: some row has this parameter or output itself, and not only its pickle.
	isStored bool

	// The numbers of values. leaves are all but the objects that have members, also null.
	leaves, lists, objects uint64
	// float32s counts the leaves that come from vectors and lose nothing in 32 bits.
	float32s uint64
	// firstLeaf and firstObject order the columns as they first occur, from 1. 0: there was no such value.
	firstLeaf, firstObject uint64
	// element is what the lists hold; nil: they were empty, or were not looked into.
	element *column
	// members is what the objects hold. If their keys are data and not names, it is empty, and anyMember has
	// the values of all keys.
	members   columnGroup
	anyMember *column

	// position is that in the layout, from 1. 0: it is no column there.
	position int
	// spread: the members of its objects are columns of the layout.
	spread bool
}

// columnGroup is the columns of the keys of objects, in the order in which they first occur.
type columnGroup struct {
	list   []*column
	byName map[string]int
	// next is the place after that of the last key. Most objects have their keys in one order.
	next int
}

// lookUp returns the column of a key, or nil.
func (g *columnGroup) lookUp(name string) *column {
	i := g.next
	if i >= len(g.list) || g.list[i].name != name {
		var known bool
		if i, known = g.byName[name]; !known {
			return nil
		}
	}
	g.next = i + 1
	return g.list[i]
}

// lookUpOrAdd returns the column of a key, which is new if there was none.
func (g *columnGroup) lookUpOrAdd(name string) *column {
	if c := g.lookUp(name); c != nil {
		return c
	}
	if g.byName == nil {
		g.byName = map[string]int{}
	}
	c := &column{name: strings.Clone(name)} // or it keeps its whole row
	g.byName[c.name], g.list = len(g.list), append(g.list, c)
	g.next = len(g.list)
	return c
}

// clone copies all that a layout writes to. c may be nil.
func (c *column) clone() *column {
	if c == nil {
		return nil
	}
	copied := *c
	copied.element, copied.anyMember = c.element.clone(), c.anyMember.clone()
	copied.members = columnGroup{byName: maps.Clone(c.members.byName)}
	for _, m := range c.members.list {
		copied.members.list = append(copied.members.list, m.clone())
	}
	return &copied
}

// fixedName is the name of a column that every task may have, and empty for a parameter or an output,
// which has that name if the table lacks the other.
func (c *column) fixedName() string {
	if slices.Contains(fixedAfter[:], c) || slices.Contains(gpuColumns[:], c) || c == totalDuration {
		return c.name
	}
	return ""
}

// widen widens the type so that it holds a scalar.
func (c *column) widen(v value) {
	switch v.kind {
	case kindInt:
		const exact = 1 << 53
		c.wide = c.wide || v.int() > exact || v.int() < -exact
	case kindLiteral:
		v.kind = kindFloat
	case kindHugeNumber:
		v.kind, c.wide = kindFloat, true
	case kindText:
		if isNonFinite(v.text) {
			v.kind, c.nonFinite = kindNone, true
		}
	default:
	}
	c.addKind(v.kind)
}

// addVector notes the elements of a vector.
func (c *column) addVector(v value) {
	c.addKind(kindFloat)
	for f := range vectorElements(v) {
		c.leaves++
		if float64(float32(f)) == f {
			c.float32s++
		}
	}
}

func (c *column) addKind(k kind) {
	common := commonKind(c.kind, k)
	c.mixed = c.mixed || common == kindText && c.kind != k && c.kind != kindNone && k != kindNone
	c.kind = common
}

// commonKind returns the type that holds scalars of two kinds.
func commonKind(a, b kind) kind {
	switch {
	case a == kindNone || a == b:
		return b
	case b == kindNone:
		return a
	case a == kindInt && b == kindFloat, a == kindFloat && b == kindInt:
		return kindFloat
	}
	return kindText
}

// noteLiteral finds numbers of a parameter that differ only in their text.
func (c *column) noteLiteral(v value) {
	if v.kind != kindInt && v.kind != kindFloat && v.kind != kindLiteral {
		return
	}
	if c.literals == nil {
		c.literals = map[float64]value{}
	}
	if had, ok := c.literals[v.float()]; ok {
		c.ambiguous = c.ambiguous || had != v && had.String() != v.String()
	} else if len(c.literals) < maxLiterals {
		v.text = strings.Clone(v.text) // or it keeps its whole row
		c.literals[v.float()] = v
	}
}

// hasScalars reports whether a number, a boolean or a text was seen.
func (c *column) hasScalars() bool { return c.kind != kindNone || c.nonFinite }

// scalarKind returns the type for all scalars. withNaN says that the format's floats include NaN.
func (c *column) scalarKind(withNaN bool) kind {
	k := c.kind
	switch {
	case !c.nonFinite:
	case withNaN && k != kindNone:
		k = commonKind(k, kindFloat)
	default:
		k = kindText
	}
	if k == kindNone || k == kindFloat && (c.wide || c.ambiguous) { // a float would round large integers
		return kindText
	}
	return k
}

// convert returns a value in the type of the column. With own set, those in a text column keep their types.
func (c *column) convert(v value, own bool) value {
	switch {
	case c.kind == kindFloat && v.kind == kindInt:
		return floatValue(v.float())
	case c.kind != kindText, v.kind == kindText, v.kind == kindNone, own && !c.ambiguous:
		return v
	}
	return textValue(v.String())
}

// absorb adds what another column has seen.
func (c *column) absorb(other *column) {
	c.addKind(other.kind)
	c.hasUndeclared = c.hasUndeclared || other.hasUndeclared
	c.mixed, c.wide, c.nonFinite = c.mixed || other.mixed, c.wide || other.wide, c.nonFinite || other.nonFinite
	c.leaves, c.lists, c.objects = c.leaves+other.leaves, c.lists+other.lists, c.objects+other.objects
	if other.element != nil {
		c.listElement().absorb(other.element)
	}
	if other.anyMember != nil {
		c.forgetKeys()
		c.anyMember.absorb(other.anyMember)
	}
	for _, m := range other.members.list {
		c.member(m.name).absorb(m)
	}
}

// declare widens the declared type.
func (c *column) declare(t *columntype.Type) {
	if c.declared == nil {
		c.declared = &columntype.Type{}
	}
	c.declared.Merge(t)
	c.arrowType = cmp.Or(c.arrowType, t.Arrow)
}

func (c *column) listElement() *column {
	if c.element == nil {
		c.element = &column{}
	}
	return c.element
}

// member returns the column for a key of the objects.
func (c *column) member(name string) *column {
	if len(c.members.list) > maxColumns {
		c.forgetKeys()
	}
	if c.anyMember != nil {
		return c.anyMember
	}
	return c.members.lookUpOrAdd(name)
}

// forgetKeys takes the keys of the objects for data.
func (c *column) forgetKeys() {
	if c.anyMember == nil {
		c.anyMember = &column{}
	}
	for _, m := range c.members.list {
		c.anyMember.absorb(m)
	}
	c.members = columnGroup{}
}

// extent is the size of a part of the table.
type extent struct{ columns, values uint64 }

// isSparse reports whether many columns would be nine tenths empty: in the given number of objects that they
// come from, or in all rows if the empty cells are millions.
func (e extent) isSparse(objects, rows uint64) bool {
	const fewColumns, fewCells = 64, 10_000_000
	if rows*e.columns > fewCells {
		objects = max(objects, rows)
	}
	return e.columns > fewColumns && 10*e.values < objects*e.columns
}

// settleKeys calls forgetKeys at and below c wherever a column for each key would make the table sparse or
// too wide. It returns the extent of c with a column for each key that is left.
func (c *column) settleKeys(rows uint64) (e extent) {
	for _, m := range c.members.list {
		more := m.settleKeys(rows)
		e.columns, e.values = e.columns+more.columns, e.values+more.values
	}
	if e.columns >= maxColumns || e.isSparse(c.objects, rows) {
		c.forgetKeys()
	}
	for _, inner := range []*column{c.element, c.anyMember} {
		if inner != nil {
			inner.settleKeys(0)
		}
	}
	switch {
	case len(c.members.list) == 0:
		return extent{1, c.leaves + c.objects}
	case c.leaves > 0:
		return extent{e.columns + 1, e.values + c.leaves}
	}
	return e
}

// firstOccurrence is the earlier of firstLeaf and firstObject.
func (c *column) firstOccurrence() uint64 {
	if c.firstLeaf == 0 || c.firstObject == 0 {
		return c.firstLeaf + c.firstObject
	}
	return min(c.firstLeaf, c.firstObject)
}
