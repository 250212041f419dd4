// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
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
