// SPDX-License-Identifier: Apache-2.0

package columntype

import (
	"time"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

var (
	scalesOfUnits  = map[time.Duration]int{time.Millisecond: 3, time.Microsecond: 6, time.Nanosecond: 9}
	convertedTypes = map[deprecated.ConvertedType]Scalar{
		deprecated.UTF8: {Kind: Text}, deprecated.Enum: {Kind: Text}, deprecated.Interval: {Kind: Text},
		deprecated.Json: {Kind: JSON}, deprecated.Date: {Kind: Date},
		deprecated.TimeMillis: {Kind: Time, Scale: 3, UTC: true}, deprecated.TimestampMillis: {Kind: Timestamp, Scale: 3, UTC: true},
		deprecated.TimeMicros: {Kind: Time, Scale: 6, UTC: true}, deprecated.TimestampMicros: {Kind: Timestamp, Scale: 6, UTC: true},
		deprecated.Int8: {Kind: Int, Bits: 8}, deprecated.Int16: {Kind: Int, Bits: 16},
		deprecated.Uint8: {Kind: Uint, Bits: 8}, deprecated.Uint16: {Kind: Uint, Bits: 16},
		deprecated.Uint32: {Kind: Uint, Bits: 32}, deprecated.Uint64: {Kind: Uint, Bits: 64},
	}
	physicalTypes = map[format.Type]Scalar{
		format.Boolean: {Kind: Bool}, format.Int32: {Kind: Int, Bits: 32}, format.Int64: {Kind: Int, Bits: 64}, format.Int96: {Kind: Int96},
		format.Float: {Kind: Float, Bits: 32}, format.Double: {Kind: Float, Bits: 64}, format.ByteArray: {Kind: Bytes},
	}
)

// ScalarOfElement returns the type of a leaf of a Parquet schema: by its logical type, then by the converted type of
// older files, then by the physical type. An INTERVAL, which few programs read, is Text.
func ScalarOfElement(e *format.SchemaElement) Scalar {
	switch t := e.LogicalType.Value.(type) {
	case *format.NullType:
		return Scalar{}
	case *format.StringType, *format.EnumType:
		return Scalar{Kind: Text}
	case *format.JsonType:
		return Scalar{Kind: JSON}
	case *format.UUIDType:
		return Scalar{Kind: UUID}
	case *format.Float16Type:
		return Scalar{Kind: Float, Bits: 16}
	case *format.DateType:
		return Scalar{Kind: Date}
	case *format.DecimalType:
		return Scalar{Kind: Decimal, Precision: int(t.Precision), Scale: int(t.Scale)}
	case *format.TimeType:
		return Scalar{Kind: Time, Scale: scalesOfUnits[t.Unit.Value.Duration()], UTC: t.IsAdjustedToUTC}
	case *format.TimestampType:
		return Scalar{Kind: Timestamp, Scale: scalesOfUnits[t.Unit.Value.Duration()], UTC: t.IsAdjustedToUTC}
	case *format.IntType:
		if t.IsSigned {
			return Scalar{Kind: Int, Bits: int(t.BitWidth)}
		}
		return Scalar{Kind: Uint, Bits: int(t.BitWidth)}
	}
	converted, isKnown := convertedTypes[e.ConvertedType.V]
	switch {
	case e.ConvertedType.Valid && isKnown:
		return converted
	case e.ConvertedType.Valid && e.ConvertedType.V == deprecated.Decimal:
		return Scalar{Kind: Decimal, Precision: int(e.Precision.V), Scale: int(e.Scale.V)}
	case e.Type.V == format.FixedLenByteArray:
		return Scalar{Kind: Bytes, Bits: 8 * int(e.TypeLength.V)}
	}
	return physicalTypes[e.Type.V]
}
