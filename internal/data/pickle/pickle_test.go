// SPDX-License-Identifier: Apache-2.0

package pickle

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

// sample is a line that testdata/make_pickles.py has printed. "-" stands for none.
type sample struct{ expression, json, scalar, pickle string }

func readSamples(t testing.TB) (samples []sample) {
	t.Helper()
	file, err := os.ReadFile("testdata/pickles.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(file)) {
		cells := strings.Split(line, "\t")
		data, err := base64.StdEncoding.DecodeString(cells[3])
		if err != nil {
			t.Fatal(err)
		}
		samples = append(samples, sample{cells[0], cells[1], cells[2], string(data)})
	}
	return samples
}

func TestToJSON(t *testing.T) {
	t.Parallel()
	for _, s := range readSamples(t) {
		got, inner, ok := ToJSON(s.pickle)
		for inner.Element != nil {
			inner = inner.Element
		}
		scalar := cmp.Or(strings.TrimSuffix(fmt.Sprint(inner.Kind, inner.Bits), "0"), "-")
		if !ok {
			got, scalar = "-", "-"
		}
		if got != s.json || scalar != s.scalar {
			t.Errorf("%s is %.200s of %s, want %s of %s", s.expression, got, scalar, s.json, s.scalar)
		}
		for size := range len(s.pickle) {
			if _, _, ok := ToJSON(s.pickle[:size]); ok {
				t.Errorf("%s was read from its first %d bytes", s.expression, size)
			}
		}
	}
}

func FuzzToJSON(f *testing.F) {
	for _, s := range readSamples(f) {
		f.Add(s.pickle)
	}
	f.Fuzz(func(t *testing.T, data string) {
		if got, _, ok := ToJSON(data); ok && !json.Valid([]byte(got)) {
			t.Errorf("%q is no JSON", got)
		}
	})
}
