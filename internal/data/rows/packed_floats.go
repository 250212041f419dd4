// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math"
	"strconv"
)

// packedFloatsMark begins a JSON string that stands for a list of finite float32, little endian, in base64. No
// encoder of JSON escapes a letter, so no text of a user is taken for one.
const packedFloatsMark = `"\u0066loat32:`

// UnpackFloats returns a row with its packed lists written out as Python would, which needs six times as long for
// that. A row without any is returned itself.
func UnpackFloats(row []byte) []byte {
	before, rest, isPacked := bytes.Cut(row, []byte(packedFloatsMark))
	if !isPacked {
		return row
	}
	unpacked := make([]byte, 0, min(4*len(row), MaxRow))
	for isPacked && len(unpacked) <= MaxRow { // a larger row is refused
		encoded, after, _ := bytes.Cut(rest, []byte(`"`))
		floats, err := base64.StdEncoding.AppendDecode(nil, encoded)
		isValue := !bytes.HasSuffix(before, []byte(`\`)) && !bytes.HasPrefix(bytes.TrimSpace(after), []byte(":"))
		if err != nil || len(floats)%4 != 0 || !isValue {
			return row
		}
		unpacked = appendFloatList(append(unpacked, before...), floats)
		before, rest, isPacked = bytes.Cut(after, []byte(packedFloatsMark))
	}
	return append(unpacked, before...)
}

func appendFloatList(dst, floats []byte) []byte {
	dst = append(dst, '[')
	for at := 0; at < len(floats) && len(dst) <= MaxRow; at += 4 {
		if at > 0 {
			dst = append(dst, ',')
		}
		f := float64(math.Float32frombits(binary.LittleEndian.Uint32(floats[at:])))
		switch abs := math.Abs(f); {
		case math.IsNaN(f) || math.IsInf(f, 0):
			dst = append(dst, "null"...)
		case abs >= 1e16 || abs < 1e-4 && abs != 0:
			dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
		case f == math.Trunc(f):
			dst = strconv.AppendFloat(dst, f, 'f', 1, 64)
		default:
			dst = strconv.AppendFloat(dst, f, 'f', -1, 64)
		}
	}
	return append(dst, ']')
}
