// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"bytes"
	"testing"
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
	first := mustParseYAML(t, "lr: 0.1\nepochs: 5\n").DigestWithout([]string{"lr"})
	for text, isSame := range map[string]bool{"lr: 0.3\nepochs: 5\n": true, "lr: 0.1\nepochs: 6\n": false, "lr: auto\nepochs: 5\n": false} {
		if got := bytes.Equal(mustParseYAML(t, text).DigestWithout([]string{"lr"}), first); got != isSame {
			t.Errorf("%q has the same digest: %v, want %v", text, got, isSame)
		}
	}
}
