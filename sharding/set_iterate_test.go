// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"math"
	"slices"
	"testing"
)

func TestSetAboveAndBelow(t *testing.T) {
	t.Parallel()
	for _, runs := range []uint64{0, 1, 3 * maxBlock} {
		s := new(Set)
		for n := range runs {
			s.AddRange(5*n, 1+n%3)
		}
		all := slices.Collect(s.All())
		from := []uint64{maxIndex, math.MaxUint64}
		for i := uint64(0); i < 5*runs+2; i += 1 + i/40 {
			from = append(from, i)
		}
		for _, b := range s.blocks {
			from = append(from, b.min-1, b.min, b.min+1)
		}
		for _, i := range from {
			at, found := slices.BinarySearch(all, i)
			below, above := slices.Clone(all[:at]), all[at:]
			if slices.Reverse(below); found {
				above = above[1:]
			}
			if got := slices.Collect(s.Above(i)); !slices.Equal(got, above) {
				t.Fatalf("%d runs: above %d are %v, want %v", runs, i, got, above)
			}
			if got := slices.Collect(s.Below(i)); !slices.Equal(got, below) {
				t.Fatalf("%d runs: below %d are %v, want %v", runs, i, got, below)
			}
		}
	}
}
