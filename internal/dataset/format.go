// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"github.com/volley-batch/volley/internal/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mapFormats has the format of a map for each format of tables.
var mapFormats = [...]volleyv1.MapFormat{
	table.Auto:      volleyv1.MapFormat_MAP_FORMAT_UNSPECIFIED,
	table.Lines:     volleyv1.MapFormat_MAP_FORMAT_LINES,
	table.CSV:       volleyv1.MapFormat_MAP_FORMAT_CSV,
	table.TSV:       volleyv1.MapFormat_MAP_FORMAT_TSV,
	table.JSONLines: volleyv1.MapFormat_MAP_FORMAT_JSONL,
	table.JSON:      volleyv1.MapFormat_MAP_FORMAT_JSON,
	table.Parquet:   volleyv1.MapFormat_MAP_FORMAT_PARQUET,
}

// fileColumns are the parameters of a record that is a file.
var fileColumns = []string{"path", "file", "stem"}

func isDelimited(f table.Format) bool { return f == table.CSV || f == table.TSV }

// hasObjects reports whether records are JSON objects, each with keys of its own.
func hasObjects(f table.Format) bool { return f != table.Lines && !isDelimited(f) }

// appendRow appends the values of fields as a row of CSV, with quotes only where they are needed.
func appendRow(dst []byte, fields []table.Field, delimiter byte) []byte {
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, delimiter)
		}
		plain := len(f.Value) > 0 || len(fields) > 1 // an empty line would be no row
		for _, c := range f.Value {
			plain = plain && c != delimiter && c != '"' && c != '\n' && c != '\r'
		}
		if plain {
			dst = append(dst, f.Value...)
			continue
		}
		dst = append(dst, '"')
		for _, c := range f.Value {
			if dst = append(dst, c); c == '"' {
				dst = append(dst, c)
			}
		}
		dst = append(dst, '"')
	}
	return dst
}
