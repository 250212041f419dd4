// SPDX-License-Identifier: Apache-2.0

package jsonscan

import (
	"encoding/json"
	"testing"
)

func TestErrorsHaveTheirPlace(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		text, want string
		wantAt, at int
	}{
		{`[tru`, "a value of JSON", 1, 4},
		{`[1.e3]`, "a value of JSON", 1, 3},
		{`-NaN`, "a value of JSON", 0, 1},
		{`"a\u12x"`, "an escape of JSON", 2, 6},
		{"\"é\xe9\"", "UTF-8", 3, 3},
		{`{"a":1, }`, "a key in double quotes", 8, 8},
		{`[[[]]]`, "less nesting", 2, 2},
	} {
		s := Scanner{Text: []byte(tt.text), CheckUTF8: true}
		if _, ok := s.Value(2); ok || s.Want != tt.want || s.WantAt != tt.wantAt || s.At != tt.at {
			t.Errorf("%+v: ok %v, wants %q at %d, stands at %d", tt, ok, s.Want, s.WantAt, s.At)
		}
	}
}

func TestAppendFinite(t *testing.T) {
	t.Parallel()
	got := AppendFinite(nil, []byte(`{"\"NaN": [NaN, -1,-Infinity], "b": Infinity}`))
	if want := `{"\"NaN": [null, -1,null], "b": null}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// FuzzValue: the scanner differs from encoding/json only in the numbers that it counts as not finite.
func FuzzValue(f *testing.F) {
	for _, seed := range []string{` {"a": [1, -0.5e+3, "a long text\u00e9\n", null, true, {"é": {}}]} `, `01`, `[NaN, -Infinity]`, `[1,]`, "1\x00", ``} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		s := Scanner{Text: text}
		_, ok := s.Value(MaxDepth)
		ok = ok && s.AtEnd()
		if json.Valid(text) != (ok && s.NonFinite == 0) || ok && !json.Valid(AppendFinite(nil, text)) {
			t.Errorf("%q: ok is %v, with %d numbers that are not finite", text, ok, s.NonFinite)
		}
	})
}
