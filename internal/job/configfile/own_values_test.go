// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"bytes"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func mustParseYAML(t *testing.T, text string) *File {
	t.Helper()
	f, err := Parse("c.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestOwnValue(t *testing.T) {
	t.Parallel()
	f := mustParseYAML(t, "a: {n: 5, rate: 1.0e-3}\nopt: 'adam'\namp: True\nid: '5'\nmode: 010\nlist: [1]\nbase: &b 3\nsame: *b\n")
	for key, want := range map[string]string{
		"a.n": "5", "a.rate": "1.0e-3", "opt": "adam", "amp": "true", "id": "", "mode": "", "list": "", "a": "", "same": "", "missing": "",
	} {
		if got, ok := f.OwnValue(key); ok != (want != "") || (ok && got != want) {
			t.Errorf("%s: got %q, %v, want %q", key, got, ok, want)
		}
	}
}

func TestDigestWithout(t *testing.T) {
	t.Parallel()
	fraction := sharding.FloatValue(0.3)
	for _, tt := range []struct {
		before, after string
		value         sharding.Value
		isSame        bool
	}{
		{"x: 0.1", "x: 0.3", fraction, true},
		{"x: 0", "x: 0.3", fraction, true},
		{"x: null", "x: 0.3", fraction, true},
		{"x: 0.1", "x: 1", sharding.IntValue(1), true},
		{"x: sgd", "x: adam", sharding.StringValue("adam"), true},
		{"x: 0.1\nepochs: 5", "x: 0.1\nepochs: 6", fraction, false},
		{"x: 0.1", "x: 1", sharding.FloatValue(2), false},
		{"x: 0.1", "x: auto", sharding.StringValue("inf"), false},
		{"x: null", "x: auto", sharding.StringValue("none"), false},
		{"x: true", "x: maybe", sharding.StringValue("no"), false},
	} {
		keys := []SweptKey{{"x", []sharding.Value{tt.value}}}
		before := mustParseYAML(t, tt.before).DigestWithout(keys)
		if got := bytes.Equal(before, mustParseYAML(t, tt.after).DigestWithout(keys)); got != tt.isSame || before == nil {
			t.Errorf("%q and %q have the same digest for %v: %v, want %v", tt.before, tt.after, tt.value, got, tt.isSame)
		}
	}
}
