// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pandasMetadata is what pandas keeps under the key "pandas" of a Parquet file, as of version 3.1:
// https://pandas.pydata.org/docs/development/developer.html#storing-pandas-dataframe-objects-in-apache-parquet-format.
type pandasMetadata struct {
	// Each is the name of a column, or a rangeIndex.
	IndexColumns []json.RawMessage `json:"index_columns"`
	Columns      []struct {
		FieldName string `json:"field_name"`
		NumpyType string `json:"numpy_type"`
	} `json:"columns"`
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

// findUnitWarnings names the periods, which are stored as plain integers, and the durations that the writer may have stored
// under a wrong unit. The unit of other durations is that of Arrow's schema, which can differ from that of pandas.
func (m *pandasMetadata) findUnitWarnings(file string, columns []string, createdBy string) []*volleyv1.Finding {
	var warnings []*volleyv1.Finding
	warn := func(format, hint, numpyType string) {
		var found []string
		for _, c := range m.Columns {
			if strings.HasPrefix(c.NumpyType, numpyType) && slices.Contains(columns, c.FieldName) {
				found = append(found, fmt.Sprintf("%s (%.30s)", clip(c.FieldName), c.NumpyType))
			}
		}
		if found != nil {
			warnings = append(warnings, finding.CellMisread.NewWithRemedy(file, fmt.Sprintf(format, strings.Join(found[:min(len(found), 5)], ", ")),
				hint))
		}
	}
	warn("tasks get plain integers for %s: counts of the unit, for a period since 1970", "for text, convert with astype(str) before to_parquet", "period[")
	if strings.HasPrefix(createdBy, "fastparquet") {
		warn("the durations in %s may arrive too short: fastparquet marks these seconds as microseconds",
			`convert with astype("timedelta64[us]") before to_parquet`, "timedelta64[s]")
	}
	return warnings
}
