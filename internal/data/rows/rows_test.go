// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	want := []Entry{{Record: 1 << 31, Text: []byte(`{"label":"cat"}`)}, {Record: 0, Text: []byte{}}, {Record: 7, Failed: true, Text: []byte("exit code 1")}}
	var b []byte
	for _, e := range want {
		b = Append(b, e)
	}
	for _, w := range want {
		for cut := range len(Append(nil, w)) {
			if _, _, err := Cut(b[:cut]); !errors.Is(err, ErrDamaged) {
				t.Errorf("%d bytes of %+v: %v", cut, w, err)
			}
		}
		got, rest, err := Cut(b)
		if diff := cmp.Diff(w, got); diff != "" || err != nil {
			t.Fatalf("%v (-want +got)\n%s", err, diff)
		}
		b = rest
	}
}

func TestSplit(t *testing.T) {
	t.Parallel()
	var b []byte
	for _, text := range []string{"aa", "bb", "a long one", "c"} {
		b = Append(b, Entry{Text: []byte(text)})
	}
	for size, want := range map[int][]int{1: {4, 4, 12, 3}, 5: {8, 12, 3}, 8: {8, 12, 3}, 9: {20, 3}, 23: {23}} {
		var got []int
		for part := range Split(b, size) {
			got = append(got, len(part))
		}
		if !slices.Equal(got, want) {
			t.Errorf("parts of %d bytes: %v, want %v", size, got, want)
		}
	}
	if got := slices.Collect(Split(b[:10], 9)); len(got) != 1 || len(got[0]) != 10 {
		t.Errorf("a damaged sequence has the parts %q, want it whole", got)
	}
}
