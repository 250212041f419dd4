// SPDX-License-Identifier: Apache-2.0

package columntype

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

func TestEveryFloat16SurvivesJSON(t *testing.T) {
	t.Parallel()
	for bits := range 1 << 16 {
		f := Float16FromBits(uint16(bits))
		text := strings.Trim(string(AppendFloat(nil, f, 32)), `"`)
		got, err := Scalar{Kind: Float, Bits: 16}.ParseValue(text)
		if err != nil || !math.IsNaN(f) && !bytes.Equal(got.ByteArray(), []byte{byte(bits), byte(bits >> 8)}) {
			t.Fatalf("%#x became %s, and then %x: %v", bits, text, got.ByteArray(), err)
		}
	}
}
