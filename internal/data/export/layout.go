// SPDX-License-Identifier: Apache-2.0

package export

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/rows"
)

// layout is the columns that are written. It puts the cells of a row in their places.
type layout struct {
	format  Format
	columns []*column
	// fixedPositions has the position of each fixed slot, as column.position.
	fixedPositions [fixedSlots]int
	// reported has a source for each further slot.
	reported []source
	// gatherings are those of the parameters and of the outputs.
	gatherings [2]gathering
	// These are buffers.
	row    []value
	walker walker
}

// source says what becomes of the cells of a parameter or an output.
type source struct {
	column  *column
	isParam bool
	// gathering is set if the column is rare.
	gathering *gathering
}

// gathering is a column for the keys that are rare, where a column for each would leave the table nearly empty.
// Its values are objects. A format without a header writes their members in its place.
type gathering struct {
	column *column // nil: no key is rare
	// members are those of the current row, as JSON with a comma before each.
	members []byte
}

// placedColumn is a column with its name and place before conflicts are settled.
type placedColumn struct {
	*column
	path  string
	order uint64
}

// newLayout fixes the columns of a schema that has seen all of so many rows.
func newLayout(s *schema, rowCount uint64, o Options) (*layout, error) {
	l := &layout{format: s.format, reported: make([]source, len(s.reported))}
	before, after := fixedColumnsOf(s, o)
	taken := map[string]bool{}
	for _, f := range slices.Concat(before, after) {
		taken[f.column.name] = true
	}
	l.addFixed(before)
	lateParams := l.addReported(s, &s.params, rowCount, taken)
	lateOutputs := l.addReported(s, &s.outputs, rowCount, taken)
	if s.format.hasHeader() && len(l.columns) > maxColumns {
		return nil, fmt.Errorf("the tasks report more than %d different names, too many for a table; -o jsonl has no such limit", maxColumns)
	}
	if s.format == Table { // people read them beside the score, and scripts count the columns of the other formats
		l.addScoreSteps(s, taken)
	}
	l.addFixed(after)
	l.addPlaced(lateParams, "param", taken)
	l.addPlaced(lateOutputs, "output", taken)
	if s.format != Table {
		l.addScoreSteps(s, taken)
	}
	if len(l.columns) == 0 {
		return nil, errors.New("there is no column to write: no task has parameters or has reported a value")
	}
	l.row = make([]value, len(l.columns))
	return l, nil
}

// fixedColumn is a column that Volley adds, with the slot of its cells.
type fixedColumn struct {
	slot   int
	column *column
}

// fixedColumnsOf returns the columns before the parameters, and those after the outputs.
func fixedColumnsOf(s *schema, o Options) (before, after []fixedColumn) {
	add := func(firstSlot int, list ...*column) {
		for n, c := range list {
			after = append(after, fixedColumn{firstSlot + n, c})
		}
	}
	if !o.DataOnly {
		before = []fixedColumn{{slotIndex, fixedBefore[0]}}
		if s.rows == Records {
			add(slotState, fixedAfter[0])
		} else {
			add(slotState, fixedAfter[:]...)
		}
		if s.rows != Records && s.gpu {
			add(slotGPU, gpuColumns[:]...)
		}
		if s.rows != Tasks && !o.NoError {
			add(slotError, &column{name: "error", kind: kindText})
		}
		if s.rows != Records {
			at := len(after) // scripts may count the others
			if s.format == Table {
				at = 1 + slices.IndexFunc(after, func(f fixedColumn) bool { return f.column.name == "durationMs" })
			}
			after = slices.Insert(after, at, fixedColumn{slotTotalDuration, totalDuration})
		}
	}
	if o.Dirs {
		add(slotDir, &column{name: "dir", kind: kindText})
	}
	return before, after
}

func (l *layout) addFixed(list []fixedColumn) {
	for _, f := range list {
		l.columns = append(l.columns, f.column)
		l.fixedPositions[f.slot] = len(l.columns)
	}
}

// addReported adds the columns of the parameters or of the outputs, under names that are not taken. It returns
// instead those that only pickles have, which go behind the columns that scripts count.
func (l *layout) addReported(s *schema, group *column, rowCount uint64, taken map[string]bool) (late []placedColumn) {
	isParam, noun, g := true, "param", &l.gatherings[0]
	keys := group.members.list
	if group == &s.outputs {
		isParam, noun, g = false, "output", &l.gatherings[1]
		// An output that repeats a field in every row is left out. One that differs in some row stays
		// in all: an empty cell would hide that the program has confirmed the field.
		keys = slices.DeleteFunc(keys, func(c *column) bool { return s.rows != Tasks && !s.ownKeys[c.name] })
	}
	var all extent
	extents := make([]extent, len(keys))
	for i, c := range keys {
		if c.arrowRows < rowCount {
			c.arrowType = ""
		}
		extents[i] = c.settleKeys(rowCount)
		all.columns, all.values = all.columns+extents[i].columns, all.values+extents[i].values
	}
	objects := rowCount
	if all.isSparse(group.objects, 0) && !all.isSparse(0, rowCount) {
		objects = group.objects
	}
	var placed, rare []placedColumn
	for i, c := range keys {
		from := &l.reported[c.slot-fixedSlots]
		*from = source{column: c, isParam: isParam}
		if e := extents[i]; all.isSparse(group.objects, rowCount) && 10*e.values < objects*e.columns {
			from.gathering, rare = g, append(rare, placedColumn{column: c, path: c.name})
			continue
		}
		list := &placed
		if !c.isStored && l.format != Table {
			list = &late
		}
		if !l.format.nestsObjects() {
			*list = appendSpread(*list, c, c.name)
			continue
		}
		*list = append(*list, placedColumn{c, c.name, c.firstOccurrence()})
		if s.rows == Tasks && !isParam && c.name == metricsKey { // a metric has its column in every format
			placed = appendMembers(placed, c, c.name)
		}
	}
	slices.SortStableFunc(placed, func(a, b placedColumn) int { return cmp.Compare(a.order, b.order) })
	if len(rare) > 0 {
		g.column = &column{objects: 1, anyMember: &column{}}
		for _, c := range rare {
			g.column.anyMember.absorb(c.column)
		}
		g.column.settleKeys(0)
		placed = append(placed, placedColumn{column: g.column, path: noun + "s"})
	}
	l.addPlaced(placed, noun, taken)
	if !l.format.hasHeader() { // there they stand beside the others
		for _, c := range rare {
			c.name = takeName(c.path, noun, taken)
		}
	}
	return late
}

