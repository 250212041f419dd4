// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// timeUnitNames is indexed by Arrow's numbers of the units.
var timeUnitNames = [...]string{"s", "ms", "us", "ns"}

func arrowTimeUnit(unit format.TimeUnit) int32 {
	return int32(slices.Index([]time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}, unit.Value.Duration()))
}

// logicalTypeOf also knows the older annotations, which DuckDB writes, and integers that have none.
func logicalTypeOf(e *format.SchemaElement) format.LogicalTypeValue {
	switch {
	case e.LogicalType.Value != nil:
		return e.LogicalType.Value
	case e.ConvertedType.Valid:
		return upgradeConvertedType(e)
	case e.Type.V == format.Int32:
		return &format.IntType{BitWidth: 32, IsSigned: true}
	case e.Type.V == format.Int64:
		return &format.IntType{BitWidth: 64, IsSigned: true}
	}
	return nil
}

func upgradeConvertedType(e *format.SchemaElement) format.LogicalTypeValue {
	units := []format.TimeUnit{parquet.Millisecond.TimeUnit(), parquet.Microsecond.TimeUnit()}
	switch c := e.ConvertedType.V; c {
	case deprecated.UTF8, deprecated.Enum:
		return &format.StringType{}
	case deprecated.Json:
		return &format.JsonType{}
	case deprecated.List:
		return &format.ListType{}
	case deprecated.Map, deprecated.MapKeyValue:
		return &format.MapType{}
	case deprecated.Decimal:
		return &format.DecimalType{Scale: e.Scale.V, Precision: e.Precision.V}
	case deprecated.Date:
		return &format.DateType{}
	case deprecated.TimeMillis, deprecated.TimeMicros:
		return &format.TimeType{IsAdjustedToUTC: true, Unit: units[c-deprecated.TimeMillis]}
	case deprecated.TimestampMillis, deprecated.TimestampMicros:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: units[c-deprecated.TimestampMillis]}
	case deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64:
		return &format.IntType{BitWidth: 8 << (c - deprecated.Uint8)}
	case deprecated.Int8, deprecated.Int16, deprecated.Int32, deprecated.Int64:
		return &format.IntType{BitWidth: 8 << (c - deprecated.Int8), IsSigned: true}
	}
	return nil
}

// arrowTypeOf returns the type that Arrow's readers give a leaf without ARROW:schema.
func arrowTypeOf(e *format.SchemaElement) arrowType {
	switch t := logicalTypeOf(e).(type) {
	case *format.NullType:
		return arrowType{id: arrowNull}
	case *format.StringType:
		return arrowType{id: arrowString}
	case *format.JsonType:
		return arrowType{id: arrowString, metadata: extensionMetadata("arrow.json")}
	case *format.UUIDType:
		return arrowType{id: arrowFixedBinary, numbers: [3]int32{16}, metadata: extensionMetadata("arrow.uuid")}
	case *format.IntType:
		if t.IsSigned {
			return arrowType{id: arrowInt, numbers: [3]int32{int32(t.BitWidth), 1}}
		}
		return arrowType{id: arrowInt, numbers: [3]int32{int32(t.BitWidth)}}
	case *format.Float16Type:
		return arrowType{id: arrowFloat}
	case *format.DecimalType:
		return arrowType{id: arrowDecimal, numbers: [3]int32{t.Precision, t.Scale, 8 * decimalWidth(t.Precision)}}
	case *format.DateType:
		return arrowType{id: arrowDate}
	case *format.TimeType:
		return arrowType{id: arrowTime, numbers: [3]int32{arrowTimeUnit(t.Unit), 32 * min(arrowTimeUnit(t.Unit), 2)}}
	case *format.TimestampType:
		timestamp := arrowType{id: arrowTimestamp, numbers: [3]int32{arrowTimeUnit(t.Unit)}}
		if t.IsAdjustedToUTC {
			timestamp.zone = "UTC"
		}
		return timestamp
	}
	switch e.Type.V {
	case format.Boolean:
		return arrowType{id: arrowBool}
	case format.Int96:
		return arrowType{id: arrowTimestamp, numbers: [3]int32{3}}
	case format.Float:
		return arrowType{id: arrowFloat, numbers: [3]int32{1}}
	case format.Double:
		return arrowType{id: arrowFloat, numbers: [3]int32{2}}
	case format.FixedLenByteArray:
		return arrowType{id: arrowFixedBinary, numbers: [3]int32{e.TypeLength.V}}
	}
	return arrowType{id: arrowBinary}
}

func extensionMetadata(name string) []format.KeyValue {
	return []format.KeyValue{{Key: "ARROW:extension:metadata"}, {Key: "ARROW:extension:name", Value: name}}
}

// decimalWidth is the size of Arrow's decimals of so many digits, in bytes.
func decimalWidth(precision int32) int32 {
	if precision > 38 {
		return 32
	}
	return 16
}

func leafTypeName(e *format.SchemaElement) string {
	switch t := arrowTypeOf(e); t.id {
	case arrowInt:
		return [...]string{"uint", "int"}[t.numbers[1]] + strconv.Itoa(int(t.numbers[0]))
	case arrowFloat:
		return "float" + strconv.Itoa(16<<t.numbers[0])
	case arrowDecimal:
		return fmt.Sprintf("decimal(%d, %d)", t.numbers[0], t.numbers[1])
	case arrowTime:
		return "time[" + timeUnitNames[t.numbers[0]] + "]"
	case arrowTimestamp:
		if t.zone != "" {
			return "timestamp[" + timeUnitNames[t.numbers[0]] + "] with a time zone"
		}
		return "timestamp[" + timeUnitNames[t.numbers[0]] + "]"
	case arrowFixedBinary:
		return fmt.Sprintf("binary[%d]", t.numbers[0])
	default:
		return [...]string{arrowNull: "null", arrowString: "string", arrowDate: "date", arrowBool: "bool", arrowBinary: "binary"}[t.id]
	}
}

func newLeaf(physical format.Type, logical format.LogicalTypeValue) *field {
	e := format.SchemaElement{Type: thrift.New(physical), LogicalType: format.LogicalType{Value: logical}}
	switch t := logical.(type) { // DuckDB goes by the older annotations
	case *format.StringType:
		e.ConvertedType.Set(deprecated.UTF8)
	case *format.IntType:
		e.ConvertedType.Set(deprecated.Int8 + deprecated.ConvertedType(bits.Len8(uint8(t.BitWidth/16))))
	case *format.DecimalType:
		e.ConvertedType, e.Precision, e.Scale = thrift.New(deprecated.Decimal), thrift.New(t.Precision), thrift.New(t.Scale)
		e.TypeLength.Set(int32(math.Ceil((float64(t.Precision)*math.Log2(10) + 1) / 8))) // the least, as pyarrow writes it
	}
	return &field{kind: leafField, element: e, arrow: arrowTypeOf(&e)}
}
