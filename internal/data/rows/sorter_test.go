// SPDX-License-Identifier: Apache-2.0

package rows

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
)

func TestSorterIsStable(t *testing.T) {
	t.Parallel()
	for _, memory := range []int{300, SorterMemory} {
		s := NewSorter(memory)
		t.Cleanup(s.Close)
		var want []Entry
		for n := range 200 {
			e := Entry{Record: uint64(n*7%31) << 58, Failed: n%3 == 0, Text: []byte(strconv.Itoa(n))}
			if n == 50 {
				e.Text = bytes.Repeat([]byte("long"), 20_000)
			}
			if want = append(want, e); s.Add(e) != nil {
				t.Fatal("cannot add")
			}
		}
		slices.SortStableFunc(want, func(a, b Entry) int { return cmp.Compare(a.Record, b.Record) })
		for range 2 {
			var got []Entry
			for e, err := range s.Sorted() {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, Entry{e.Record, e.Failed, slices.Clone(e.Text)})
			}
			if !slices.EqualFunc(got, want, func(a, b Entry) bool { return bytes.Equal(Append(nil, a), Append(nil, b)) }) {
				t.Errorf("with %d bytes the %d entries are not in order", memory, len(got))
			}
		}
	}
}

func TestReadReportsTruncation(t *testing.T) {
	t.Parallel()
	b := Append(Append(nil, Entry{Record: 1, Text: []byte("{}")}), Entry{Record: 2, Text: []byte("{}")})
	var errs []error
	for _, err := range Read(bytes.NewReader(b[:len(b)-1])) {
		errs = append(errs, err)
	}
	if len(errs) != 2 || errs[0] != nil || !errors.Is(errs[1], ErrDamaged) {
		t.Errorf("errors %v, want none and then that of damage", errs)
	}
}

func TestMembers(t *testing.T) {
	t.Parallel()
	got, ok := AppendMembers(nil, ` { "a" : 1.50 ,"b\"}":"x\\", "c":[1, {"d":"]"}] ,"e":{},"f":null} `)
	want := []Member{{`"a"`, `1.50`}, {`"b\"}"`, `"x\\"`}, {`"c"`, `[1, {"d":"]"}]`}, {`"e"`, `{}`}, {`"f"`, `null`}}
	if diff := gocmp.Diff(want, got); diff != "" || !ok || Unquote(got[1].Key) != `b"}` {
		t.Errorf("ok %v: %s", ok, diff)
	}
	for _, other := range []string{``, `[1]`, `{`, `{"a"`, `{"a":`, `{"a":"x`, `{,,}`, `{"a":1,}`, `{"a":1,`, `{"a":1 "b":2}`, `{"a":1}x`, `{1:2}`} {
		if _, ok := AppendMembers(nil, other); ok {
			t.Errorf("%s is taken as an object", other)
		}
	}
}
