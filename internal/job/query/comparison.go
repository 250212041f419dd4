// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Comparison is the rows of two tables side by side. Its arrays have an element for each table.
type Comparison struct {
	// Same counts the pairs of rows with the same state and values, and Unpaired the rows that the other table lacks.
	Same     int
	Unpaired [2]int

	tables [2]*Table
	// differing has the positions of the pairs that are not the same, and columns what differs in any of them.
	differing [][2]int
	columns   []*columnPair
}

// columnPair is the columns of one name. One of them may be nil.
type columnPair struct {
	name    string
	sides   [2]*Column
	differs bool
}

// Compare pairs the rows that agree in all parameters that both tables have. Several of those are paired in
// their order, or each with the other table's only one, as when a job has gained seeds. If they are records, only
// as many of the first fields count as tell them apart, since the others may be what has changed.
func Compare(a, b *Table, areRecords bool) (*Comparison, error) {
	c := &Comparison{tables: [2]*Table{a, b}}
	c.columns = c.pairColumns()
	if len(c.columns) > maxMeasurements {
		return nil, errTooManyColumns
	}
	pairs, err := c.pairRows(areRecords)
	if err != nil {
		return nil, err
	}
	for _, pair := range pairs {
		rows, err := c.rowsOf(pair)
		if err != nil {
			return nil, err
		}
		differs := false
		for _, column := range c.columns {
			if !isSameCell(rows[0].Cell(column.sides[0]), rows[1].Cell(column.sides[1])) {
				differs, column.differs = true, true
			}
		}
		if differs {
			c.differing = append(c.differing, pair)
		}
	}
	c.Same = len(pairs) - len(c.differing)
	c.columns = slices.DeleteFunc(c.columns, func(column *columnPair) bool { return !column.differs })
	return c, nil
}

func isSameCell(a, b Cell) bool {
	return a.canonicalJSON() == b.canonicalJSON() || !a.isString() && a.toValue().Canonical() == b.toValue().Canonical()
}

func (c *Comparison) pairColumns() (pairs []*columnPair) {
	a, b := c.tables[0], c.tables[1]
	seen := map[string]bool{}
	var ofStep []*columnPair // scripts count the others
	for _, column := range slices.Concat(a.ReportedColumns(), b.ReportedColumns()) {
		name := column.Name()
		switch {
		case column.isOfScoreStep():
			if b.byKey[column.key] == column && a.byKey[column.key] != nil {
				continue // it has its pair
			}
			if cmp.Or(a.reportedColumn(name), b.reportedColumn(name)) != nil {
				name = column.key
			}
			ofStep = append(ofStep, &columnPair{name: name, sides: [2]*Column{a.byKey[column.key], b.byKey[column.key]}})
		case !seen[name]:
			seen[name] = true
			pairs = append(pairs, &columnPair{name: name, sides: [2]*Column{a.reportedColumn(name), b.reportedColumn(name)}})
		}
	}
	state := &columnPair{name: "state", sides: [2]*Column{a.byKey["state"], b.byKey["state"]}}
	if seen[state.name] {
		state.name = "taskState"
	}
	return append(append(pairs, state), ofStep...)
}

func (c *Comparison) pairRows(areRecords bool) (pairs [][2]int, err error) {
	var shared [2][]*Column
	for _, param := range c.tables[0].Params() {
		if other := c.tables[1].byKey[param.key]; other != nil {
			shared[0], shared[1] = append(shared[0], param), append(shared[1], other)
		}
	}
	if len(shared[0]) == 0 && len(c.tables[0].Params()) > 0 && len(c.tables[1].Params()) > 0 {
		return nil, errors.New("the jobs have no parameter in common, so their rows cannot be paired")
	}
	const maxKeyFields = 4
	var alike map[string][2][]int
	for n, isFinal := 1, false; !isFinal; n++ {
		if !areRecords || n > min(maxKeyFields, len(shared[0])) {
			n = len(shared[0])
		}
		if alike, isFinal, err = c.rowsByKey([2][]*Column{shared[0][:n], shared[1][:n]}); err != nil {
			return nil, err
		}
		isFinal = isFinal || n == len(shared[0])
	}
	for _, positions := range alike {
		a, b := positions[0], positions[1]
		n := min(len(a), len(b))
		if n == 1 {
			n = max(len(a), len(b))
		}
		for i := range n {
			pairs = append(pairs, [2]int{a[i%len(a)], b[i%len(b)]})
		}
		c.Unpaired[0], c.Unpaired[1] = c.Unpaired[0]+max(len(a)-n, 0), c.Unpaired[1]+max(len(b)-n, 0)
	}
	slices.SortFunc(pairs, func(x, y [2]int) int { return cmp.Or(x[1]-y[1], x[0]-y[0]) })
	return pairs, nil
}

// rowsByKey returns the positions of the rows that agree in the columns. isUnique: no two of one table do.
func (c *Comparison) rowsByKey(columns [2][]*Column) (alike map[string][2][]int, isUnique bool, _ error) {
	alike, isUnique = map[string][2][]int{}, true
	for side, t := range c.tables {
		if err := t.VisitRows(func(i int, r Row) {
			key := r.KeyOf(columns[side])
			positions := alike[key]
			positions[side] = append(positions[side], i)
			alike[key], isUnique = positions, isUnique && len(positions[side]) == 1
		}); err != nil {
			return nil, false, err
		}
	}
	return alike, isUnique, nil
}

func (c *Comparison) rowsOf(pair [2]int) ([2]Row, error) {
	a, errA := c.tables[0].Row(pair[0])
	b, errB := c.tables[1].Row(pair[1])
	return [2]Row{a, b}, cmp.Or(errA, errB)
}

// Different counts the pairs that are not the same.
func (c *Comparison) Different() int { return len(c.differing) }

// Differences returns a row for each pair that differs, in the order of the second table. A value has a column for each
// table, such as loss.3 and loss.4 for these labels, and a number also loss.change.
func (c *Comparison) Differences(labels [2]string) iter.Seq2[*volleyv1.Child, error] {
	params := [2][]*Column{c.tables[0].Params(), c.tables[1].Params()}
	params[0] = slices.DeleteFunc(params[0], func(p *Column) bool { return c.tables[1].byKey[p.key] != nil })
	if len(params[0])+len(params[1]) == 0 {
		params[1] = []*Column{c.tables[1].byKey["index"]}
	}
	return func(yield func(*volleyv1.Child, error) bool) {
		for _, pair := range c.differing {
			rows, err := c.rowsOf(pair)
			var point, output objectBuilder
			for side, columns := range params {
				for _, p := range columns {
					point.addCell(p.Name(), rows[side].Cell(p))
				}
			}
			for _, column := range c.columns {
				before, after := rows[0].Cell(column.sides[0]), rows[1].Cell(column.sides[1])
				output.addCell(column.name+"."+labels[0], before)
				output.addCell(column.name+"."+labels[1], after)
				if column.sides[0] != nil && column.sides[1] != nil && column.sides[1].IsMeasurement() {
					output.addCell(column.name+".change", changeBetween(before, after))
				}
			}
			if !yield(&volleyv1.Child{Params: point.String(), Output: output.String()}, err) {
				return
			}
		}
	}
}

func changeBetween(before, after Cell) Cell {
	x, hasBefore := before.Number()
	y, hasAfter := after.Number()
	if !hasBefore || !hasAfter {
		return ""
	}
	return numberCell(y - x)
}
