// SPDX-License-Identifier: Apache-2.0

package columntype

import (
	"math"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// float16Type is FLOAT16, which the library lacks.
type float16Type struct{ parquet.Type }

func (float16Type) LogicalType() *format.LogicalType {
	return &format.LogicalType{Value: &format.Float16Type{}}
}

// Float16FromBits reads a half-precision float of IEEE 754.
func Float16FromBits(bits uint16) float64 {
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	var f float64
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent < 31:
		f = math.Ldexp(1024+fraction, exponent-25)
	case fraction == 0:
		f = math.Inf(1)
	default:
		f = math.NaN()
	}
	if bits>>15 != 0 {
		f = -f
	}
	return f
}

// float16Bits is the inverse of Float16FromBits.
func float16Bits(f float64) uint16 {
	sign := uint16(math.Float64bits(f)>>63) << 15
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		return 0x7e00
	case abs >= 1<<16:
		return sign | 0x7c00
	default:
		exponent := max(math.Ilogb(abs), -14)
		return sign | (uint16(exponent+14)<<10 + uint16(math.Ldexp(abs, 10-exponent)))
	}
}
