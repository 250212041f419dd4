// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/ecdsa"
	"os"
	"path/filepath"
	"testing"
)

func TestPendingKey(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "identity")
	token, other := NewToken(Fingerprint{1}), NewToken(Fingerprint{1})
	first, err := PendingKey(dir, token)
	if err != nil {
		t.Fatal(err)
	}
	equal := func(tok Token) bool {
		t.Helper()
		key, err := PendingKey(dir, tok)
		if err != nil {
			t.Fatal(err)
		}
		return first.Public().(*ecdsa.PublicKey).Equal(key.Public())
	}
	if !equal(token) {
		t.Error("the same token has another key")
	}
	if equal(other) {
		t.Error("another token has the same key")
	}
	path := filepath.Join(dir, pendingFile)
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", st.Mode(), err)
	}
	// Half a file is no key, and no error.
	if err := os.WriteFile(path, []byte("-----BEGIN"), 0o600); err != nil {
		t.Fatal(err)
	}
	if equal(other) {
		t.Error("half a file is a key")
	}
	// One that others can read is an error, as for every key.
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := PendingKey(dir, other); err == nil {
		t.Error("a key that others can read was used")
	}
	if err := DropPending(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the directory is left: %v", err)
	}
	if err := DropPending(dir); err != nil {
		t.Errorf("nothing to drop: %v", err)
	}
}
