// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mapFormats has the format of a map for each format of tables.
var mapFormats = [...]volleyv1.MapFormat{
	table.Auto:       volleyv1.MapFormat_MAP_FORMAT_UNSPECIFIED,
	table.Lines:      volleyv1.MapFormat_MAP_FORMAT_LINES,
	table.CSV:        volleyv1.MapFormat_MAP_FORMAT_CSV,
	table.TSV:        volleyv1.MapFormat_MAP_FORMAT_TSV,
	table.JSONLines:  volleyv1.MapFormat_MAP_FORMAT_JSONL,
	table.JSON:       volleyv1.MapFormat_MAP_FORMAT_JSON,
	table.Parquet:    volleyv1.MapFormat_MAP_FORMAT_PARQUET,
	table.Workbook:   volleyv1.MapFormat_MAP_FORMAT_XLSX,
	table.WebDataset: volleyv1.MapFormat_MAP_FORMAT_WEBDATASET,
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
		has := func(c byte) bool { return bytes.IndexByte(f.Value, c) >= 0 }
		switch {
		case has('"'):
			dst = append(dst, '"')
			for part := range bytes.SplitAfterSeq(f.Value, []byte{'"'}) {
				dst = append(append(dst, part...), '"') // doubles a quote, or ends the cell
			}
		case has(delimiter), has('\n'), has('\r'), len(f.Value) == 0 && len(fields) == 1: // an empty line would be no row
			dst = append(append(append(dst, '"'), f.Value...), '"')
		default:
			dst = append(dst, f.Value...)
		}
	}
	return dst
}
