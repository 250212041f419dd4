// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"cmp"
	"strings"
	"testing"
)

func TestUnpackFloats(t *testing.T) {
	t.Parallel()
	for row, want := range map[string]string{ // empty: unchanged
		`{"a":"\u0066loat32:AACAP83MzD0=","b":["\u0066loat32:"]}`: `{"a":[1.0,0.10000000149011612],"b":[[]]}`,
		`{"a":"\u0066loat32:AADAfw=="}`:                           `{"a":[null]}`,
		`{"text":"float32:AACAPw=="}`:                             "",
		`{"quoted":"\"\u0066loat32:AACAPw=="}`:                    "",
		`{"\u0066loat32:AACAPw==" :1}`:                            "",
		`{"short":"\u0066loat32:AACA"}`:                           "",
	} {
		if got := string(UnpackFloats([]byte(row))); got != cmp.Or(want, row) {
			t.Errorf("%s became %s", row, got)
		}
	}
	huge := `{"a":` + packedFloatsMark + strings.Repeat("P", 2*MaxRow) + `"}`
	if size := len(UnpackFloats([]byte(huge))); size <= MaxRow || size > MaxRow+100 {
		t.Errorf("too large a row became %d bytes, want just above the limit", size)
	}
}
