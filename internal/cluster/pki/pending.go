// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	// pendingFile holds the key with which a token is being spent.
	pendingFile = "joining.pem"
	// pendingToken is the header that has the id of the token.
	pendingToken = "Token"
)

// PendingKey returns the key with which to redeem a token for a directory: that of an
// interrupted earlier attempt, or else a new one, which is made durable first. The cluster
// accepts a used token again only with the same key, so a key lost in a crash would waste
// the token.
func PendingKey(dir string, token Token) (crypto.Signer, error) {
	path := filepath.Join(dir, pendingFile)
	if key, err := readPending(path, token.ID); key != nil || err != nil {
		return key, err
	}
	key, err := NewKey()
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err == nil {
		err = makePrivateDir(dir)
	}
	if err == nil {
		err = writeFile(path, pem.EncodeToMemory(&pem.Block{Type: pemKey, Headers: map[string]string{pendingToken: token.ID}, Bytes: der}), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("save the join key: %w", err)
	}
	return key, nil
}

// readPending returns the pending key for the token, or nil if there is none. A damaged
// file, or one for another token, counts as none and is replaced.
func readPending(path, token string) (crypto.Signer, error) {
	data, err := readPrivateFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	}
	b, _ := pem.Decode(data)
	if b == nil || b.Type != pemKey || b.Headers[pendingToken] != token {
		return nil, nil
	}
	key, err := parseKey(b.Bytes)
	if err != nil {
		return nil, nil
	}
	return key, nil
}

// DropPending removes the key of PendingKey, and the directory if it is empty then. Call it
// once the identity is written or the token has failed for good.
func DropPending(dir string) error {
	if err := os.Remove(filepath.Join(dir, pendingFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the join key: %w", err)
	}
	_ = os.Remove(dir) // it fails where something is in it, as meant
	return nil
}