// addScoreSteps adds the ScoreStepColumns. They also give way to the metrics of the socket, which are known without their prefix.
func (l *layout) addScoreSteps(s *schema, taken map[string]bool) {
	for _, c := range s.scoreSteps.members.list {
		l.reported[c.slot-fixedSlots] = source{column: c}
		name := c.name
		if taken[name] || taken[metricsKey+"."+name] {
			name = ScoreStepPrefix + name
		}
		l.addPlaced([]placedColumn{{column: c, path: name}}, "output", taken)
	}
}

func (l *layout) addPlaced(placed []placedColumn, noun string, taken map[string]bool) {
	for _, c := range placed {
		l.columns = append(l.columns, l.writtenColumn(c.column, takeName(c.path, noun, taken)))
		c.position = len(l.columns)
	}
}

// takeName returns the name, with the prefix if it is taken, and marks the result as taken.
func takeName(name, prefix string, taken map[string]bool) string {
	if taken[name] || name == "" {
		name = prefix + "." + name
	}
	for taken[name] {
		name += "_"
	}
	taken[name] = true
	return name
}

// appendSpread appends c, or in the place of its objects their members, named with dots.
func appendSpread(placed []placedColumn, c *column, path string) []placedColumn {
	switch {
	case len(c.members.list) == 0:
		return append(placed, placedColumn{c, path, c.firstOccurrence()})
	case c.leaves > 0:
		placed = append(placed, placedColumn{c, path, c.firstLeaf})
	}
	return appendMembers(placed, c, path)
}

func appendMembers(placed []placedColumn, c *column, path string) []placedColumn {
	if path != "" {
		path += "."
	}
	for _, m := range c.members.list {
		c.spread, placed = true, appendSpread(placed, m, path+m.name)
	}
	return placed
}

// writtenColumn returns a copy of c with its name, and with the type of its cells.
func (l *layout) writtenColumn(c *column, name string) *column {
	written := *c
	written.name = name
	if l.format == Parquet {
		return &written // which has more types
	}
	written.kind = c.scalarKind(false)
	if hasObjects := c.objects > 0 && (!c.spread || l.format.nestsObjects()); hasObjects || c.lists > 0 {
		written.kind = kindText
	}
	return &written
}

// gatheredNames returns Info.Gathered.
func (l *layout) gatheredNames() (names []string) {
	for i, c := range l.columns {
		if l.isGathering(i) {
			names = append(names, c.name)
		}
	}
	return names
}

// isGathering reports whether l.columns[i] is that of a gathering.
func (l *layout) isGathering(i int) bool {
	return slices.ContainsFunc(l.gatherings[:], func(g gathering) bool { return g.column != nil && g.column.position == i+1 })
}

// arrange returns a value for each column. The result is valid until the next call.
func (l *layout) arrange(cells []cell) []value {
	clear(l.row)
	for _, c := range cells {
		if c.slot < fixedSlots {
			if at := l.fixedPositions[c.slot]; at > 0 {
				l.row[at-1] = c.value
			}
			continue
		}
		switch from := l.reported[c.slot-fixedSlots]; {
		case from.gathering != nil:
			g := from.gathering
			g.members = c.value.appendJSON(append(textValue(from.column.name).appendJSON(append(g.members, ',')), ':'))
		case from.column != nil:
			l.place(from.column, c.value, 0, from.isParam)
		}
	}
	for i := range l.gatherings {
		if g := &l.gatherings[i]; len(g.members) > 0 {
			l.row[g.column.position-1], g.members = value{kind: kindObject, text: "{" + string(g.members[1:]) + "}"}, g.members[:0]
		}
	}
	return l.row
}

// place puts a value into its column, or its members into theirs.
func (l *layout) place(c *column, v value, depth int, isParam bool) {
	if c.spread && v.kind == kindObject && v.text != "{}" {
		c.members.next = 0
		for _, m := range l.walker.members(v.text, depth) {
			l.place(c.members.lookUp(rows.Unquote(m.Key)), parseValue(m.Value), depth+1, isParam)
		}
		if depth > 0 || !l.format.nestsObjects() {
			return
		}
	}
	if v.kind == kindLiteral && !isParam { // what tasks report are measurements, not versions
		v = floatValue(v.float())
	}
	if l.format != Parquet {
		v = l.columns[c.position-1].convert(v, !l.format.hasHeader() || l.format == XLSX)
	}
	l.row[c.position-1] = v
}
