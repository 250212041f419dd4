// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"slices"
	"testing"
)

// FuzzPlainJobIDList wants the short cut to agree with encoding/json wherever it applies.
func FuzzPlainJobIDList(f *testing.F) {
	for body, isPlain := range map[string]bool{
		`{"jobs":["a:1","b#2"]}`: true, `{"jobs": ["a", ""]}`: true,
		`{"jobs":[]}`: false, `{"jobs":["a,b"]}`: false, `{"jobs":["a",]}`: false, `{"jobs":["\u0061"]}`: false, `{"jobs":["]}`: false,
		`{"jobs":["a"],"jobs":["b"]}`: false, `{"jobs":["a" "b"]}`: false, "{\"jobs\":[\"\xff\"]}": false,
	} {
		if _, ok := splitPlainJobIDList(body); ok != isPlain {
			f.Errorf("%s is plain: %t", body, ok)
		}
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		got, ok := splitPlainJobIDList(body)
		var want struct{ Jobs []string }
		if err := json.Unmarshal([]byte(body), &want); ok && (err != nil || !slices.Equal(got, want.Jobs)) {
			t.Errorf("%s is read as %q; want %q, %v", body, got, want.Jobs, err)
		}
	})
}
