// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// RecordNames are the names of the parameters of a table's records. Each column
// has its name in the header, which may be any text, and an alias for templates
// and environment variables (see ColumnAliases). It is immutable.
type RecordNames struct{ table *paramNameTable }

// NewRecordNames names the columns of a header; the errors are those of
// ColumnAliases.
func NewRecordNames(columns []string) (*RecordNames, error) {
	aliases, err := ColumnAliases(columns)
	if err != nil {
		return nil, err
	}
	return &RecordNames{newRecordNameTable(columns, aliases)}, nil
}

// Aliases returns the alias of each column.
func (n *RecordNames) Aliases() []string { return slices.Clone(n.table.list) }

// Point returns the point with a value for each column, absent where the record
// has none. It keeps values, and does not allocate.
func (n *RecordNames) Point(values []Value) Point { return Point{n.table, values} }

func newRecordNameTable(columns, aliases []string) *paramNameTable {
	t := newParamNameTable(slices.Clone(aliases))
	if slices.Equal(columns, aliases) {
		return t
	}
	t.headers = make([]headerName, len(columns))
	variables := make(nameSet, len(aliases))
	for _, alias := range aliases {
		variables.add(alias)
	}
	for i, column := range columns {
		h := &t.headers[i]
		h.name = column
		if alias := aliases[i]; strings.TrimSpace(column) == "" {
			h.name = alias // several columns may be without a name
		} else if alias == paramName(column, i+1) {
			h.aliasIsKey = alias != column
		}
		if BuiltinName(column) {
			_, h.isVariable = variables.add(column)
		}
	}
	return t
}

// ColumnAliases returns a valid parameter name for each column, no two of which
// differ only in case. It is the column's name with '_' for every other
// character than ASCII letters and digits, and '_' behind a BuiltinName. Columns
// that would share an alias get a hash of their names appended, except the one
// that is spelled like it. So an alias does not depend on the order of the
// columns, unless its column has no name. Two columns of one name are an error.
func ColumnAliases(columns []string) ([]string, error) {
	if len(columns) > maxColumns {
		return nil, fmt.Errorf("%d columns; at most %d", len(columns), maxColumns)
	}
	aliases := make([]string, len(columns))
	// By the alias in upper case: how many columns want it, and how many are spelled like it.
	wanted, spelled := make(map[string]int, len(columns)), make(map[string]int, len(columns))
	positions := make(map[string]int, len(columns))
	for i, column := range columns {
		if j, twice := positions[column]; twice && strings.TrimSpace(column) != "" {
			return nil, fmt.Errorf("columns %d and %d have the same name %q; rename one", j+1, i+1, clipText(column))
		}
		positions[column] = i
		aliases[i] = paramName(column, i+1)
		if BuiltinName(aliases[i]) {
			continue // it yields to all others
		}
		upper := strings.ToUpper(aliases[i])
		wanted[upper]++
		if aliases[i] == column {
			spelled[upper]++
		}
	}
	taken := make(nameSet, len(columns))
	var rest []int
	for i, alias := range aliases {
		upper := strings.ToUpper(alias)
		if !BuiltinName(alias) && len(alias) <= maxNameBytes && (wanted[upper] == 1 || alias == columns[i] && spelled[upper] == 1) {
			taken.add(alias)
		} else {
			rest = append(rest, i)
		}
	}
	slices.SortStableFunc(rest, func(a, b int) int { return strings.Compare(columns[a], columns[b]) })
	for _, i := range rest {
		alias := columns[i] + "_"
		if !BuiltinName(columns[i]) {
			sum := sha256.Sum256([]byte(columns[i]))
			alias = fmt.Sprintf("%s_%x", strings.TrimRight(aliases[i][:min(len(aliases[i]), 64)], "_"), sum[:4])
		}
		for _, free := taken.add(alias); !free; _, free = taken.add(alias) {
			alias += "_"
		}
		aliases[i] = alias
	}
	return aliases, nil
}
