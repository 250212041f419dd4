// SPDX-License-Identifier: Apache-2.0

package parquetpart

import (
	"encoding/binary"
	"math"
	"math/big"
	"strconv"

	"github.com/parquet-go/parquet-go/format"
)

// valueConverter appends a value in a wider type. ok is false if that would change it.
type valueConverter func(dst, value []byte) (_ []byte, ok bool)

// newValueConverter returns nil if widerLeaf cannot lead from one leaf to the other.
func newValueConverter(from, to *field) valueConverter {
	if wider := widerLeaf(from, to); wider == nil || wider.String() != to.String() {
		return nil
	}
	x, y, width := valueTypeOf(from), valueTypeOf(to), to.valueWidth()
	switch x.id {
	case arrowInt:
		isSigned := x.numbers[1] == 1
		return func(dst, value []byte) ([]byte, bool) {
			n := decodeInteger(value, isSigned)
			fits := isSigned || n >= 0
			if y.id == arrowFloat {
				return appendFloat(dst, float64(n), width), fits && float64(n) < 1<<63 && int64(float64(n)) == n
			}
			return appendInteger(dst, n, width), fits
		}
	case arrowFloat:
		return func(dst, value []byte) ([]byte, bool) { return appendFloat(dst, decodeFloat(value), width), true }
	case arrowDecimal:
		return newDecimalConverter(from.element.Type.V, y.numbers[1]-x.numbers[1], width)
	case arrowFixedBinary:
		return func(dst, value []byte) ([]byte, bool) { return appendByteArray(dst, value), true }
	}
	factor := int64(math.Pow10(3 * int(y.numbers[0]-x.numbers[0]))) // between units of time
	return func(dst, value []byte) ([]byte, bool) {
		n := decodeInteger(value, true)
		return appendInteger(dst, n*factor, width), n*factor/factor == n
	}
}

// newDecimalConverter adds so many digits after the point. Decimals in bytes are big-endian, in two's complement.
func newDecimalConverter(from format.Type, digits int32, width int) valueConverter {
	rangeOf := func(size int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(8*size)) }
	factor, modulus, n := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(digits)), nil), rangeOf(width), new(big.Int)
	return func(dst, value []byte) ([]byte, bool) {
		if from == format.ByteArray {
			value = value[4:]
		}
		switch {
		case from == format.Int32, from == format.Int64:
			n.SetInt64(decodeInteger(value, true))
		case len(value) > 0 && value[0] >= 0x80:
			n.Sub(n.SetBytes(value), rangeOf(len(value)))
		default:
			n.SetBytes(value)
		}
		return append(dst, n.Mod(n.Mul(n, factor), modulus).FillBytes(make([]byte, width))...), true
	}
}

func decodeInteger(value []byte, isSigned bool) int64 {
	switch {
	case len(value) == 8:
		return int64(binary.LittleEndian.Uint64(value))
	case isSigned:
		return int64(int32(binary.LittleEndian.Uint32(value)))
	}
	return int64(binary.LittleEndian.Uint32(value))
}

func decodeFloat(value []byte) float64 {
	if len(value) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(value)))
	}
	half := uint32(binary.LittleEndian.Uint16(value))
	single := half&0x8000<<16 | half&0x7fff<<13
	if half&0x7c00 == 0x7c00 { // infinity or NaN
		single |= 0x7f800000
	}
	return float64(math.Float32frombits(single)) * 0x1p112 // the biases of the exponents differ
}

func appendInteger(dst []byte, n int64, width int) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(n))[:len(dst)+width]
}

func appendFloat(dst []byte, f float64, width int) []byte {
	if width == 4 {
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f)))
	}
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

func appendByteArray(dst, value []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(value))), value...)
}

// parseValue returns nil if the text is no value of the leaf, or the leaf has another type than these.
func parseValue(leaf *field, text string) []byte {
	switch t, width := valueTypeOf(leaf), leaf.valueWidth(); {
	case t.id == arrowString:
		return appendByteArray(nil, []byte(text))
	case t.id == arrowInt && t.numbers[1] == 1:
		if n, err := strconv.ParseInt(text, 10, int(t.numbers[0])); err == nil {
			return appendInteger(nil, n, width)
		}
	case t.id == arrowInt:
		if n, err := strconv.ParseUint(text, 10, int(t.numbers[0])); err == nil {
			return appendInteger(nil, int64(n), width)
		}
	case t.id == arrowFloat && width >= 4:
		if f, err := strconv.ParseFloat(text, 8*width); err == nil {
			return appendFloat(nil, f, width)
		}
	case t.id == arrowBool:
		return map[string][]byte{"false": {0}, "true": {1}}[text]
	}
	return nil
}
