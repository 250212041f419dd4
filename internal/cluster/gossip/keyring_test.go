// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestKeyringFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keyring")
	a, b, c := NewKey(), NewKey(), NewKey()
	k, err := CreateKeyring(path, a)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := CreateKeyring(path, b); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second keyring in its place: %v", err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v", info.Mode())
	}
	want := func(what string, keys ...[]byte) {
		t.Helper()
		if diff := cmp.Diff(keys, k.Keys()); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
		back, err := LoadKeyring(path)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(keys, back.Keys()); diff != "" {
			t.Errorf("%s, in the file: %s", what, diff)
		}
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(k.Install(b))
	must(k.Install(b))
	must(k.Install(c))
	want("installed", a, b, c)
	if err := k.Use(NewKey()); err == nil || !strings.Contains(err.Error(), "is not installed") {
		t.Errorf("use of an unknown key: %v", err)
	}
	if err := k.Remove(a); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("removal of the key in use: %v", err)
	}
	must(k.Use(c))
	want("used", c, a, b)
	must(k.Remove(a))
	must(k.Remove(a))
	want("removed", c, b)
	if err := k.Install([]byte("short")); err == nil || !strings.Contains(err.Error(), "has 5 bytes") {
		t.Errorf("a short key: %v", err)
	}
}

func TestKeyringFileRefuses(t *testing.T) {
	t.Parallel()
	good := `{"format":1,"keys":["` + strings.Repeat("A", 43) + `="]}`
	tests := []struct {
		name, content string
		mode          fs.FileMode
		want          string
	}{
		{"good", good, 0o600, ""},
		{"others may read it", good, 0o640, "lets others read"},
		{"empty", "", 0o600, "damaged"},
		{"cut off", good[:20], 0o600, "damaged"},
		{"later format", `{"format":2,"keys":[]}`, 0o600, "format 2"},
		{"no key", `{"format":1,"keys":[]}`, 0o600, "0 gossip keys"},
		{"short key", `{"format":1,"keys":["AAAA"]}`, 0o600, "has 3 bytes"},
		{"huge", strings.Repeat(" ", 1<<17), 0o600, "not a keyring"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "keyring")
			if err := os.WriteFile(path, []byte(tt.content), tt.mode); err != nil {
				t.Fatal(err)
			}
			_, err := LoadKeyring(path)
			if tt.want == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), path) {
				t.Errorf("error %v: want %q and the path", err, tt.want)
			}
		})
	}
}

// TestRemoveWhileReading removes keys from the middle of the ring while packets
// are decrypted with it: the race detector knows whether the slice that readers
// hold is written to.
func TestRemoveWhileReading(t *testing.T) {
	t.Parallel()
	keys := [][]byte{NewKey(), NewKey(), NewKey(), NewKey(), NewKey()}
	k, err := NewKeyring(keys...)
	if err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			sum := 0
			for _, key := range k.ring.GetKeys() {
				sum += int(key[0])
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	for range 200 {
		if err := k.Remove(keys[2]); err != nil {
			t.Fatal(err)
		}
		if err := k.Remove(keys[1]); err != nil {
			t.Fatal(err)
		}
		if got := k.Keys(); len(got) != 3 || !bytes.Equal(got[0], keys[0]) {
			t.Fatalf("%d keys are left", len(got))
		}
		for _, key := range keys[1:3] {
			if err := k.Install(key); err != nil {
				t.Fatal(err)
			}
		}
		// Back to the order of the beginning, but for the rest.
		keys = k.Keys()
	}
	close(stop)
	wg.Wait()
}
