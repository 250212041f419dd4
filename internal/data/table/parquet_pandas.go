// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/json"
	"slices"
	"strings"
)

// pandasMetadata is what pandas keeps under the key "pandas" of a Parquet file, as of version 3.1:
// https://pandas.pydata.org/docs/development/developer.html#storing-pandas-dataframe-objects-in-apache-parquet-format.
type pandasMetadata struct {
	// Each is the name of a column, or a rangeIndex.
	IndexColumns []json.RawMessage `json:"index_columns"`
}

// rangeIndex is an index of evenly spaced integers, for which pandas writes no column.
type rangeIndex struct {
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	Start int64  `json:"start"`
	Stop  int64  `json:"stop"`
	Step  int64  `json:"step"`
}

// namedRange returns the index if it has a name and is no column; else nil. One of another length than the
// file was made for other rows, as when a table is cut into parts.
func (m *pandasMetadata) namedRange(columns []string, rows int64) *rangeIndex {
	var x rangeIndex
	if len(m.IndexColumns) != 1 || json.Unmarshal(m.IndexColumns[0], &x) != nil || x.Kind != "range" || x.Step == 0 {
		return nil
	}
	length := (x.Stop - x.Start) / x.Step
	if (x.Stop-x.Start)%x.Step != 0 {
		length++
	}
	if x.Name = strings.TrimSpace(x.Name); x.Name == "" || length != rows || slices.Contains(columns, x.Name) {
		return nil
	}
	return &x
}
