// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math"
	"math/bits"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// A TFRecord is its length in 8 bytes, a checksum of these, its data, and a checksum of that.
const (
	lengthBytes   = 8
	checksumBytes = 4
	headBytes     = lengthBytes + checksumBytes
)

// Field numbers in TensorFlow's messages Event, Summary, Summary.Value and TensorProto.
const (
	eventStep, eventSummary                                       = 2, 5
	summaryValue                                                  = 1
	valueTag, valueSimple, valueTensor                            = 1, 2, 8
	tensorType, tensorContent                                     = 1, 4
	tensorFloats, tensorDoubles, tensorIntegers, tensorIntegers64 = 5, 6, 7, 10
)

// Values of TensorFlow's DataType.
const typeFloat, typeDouble, typeInt32, typeInt64 = 1, 2, 3, 9

// eventsDecoder reads the scalars in a TensorBoard event file.
type eventsDecoder struct {
	// skipBytes is what is left of a record that is too large for scalars, such as an image.
	skipBytes uint64
}

func (d *eventsDecoder) decode(data []byte, _ bool, to *curves) (used int) {
	for {
		skipped := min(d.skipBytes, uint64(len(data)-used))
		used, d.skipBytes = used+int(skipped), d.skipBytes-skipped
		rest := data[used:]
		if len(rest) < headBytes {
			return used
		}
		size := headBytes + min(binary.LittleEndian.Uint64(rest), math.MaxInt64) + checksumBytes
		switch {
		case !endsWithChecksum(rest[:headBytes]):
			to.isDamaged, d.skipBytes = true, 1 // the next record may begin anywhere
		case size > chunkBytes:
			d.skipBytes = size
		case size > uint64(len(rest)):
			return used
		case endsWithChecksum(rest[headBytes:size]):
			decodeEvent(rest[headBytes:size-checksumBytes], to)
			d.skipBytes = size
		default:
			to.isDamaged, d.skipBytes = true, size
		}
	}
}

func maskedChecksum(data []byte) uint32 {
	return bits.RotateLeft32(crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)), -15) + 0xa282ead8
}

func endsWithChecksum(data []byte) bool {
	end := len(data) - checksumBytes
	return maskedChecksum(data[:end]) == binary.LittleEndian.Uint32(data[end:])
}

func decodeEvent(event []byte, to *curves) {
	step, _ := protowire.ConsumeVarint(fieldOf(event, eventStep))
	for number, value := range fieldsOf(fieldOf(event, eventSummary)) {
		v, ok := decodeNumber(typeFloat, fieldOf(value, valueSimple))
		if !ok {
			v, ok = scalarOfTensor(fieldOf(value, valueTensor))
		}
		if ok && number == summaryValue {
			to.addValue(curveKey{name: string(fieldOf(value, valueTag))}, float64(int64(step)), v)
		}
	}
}

// scalarOfTensor returns false unless the tensor holds exactly one number.
func scalarOfTensor(tensor []byte) (float64, bool) {
	dataType, _ := protowire.ConsumeVarint(fieldOf(tensor, tensorType))
	for number, data := range fieldsOf(tensor) {
		switch number {
		case tensorContent, tensorFloats, tensorDoubles:
			return decodeNumber(dataType, data)
		case tensorIntegers, tensorIntegers64:
			v, n := protowire.ConsumeVarint(data)
			return float64(int64(v)), n == len(data)
		}
	}
	return 0, false
}

func decodeNumber(dataType uint64, data []byte) (float64, bool) {
	switch {
	case dataType == typeFloat && len(data) == 4: // by its shortest text, so that 0.1 is not shown as 0.10000000149
		return parseNumber(strconv.FormatFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(data))), 'g', -1, 32))
	case dataType == typeDouble && len(data) == 8:
		return math.Float64frombits(binary.LittleEndian.Uint64(data)), true
	case dataType == typeInt32 && len(data) == 4:
		return float64(int32(binary.LittleEndian.Uint32(data))), true
	case dataType == typeInt64 && len(data) == 8:
		return float64(int64(binary.LittleEndian.Uint64(data))), true
	}
	return 0, false
}

// fieldsOf yields the encoded values of a protobuf message, without their lengths, up to the first invalid one.
func fieldsOf(message []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for {
			number, kind, size := protowire.ConsumeField(message)
			if size < 0 {
				return
			}
			value := message[protowire.SizeTag(number):size]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			if !yield(number, value) {
				return
			}
			message = message[size:]
		}
	}
}

func fieldOf(message []byte, wanted protowire.Number) []byte {
	for number, value := range fieldsOf(message) {
		if number == wanted {
			return value
		}
	}
	return nil
}
