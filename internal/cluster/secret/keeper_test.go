// SPDX-License-Identifier: Apache-2.0

package secret

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKeeper(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	k := InDir(dir)
	path := filepath.Join(dir, keyFile)
	if _, err := k.Open("A", []byte{version}); !errors.Is(err, ErrKey) {
		t.Errorf("without a key: %v", err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("reading has made a key")
	}
	for _, value := range []string{"", "tok-4711", strings.Repeat("x", 1<<17)} {
		a, err := k.Seal("TOKEN", value)
		if err != nil {
			t.Fatal(err)
		}
		b, err := k.Seal("TOKEN", value)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Equal(a, b) || value != "" && bytes.Contains(a, []byte(value)) {
			t.Errorf("the value %.10q is not hidden", value)
		}
		// Another process, later.
		if got, err := InDir(dir).Open("TOKEN", a); err != nil || got != value {
			t.Errorf("got %.10q, %v; want %.10q", got, err, value)
		}
		other := WithKey(make([]byte, KeySize))
		a[len(a)-1] ^= 1
		for what, open := range map[string]func() (string, error){
			"another name": func() (string, error) { return k.Open("TOKEN2", b) },
			"another key":  func() (string, error) { return other.Open("TOKEN", b) },
			"changed":      func() (string, error) { return k.Open("TOKEN", a) },
			"cut off":      func() (string, error) { return k.Open("TOKEN", b[:8]) },
		} {
			if got, err := open(); !errors.Is(err, ErrKey) || got != "" {
				t.Errorf("%s: got %.10q, %v", what, got, err)
			}
		}
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode() != 0o600 {
		t.Errorf("the key's file: %v, %v; want mode 0600", info, err)
	}
	if err := os.WriteFile(path, []byte("short"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := InDir(dir).Seal("A", "b"); err == nil {
		t.Error("a key that was cut off is taken")
	}
}
