// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"strconv"
	"testing"
)

func TestEveryByteThatNeedsEscaping(t *testing.T) {
	t.Parallel()
	for _, plain := range []string{"                   ", "~~~~~~~~~~~~~~~~~~~", "!#[]!#[]!#[]!#[]!#["} {
		for at := range len(plain) {
			for c := range 256 {
				text := []byte(plain)
				text[at] = byte(c)
				if want := c < ' ' || c > '~' || c == '"' || c == '\\'; needsEscaping(string(text)) != want {
					t.Errorf("%q needs escaping: %v, want %v", text, !want, want)
				}
			}
		}
	}
}

func TestTimesAreWrittenAsNumbers(t *testing.T) {
	t.Parallel()
	var f timeFormatter
	for _, at := range []int64{1_800_000_009_999, 1_800_000_000_001, 1_800_000_010_000, 9999, 10_000, -20_000, 1_800_000_010_203} {
		if got := string(f.appendTime(nil, "", at)); got != strconv.FormatInt(at, 10) {
			t.Errorf("%d is written as %s", at, got)
		}
	}
}
