// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"strings"
	"testing"
)

func TestParseStat(t *testing.T) {
	t.Parallel()
	const tail = " 7 7 0 -1 4194304 0 0 0 0 0 0 0 0 20 0 1 0 987654 0 0 18446744073709551615"
	for in, want := range map[string]bool{
		"7 (sh) S 3" + tail:         true,
		"7 (a ) R 9 (b) S 3" + tail: true,
		"7 (sh) S 3":                false,
		"7 (sh) S x" + tail:         false,
		"7 sh S 3" + tail:           false,
		"":                          false,
	} {
		if p, ok := parseStat([]byte(in)); ok != want || ok && (p.Parent != 3 || p.Start != 987654) {
			t.Errorf("%q: %+v, %v", in, p, ok)
		}
	}
}

func FuzzParseStat(f *testing.F) {
	f.Add("1 (sh) S 0 1 1 0 -1 4194304 1 2 3 4 5 6 7 8 20 0 1 0 1000 123456789 42 18446744073709551615")
	f.Add("1 (sh")
	f.Add("1 (sh) S -1 x")
	f.Fuzz(func(t *testing.T, text string) {
		if p, ok := parseStat([]byte(text)); ok && (p.Parent < 0 || p.Group < 0 || p.Session < 0 || !strings.Contains(text, ")")) {
			t.Errorf("%q is %+v", text, p)
		}
	})
}
