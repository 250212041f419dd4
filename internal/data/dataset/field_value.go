// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// FieldValue returns a field of a record as the value of a parameter. null is absent.
func FieldValue(f table.Field) sharding.Value {
	switch f.Kind {
	case table.Number:
		return sharding.WrittenNumberValue(string(f.Value))
	case table.Bool:
		return sharding.BoolValue(string(f.Value) == "true")
	case table.Null:
		return sharding.Value{}
	case table.Nested:
		return sharding.JSONValue(string(f.Value))
	case table.Text:
	}
	return sharding.StringValue(string(f.Value))
}

// isRespelledNumber reports whether a field is a number such as 1.0 or 1e-4, which is not written as usual.
func isRespelledNumber(f table.Field) bool {
	return f.Kind == table.Number && FieldValue(f).IsRespelled()
}
