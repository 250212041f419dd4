// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func spellRanges(ranges []*volleyv1.IndexRange) string {
	var items []string
	for _, r := range ranges {
		items = append(items, fmt.Sprintf("%d-%d:%d", r.GetFirst(), r.GetLast(), stepOf(r)))
	}
	return strings.Join(items, ",")
}

func listIndexes(ranges []*volleyv1.IndexRange) (indexes []uint64) {
	for _, r := range ranges {
		for i := r.GetFirst(); i <= r.GetLast(); i += stepOf(r) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func arrayWithIndexes(t interface{ Fatal(...any) }, text string) *volleyv1.JobSpec {
	count, ranges, err := ParseIndexes(text)
	if err != nil {
		t.Fatal(err)
	}
	return &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: count}}, ArrayIndexes: ranges}
}

func TestParseIndexes(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"7":                     "1: 7-7:1",
		"1-9:2,20":              "6: 1-9:2,20-20:1",
		"20, 1-10:2":            "6: 1-9:2,20-20:1",
		"1,2,3-5":               "5: 1-5:1",
		"1-5,3-8,4":             "8: 1-8:1",
		"1-5:2,2-6:2":           "6: 1-6:1",
		"3-4:9":                 "1: 3-3:1",
		"0-4":                   "5: ",
		"2,1,0":                 "3: ",
		"1-9000000000000000000": "9000000000000000000: 1-9000000000000000000:1",
		"5,1-4000000000000":     "4000000000000: 1-4000000000000:1",

		"":                      `"" is neither an index nor a range`,
		"1,":                    `"" is neither an index nor a range`,
		"-3":                    `"-3" is neither an index nor a range`,
		"3:2":                   `"3:2" is neither an index nor a range`,
		"1-9%2":                 `"1-9%2" is neither an index nor a range`,
		"9-1":                   "the range 9-1 does not rise",
		"1-9:0":                 "the range 1-9:0 does not rise",
		"1-9223372036854775808": `"1-9223372036854775808" has a number that is too large`,
		"0-9223372036854775807": "the index 9223372036854775807 is too large: at most 2^63-2 is possible",
		"1-99999999:2,4":        "the range 1-99999999:2 is too long to overlap with another",
	} {
		count, ranges, err := ParseIndexes(text)
		got := fmt.Sprintf("%d: %s", count, spellRanges(ranges))
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// drawIndexes returns a list whose items may overlap, and its indexes.
func drawIndexes(t *rapid.T) (text string, indexes []uint64) {
	var items []string
	named := map[uint64]bool{}
	for range rapid.IntRange(1, 4).Draw(t, "items") {
		first := rapid.Uint64Range(0, 30).Draw(t, "first")
		step := rapid.Uint64Range(1, 4).Draw(t, "step")
		last := first + rapid.Uint64Range(0, 9).Draw(t, "length")
		items = append(items, fmt.Sprintf("%d-%d:%d", first, last, step))
		for i := first; i <= last; i += step {
			named[i] = true
		}
	}
	return strings.Join(items, ","), slices.Sorted(maps.Keys(named))
}

func TestIndexesAgainstList(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		text, want := drawIndexes(t)
		spec := arrayWithIndexes(t, text)
		ranges := IndexesOf(spec)
		size := spec.GetSpace().GetArray()
		if size != uint64(len(want)) || IndexAt(ranges, size) != want[size-1]+1 {
			t.Fatalf("%s has %d indexes, and the next is %d", text, size, IndexAt(ranges, size))
		}
		for index := range want[size-1] + 1 {
			before, exists := slices.BinarySearch(want, index)
			position, ok := PositionOf(ranges, index)
			if ok != exists || PositionFrom(ranges, index) != uint64(before) {
				t.Fatalf("%s has index %d: %t, after %d tasks", text, index, ok, PositionFrom(ranges, index))
			}
			if ok && (position != uint64(before) || IndexAt(ranges, position) != index) {
				t.Fatalf("%s has index %d at %d, and there %d", text, index, position, IndexAt(ranges, position))
			}
		}
		first := rapid.Uint64Range(0, size-1).Draw(t, "position")
		run := Run{First: first, Count: rapid.Uint64Range(1, size-first).Draw(t, "count")}
		if got := listIndexes(IndexesAt(ranges, run)); !slices.Equal(got, want[run.First:run.End()]) {
			t.Fatalf("%s has %v at %v", text, got, run)
		}
		if oneByOne := strings.ReplaceAll(strings.Trim(fmt.Sprint(want), "[]"), " ", ","); !HaveSameIndexes(spec, arrayWithIndexes(t, oneByOne)) {
			t.Fatalf("%s differs from %s", text, oneByOne)
		}
	})
}

func TestDifferentIndexes(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]string{{"0-2", "1-3"}, {"1-3", "1-4"}, {"1-9:4", "1,6,9"}, {"1-7:2", "1-4"}, {"1-3,9", "1,7-9"}} {
		a := arrayWithIndexes(t, pair[0])
		b := arrayWithIndexes(t, pair[1])
		if HaveSameIndexes(a, b) || HaveSameIndexes(b, a) {
			t.Errorf("%s and %s count as the same", pair[0], pair[1])
		}
	}
}

func TestIndexBounds(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"0-4": "0 4 1", "1,3,5": "1 5 1", "5,10-35:10": "5 30 10"} {
		spec := arrayWithIndexes(t, text)
		if got := fmt.Sprint(IndexBounds(spec.GetArrayIndexes(), spec.GetSpace().GetArray())); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
