// SPDX-License-Identifier: Apache-2.0

package xlsx

import (
	"fmt"
	"strconv"
	"strings"
)

// The limits of Excel.
const (
	MaxRows    = 1 << 20
	MaxColumns = 1 << 14
	// MaxTextLength counts the UTF-16 units in a cell.
	MaxTextLength = 1<<15 - 1
)

const letters = 'Z' - 'A' + 1

// CellName returns a name such as B7. Column and row count from 1.
func CellName(column, row int) string {
	name := strconv.Itoa(row)
	for ; column > 0; column = (column - 1) / letters {
		name = string(rune('A'+(column-1)%letters)) + name
	}
	return name
}

// ParseCellName is the inverse of [CellName]. It also takes b7 and $B$7.
func ParseCellName(name string) (column, row int, err error) {
	rest := strings.ToUpper(strings.ReplaceAll(name, "$", ""))
	for rest != "" && rest[0]-'A' < letters && column <= MaxColumns {
		column = column*letters + int(rest[0]-'A') + 1
		rest = rest[1:]
	}
	row, err = strconv.Atoi(rest)
	hasColumn := column >= 1 && column <= MaxColumns
	hasRow := err == nil && row >= 1 && row <= MaxRows
	if !hasColumn || !hasRow {
		return 0, 0, fmt.Errorf("%.40q is not the name of a cell", name)
	}
	return column, row, nil
}
