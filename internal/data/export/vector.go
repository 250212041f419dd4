// SPDX-License-Identifier: Apache-2.0

package export

import (
	"encoding/binary"
	"iter"
	"math"
	"strconv"
	"strings"
)

// minVectorLength keeps short lists such as [0.5, 0.25] from becoming 32-bit floats by chance.
const minVectorLength = 32

// parseVector reads a long list of floats, such as an embedding, as a value of kindVector. Parquet then needs
// no second pass over its text, which would be most of the export's time.
func parseVector(list string) (_ value, ok bool) {
	if list[0] != '[' || list[len(list)-1] != ']' {
		return value{}, false
	}
	length := strings.Count(list, ",") + 1
	if length < minVectorLength {
		return value{}, false
	}
	packed := make([]byte, 0, 8*length)
	for element := range strings.SplitSeq(list[1:len(list)-1], ",") {
		f, err := strconv.ParseFloat(strings.TrimSpace(element), 64)
		if err != nil || math.IsNaN(f) || f == math.Trunc(f) && !strings.Contains(element, ".") { // integers stay exact
			return value{}, false
		}
		packed = binary.LittleEndian.AppendUint64(packed, math.Float64bits(f))
	}
	return value{kind: kindVector, text: string(packed)}, true
}

// vectorElements yields the floats of a value of kindVector.
func vectorElements(v value) iter.Seq[float64] {
	return func(yield func(float64) bool) {
		for rest := v.text; rest != ""; rest = rest[8:] {
			if !yield(math.Float64frombits(binary.LittleEndian.Uint64([]byte(rest[:8])))) {
				return
			}
		}
	}
}
