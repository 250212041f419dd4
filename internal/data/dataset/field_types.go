// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/json"

	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/table"
)

// maxTypesBytes keeps the types from filling a message. It is enough for about 20,000 columns.
const maxTypesBytes = 1 << 20

// encodeFieldTypes returns Child.param_types for the records of a file.
func encodeFieldTypes(r *table.Reader) string {
	record, footer := r.ParquetTypes()
	if record == nil {
		return ""
	}
	arrowTypes, _ := parquetpart.ArrowTypesOfColumns(footer) // the values can be read without them
	for name, column := range record.Members {
		column.Arrow = arrowTypes[name]
	}
	encoded, err := json.Marshal(record)
	if err != nil || len(encoded) > maxTypesBytes {
		return ""
	}
	return string(encoded)
}
