// SPDX-License-Identifier: Apache-2.0

package query

import (
	"slices"

	"github.com/volley-batch/volley/internal/job/score"
)

// perColumns returns the columns of the parameters in metric.per.
func perColumns(t *Table) (columns []*Column) {
	for _, name := range t.metric.GetPer() {
		if c := t.byKey[paramPrefix+name]; c != nil {
			columns = append(columns, c)
		}
	}
	return columns
}

// withPerColumns puts those of metric.per before the columns of a grouping that lacks them: a mean across data sets
// would rank what cannot be compared.
func withPerColumns(t *Table, by []*Column) []*Column {
	return append(slices.DeleteFunc(perColumns(t), func(c *Column) bool { return slices.Contains(by, c) }), by...)
}

// splitRanking returns the rows that are left of a table, in their order, for each value of metric.per.
func splitRanking(t *Table) ([][]place, error) {
	columns := perColumns(t)
	if len(columns) == 0 {
		return [][]place{t.places}, nil
	}
	values := make(map[place]string, t.Len())
	err := t.VisitRows(func(i int, r Row) { values[t.places[i]] = r.KeyOf(columns) })
	return score.SplitByValue(t.places, func(p place) (string, uint64) { return values[p], uint64(p.offset) }), err
}
