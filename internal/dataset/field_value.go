// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"github.com/volley-batch/volley/internal/table"
	"github.com/volley-batch/volley/sharding"
)

// FieldValue returns a field of a record as the value of a parameter. null is absent.
func FieldValue(f table.Field) sharding.Value {
	switch f.Kind {
	case table.Number:
		return sharding.NumberValue(string(f.Value))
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
